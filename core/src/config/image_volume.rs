//! Keeps a member in Quorate's container image from starting beside the volume of an etcd image.
//!
//! A manifest for etcd may rely on that image's default data directory, or on its working directory.
//! Both differ here, so the keys would be outside the volume, and be lost with the container.

use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::host::HostSyscalls;
use crate::base::command_line::quote;
use crate::base::error::Refusal;
use crate::config::{Settings, ValueSource};
use crate::storage::disk_state::is_vacant;

/// Only the image sets this variable. It names the image's own volume and working directory.
pub const IMAGE_VOLUME_VARIABLE: &str = "QUORATE_IMAGE_VOLUME";

/// Checks the first start of a member in the image, whose own volume is at `volume`.
///
/// # Errors
/// The image has chosen the data directory, and a directory exists that etcd would have used.
pub fn check_image_volume(
    settings: &Settings,
    volume: &str,
    working_dir: &str,
    host: &impl HostSyscalls,
) -> Result<(), Refusal> {
    let dir = settings.data_dir();
    let source = settings.given("data-dir").map(|given| given.source);
    let is_default = source == Some(ValueSource::Environment) && dir == format!("{volume}/data");
    let is_relative = !dir.starts_with('/') && working_dir == volume;
    if !(is_default || is_relative) || !host.list(&dir, "").is_ok_and(|files| is_vacant(&files)) {
        return Ok(());
    }
    let candidates = match source {
        Some(_) if is_relative => mounts_for(dir.trim_start_matches("./")),
        _ => default_mounts(&settings.expose("name")),
    };
    let Some((mount, etcd_dir)) = candidates.iter().find(|(mount, _)| host.is_dir(mount)) else {
        return Ok(());
    };
    let dir = if is_relative { format!("{volume}/{dir}") } else { dir };
    Err(Refusal::new(format!("the data directory {dir} is not on the volume at {mount}"))
        .hint(format!("to keep the keys on that volume, set -data-dir {}, and run as a user that can write there", quote(etcd_dir)))
        .hint(format!("to start without that volume, set the flag -data-dir {}", quote(&dir))))
}

/// The mount points for etcd's default data directory, each with that directory.
fn default_mounts(name: &str) -> Vec<(String, String)> {
    let mut mounts = mounts_for(&format!("{name}.etcd"));
    mounts.push(("/bitnami".into(), "/bitnami/etcd/data".into()));
    mounts
}

/// The same for a relative data directory. etcd's images work in `/` or in `/var/lib/etcd`.
fn mounts_for(relative: &str) -> Vec<(String, String)> {
    let mut mounts = vec![("/var/lib/etcd".into(), format!("/var/lib/etcd/{relative}"))];
    // The image itself has `/var`, and a path with dots may lead to `/`.
    let top = relative.split('/').next().filter(|top| !["", ".", "..", "var"].contains(top));
    mounts.extend(top.map(|top| (format!("/{top}"), format!("/{relative}"))));
    mounts
}

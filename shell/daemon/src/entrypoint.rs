//! Accepts the name of one of etcd's binaries as the first argument.
//!
//! etcd's image has no entrypoint, so a container's command begins with such a name. Quorate's image
//! passes the whole command to `quorate`.

use std::env;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use quorate_core::base::error::Refusal;

/// Replaces this process if the first argument is such a name.
pub(crate) fn exec_named_binary() -> Result<(), Refusal> {
    let mut args = crate::arguments::original().skip(1);
    let first = args.next().unwrap_or_default();
    let name = Path::new(&first).file_name().and_then(|name| name.to_str());
    // A flag such as `--data-dir=/var/lib/etcd` ends like a path.
    let is_flag = first.as_encoded_bytes().starts_with(b"-");
    let (Some(name @ ("etcd" | "etcdctl" | "etcdutl")), false) = (name, is_flag) else {
        return Ok(());
    };
    let (Ok(error) | Err(error)) =
        env::current_exe().map(|binary| Command::new(binary).arg0(name).args(args).exec());
    Err(Refusal::new(format!("cannot run {name}: {error}"))
        .hint("call it through a link of that name"))
}

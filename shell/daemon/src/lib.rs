//! The Quorate server, as a library. [`embed`] runs a cluster inside your process.
//!
//! The rest of this crate is the `quorate` binary. It connects the driver to the operating system:
//! flags, logging, signals, sockets and the disk. `quorate-core` decides what the server does.

// The library shares its modules with the commands, and needs only a part of each.
#![cfg_attr(not(feature = "binary"), allow(dead_code, unused_imports))]

mod arguments;
#[cfg(feature = "binary")]
mod backup;
#[cfg(feature = "binary")]
mod commands;
#[cfg(feature = "binary")]
mod connection;
mod console;
#[cfg(feature = "binary")]
mod ctl;
mod dev;
mod discovery;
pub mod embed;
mod entrypoint;
mod environment;
mod exit;
mod explain;
mod fd_limit;
mod flags;
mod gateway;
mod host;
mod import;
mod jwt_keys;
mod logging;
mod memory;
mod mmap;
mod new_dir;
mod notify;
mod panics;
mod platform;
mod recording;
mod repair;
mod replay;
#[cfg(feature = "binary")]
mod report;
#[cfg(feature = "binary")]
mod repository;
mod reset_root;
#[cfg(feature = "binary")]
mod restore;
#[cfg(feature = "binary")]
mod salvage;
mod serve;
mod signals;
mod syscall;
mod threads;

#[cfg(feature = "binary")]
#[doc(hidden)]
pub use commands::main;
use flags::CommandLine;
use quorate_core::base::error::Refusal;

#[cfg(not(any(
    feature = "aws-lc-rs",
    feature = "ring",
    target_arch = "x86_64",
    target_arch = "aarch64"
)))]
compile_error!("enable the feature `aws-lc-rs` or `ring` of quorate, as for rustls");

/// What only the benchmark needs. It is no part of the API.
#[doc(hidden)]
pub use crate::memory::limit as memory_limit;

/// The exit status after a bug or detected corruption (`EX_SOFTWARE`).
const EXIT_FAULT: u8 = 70;

/// Starts logging as configured, and logs the command line's warnings.
///
/// # Errors
/// An output of the log cannot be opened.
fn start_log(cli: &CommandLine) -> Result<(), Refusal> {
    logging::start(&cli.settings)?;
    for notice in &cli.notices {
        tracing::warn!(event = "config_warning", "{notice}");
    }
    Ok(())
}

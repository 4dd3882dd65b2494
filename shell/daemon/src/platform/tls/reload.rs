//! Reloads the TLS files when they change, and on SIGHUP.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_core::base::tls::TlsRole;
use quorate_core::config::security::{CertSource, TlsConfig};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::sleep;
use tracing::{error, info};

use super::TlsManager;

/// How often the files are checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The metadata that reveals a change, for each file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileStamps(Vec<(String, Option<FileStamp>)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileStamp {
    inode: u64,
    len: u64,
    /// Seconds and nanoseconds.
    mtime: (i64, i64),
}

impl FileStamps {
    /// Reads the stamps of all configured files.
    pub(super) fn of(tls: &TlsManager) -> Self {
        let files = [&tls.security.peer, &tls.security.client].into_iter().flat_map(files);
        let pairs =
            [TlsRole::Peer, TlsRole::Client].map(|role| tls.network.client_certificate(role));
        let files = files.chain(pairs.into_iter().flatten().flat_map(<[&str; 2]>::from));
        Self(files.map(|file| (file.to_owned(), stamp(file))).collect())
    }
}

fn files(settings: &TlsConfig) -> impl Iterator<Item = &str> {
    let identity = match &settings.own {
        CertSource::Files { certificate, key } => vec![certificate.as_str(), key.as_str()],
        CertSource::Nothing | CertSource::SelfSigned => Vec::new(),
    };
    identity.into_iter().chain(settings.authorities.as_deref()).chain(settings.revoked.as_deref())
}

fn stamp(file: &str) -> Option<FileStamp> {
    let meta = fs::metadata(file).ok()?;
    Some(FileStamp { inode: meta.ino(), len: meta.len(), mtime: (meta.mtime(), meta.mtime_nsec()) })
}

/// Spawns a task that reloads the files when they differ from `stamps`, and on SIGHUP, until `tls`
/// is dropped. Does nothing if no file is configured.
pub(super) fn spawn_watcher(tls: &Arc<TlsManager>, stamps: FileStamps) {
    if stamps.0.is_empty() {
        return;
    }
    let hangup = signal(SignalKind::hangup()).inspect_err(|error| {
        error!(
            event = "signal_handler_failed",
            %error,
            "cannot handle SIGHUP: TLS files are read again only when they change"
        );
    });
    tokio::spawn(watch(Arc::downgrade(tls), stamps, hangup.ok()));
}

async fn watch(tls: Weak<TlsManager>, mut loaded: FileStamps, mut hangup: Option<Signal>) {
    let mut last_error = None;
    loop {
        let is_sighup = tokio::select! {
            biased;
            () = next_sighup(&mut hangup) => true,
            () = sleep(POLL_INTERVAL) => false,
        };
        let Some(tls) = tls.upgrade() else { return };
        let current = FileStamps::of(&tls);
        let is_requested = current != loaded || is_sighup;
        // A failure can end without a change of the stamps, such as by `chmod`. So it is retried.
        if !is_requested && last_error.is_none() {
            continue;
        }
        let error = tls.load().err();
        match &error {
            None => {
                info!(event = "tls_reloaded", "reloaded the TLS files: new connections use them");
            }
            Some(_) if error == last_error && !is_requested => {}
            Some(cause) => error!(
                event = "tls_reload_failed",
                "cannot reload TLS files, the old ones stay in use: {cause}"
            ),
        }
        last_error = error;
        loaded = current;
    }
}

async fn next_sighup(signal: &mut Option<Signal>) {
    let received = match signal {
        Some(signal) => signal.recv().await,
        None => None,
    };
    if received.is_none() {
        std::future::pending::<()>().await;
    }
}

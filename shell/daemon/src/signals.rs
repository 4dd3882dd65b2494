//! Handles signals. The first asks for a graceful stop, the second ends the process. The service
//! manager is informed. SIGUSR1 starts and ends recordings.

use std::io;
use std::process::exit;

use quorate_shell::Stopper;
use tokio::runtime::Handle;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tracing::info;

use crate::notify::ServiceManager;

/// SIGXFSZ: a file would grow beyond what `ulimit -f` allows.
const SIGXFSZ: i32 = 25;

/// 128 plus the number of SIGINT, as shells report a process that a signal has ended.
const EXIT_INTERRUPTED: i32 = 130;

/// Makes SIGINT and SIGTERM stop the nodes from now on, and SIGUSR1 call the `recorders`.
pub(crate) fn install(
    runtime: &Handle,
    nodes: Vec<Stopper>,
    recorders: Vec<impl Fn() + Send + 'static>,
    manager: Option<ServiceManager>,
) -> io::Result<()> {
    let _guard = runtime.enter();
    if let Some(manager) = manager.clone() {
        runtime.spawn(notify_reloads(signal(SignalKind::hangup())?, manager));
    }
    runtime.spawn(toggle_recordings(signal(SignalKind::user_defined1())?, recorders));
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    // This signal would end the process. Once it is handled, the write fails and reports why.
    drop(signal(SignalKind::from_raw(SIGXFSZ))?);
    runtime.spawn(async move {
        tokio::select! {
            biased;
            _ = interrupt.recv() => info!("received SIGINT, stopping; a second one exits at once"),
            _ = terminate.recv() => info!("received SIGTERM, stopping; a second one exits at once"),
        }
        if let Some(manager) = manager {
            manager.stopping();
        }
        for node in nodes {
            node.stop();
        }
        tokio::select! {
            biased;
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        exit(EXIT_INTERRUPTED);
    });
    Ok(())
}

async fn toggle_recordings(mut sigusr1: Signal, recorders: Vec<impl Fn() + Send + 'static>) {
    while sigusr1.recv().await.is_some() {
        recorders.iter().for_each(|toggle| toggle());
    }
}

/// `systemctl reload` sends SIGHUP and waits for a confirmation. The same signal makes TLS reload
/// its files elsewhere. There is nothing else to reload, but without this handler the signal would
/// end the process.
async fn notify_reloads(mut hangup: Signal, manager: ServiceManager) {
    while hangup.recv().await.is_some() {
        manager.reloaded();
    }
}

//! Signal handling. The first SIGINT or SIGTERM starts a graceful shutdown and notifies the service
//! manager; the second exits at once. SIGUSR1 toggles recording.

use std::process::exit;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_core::base::error::Refusal;
use quorate_shell::Stopper;
use tokio::runtime::Handle;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tracing::info;

use crate::notify::ServiceManager;

/// 128 plus the number of SIGINT, as shells report a process that the signal killed.
const EXIT_INTERRUPTED: i32 = 130;

static IS_STOPPING: AtomicBool = AtomicBool::new(false);

/// Whether a signal has asked this process to stop.
pub(crate) fn is_stopping() -> bool {
    IS_STOPPING.load(Ordering::SeqCst)
}

/// Installs the handlers: SIGINT and SIGTERM stop the `nodes`, and SIGUSR1 calls the `recorders`.
pub(crate) fn install(
    runtime: &Handle,
    nodes: Vec<Stopper>,
    recorders: Vec<impl Fn() + Send + 'static>,
    manager: Option<ServiceManager>,
) -> Result<(), Refusal> {
    let _guard = runtime.enter();
    let listen = |kind| {
        signal(kind).map_err(|error| Refusal::new(format!("cannot handle signals: {error}")))
    };
    if let Some(manager) = manager.clone() {
        runtime.spawn(notify_reloads(listen(SignalKind::hangup())?, manager));
    }
    runtime.spawn(toggle_recordings(listen(SignalKind::user_defined1())?, recorders));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    // A write beyond `ulimit -f` would kill the process. With a handler, the write fails instead.
    drop(listen(SignalKind::from_raw(libc::SIGXFSZ))?);
    runtime.spawn(async move {
        tokio::select! {
            biased;
            _ = interrupt.recv() => info!(
                event = "stopping",
                "received SIGINT, stopping; a second one exits at once"
            ),
            _ = terminate.recv() => info!(
                event = "stopping",
                "received SIGTERM, stopping; a second one exits at once"
            ),
        }
        IS_STOPPING.store(true, Ordering::SeqCst);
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
        for toggle in &recorders {
            toggle();
        }
    }
}

/// Reports each SIGHUP to the service manager, because `systemctl reload` waits for that. Only the
/// TLS files are reloaded, by their own watcher. Without any handler, SIGHUP kills the process.
async fn notify_reloads(mut hangup: Signal, manager: ServiceManager) {
    while hangup.recv().await.is_some() {
        manager.reloaded();
    }
}

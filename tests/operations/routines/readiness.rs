//! The signals by which a playbook learns that a member is ready.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::support::QUORATE;
use crate::support::address::unique_address;
use crate::support::background::Background;
use crate::support::client::Client;
use crate::support::cluster::clean_command;
use crate::support::service_manager::MockSystemd;

const RECEIVE_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadinessSignal {
    /// `READY=1`, for which `systemctl start` waits.
    Systemd,
    Health,
    Readyz,
    /// The exit status of `quorate endpoint health`.
    EndpointHealth,
}

/// Checks one signal of one process.
pub(super) enum ReadinessProbe {
    Systemd { is_ready: Arc<AtomicBool>, _receiver: Background<()> },
    Http { url: String },
    EndpointHealth { url: String },
}

impl ReadinessProbe {
    /// Creates a probe for the member that `command` will start, with this client URL.
    pub(super) fn attach(signal: ReadinessSignal, command: &mut Command, url: String) -> Self {
        match signal {
            ReadinessSignal::Systemd => Self::systemd(command),
            ReadinessSignal::Health => Self::Http { url: url + "/health" },
            ReadinessSignal::Readyz => Self::Http { url: url + "/readyz" },
            ReadinessSignal::EndpointHealth => Self::EndpointHealth { url },
        }
    }

    /// A socket queues only a few notifications, so a thread receives them as they arrive.
    fn systemd(command: &mut Command) -> Self {
        let systemd = MockSystemd::bind_abstract(&format!("quorate-{}", unique_address()));
        systemd.attach(command);
        let is_ready = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&is_ready);
        let receiver = Background::start(move |stop| {
            while stop.pause(RECEIVE_INTERVAL) {
                while let Some(message) = systemd.try_recv() {
                    seen.fetch_or(message.lines().any(|line| line == "READY=1"), Ordering::Relaxed);
                }
            }
        });
        Self::Systemd { is_ready, _receiver: receiver }
    }

    pub(super) fn is_ready(&self) -> bool {
        match self {
            Self::Systemd { is_ready, .. } => is_ready.load(Ordering::Relaxed),
            Self::Http { url } => Client::new().get(url).is_ok_and(|it| it.status == 200),
            Self::EndpointHealth { url } => {
                let mut command = clean_command(QUORATE);
                command.args(["endpoint", "health", "--endpoints", url]);
                command.output().expect("the client runs").status.success()
            }
        }
    }
}

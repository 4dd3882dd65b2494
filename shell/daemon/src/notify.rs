//! Notifies systemd, or a compatible service manager, with the `sd_notify(3)` protocol.
//!
//! `READY=1` is sent when the core [says](quorate_core::api::readiness::has_started) that the start is
//! complete. Until then, the status line says why it is not.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel, sync_channel};
use std::time::{Duration, Instant};

use quorate_shell::{LivenessProbe, ReadinessListener, ServiceStatus};
use rustix::time::{ClockId, clock_gettime};
use tracing::warn;

use crate::{syscall, threads};

/// The maximum length of a status in bytes. systemd ignores messages of more than 4096.
const MAX_STATUS_BYTES: usize = 1024;

/// Liveness checks per watchdog interval. With several, one late check does not get the member
/// killed.
const CHECKS_PER_INTERVAL: u32 = 4;

/// How long shutdown waits for an unresponsive manager.
const STOP_TIMEOUT: Duration = Duration::from_millis(500);

/// A handle to the thread that notifies the service manager.
#[derive(Clone, Debug)]
pub(crate) struct ServiceManager(Sender<Notification>);

#[derive(Debug)]
enum Notification {
    Status(ServiceStatus),
    Reloaded,
    /// The process is stopping. The channel is signalled once the message has been sent.
    Stopping(SyncSender<()>),
}

impl ServiceManager {
    /// Connects to the service manager that `NOTIFY_SOCKET` names, if any. Its watchdog is pinged
    /// while `probe` reports that the driver loop is alive. Without a probe there is no loop that
    /// could hang, so it is always pinged.
    pub(crate) fn from_environment(probe: Option<LivenessProbe>) -> Option<Self> {
        let path = std::env::var_os("NOTIFY_SOCKET").filter(|path| !path.is_empty())?;
        let connected = address(&path).and_then(|to| Ok((UnixDatagram::unbound()?, to)));
        let (socket, to) = connected
            .inspect_err(|error| {
                warn!(event = "notify_failed", "NOTIFY_SOCKET={}: {error}", path.display());
            })
            .ok()?;
        let number = |variable| std::env::var(variable).ok()?.parse::<u64>().ok();
        let is_this_process =
            number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(process::id()));
        let interval = number("WATCHDOG_USEC").filter(|usec| is_this_process && *usec > 0);
        let watchdog = interval.map(|usec| (probe, Duration::from_micros(usec)));
        let (sender, receiver) = channel();
        // Sending blocks while the manager is busy, so it has its own thread.
        let spawned = threads::spawn("notify", move || {
            let send = |text: &str| {
                syscall::check("sendto", socket.send_to_addr(text.as_bytes(), &to)).is_some()
            };
            forward(&receiver, watchdog.as_ref(), send);
        });
        spawned.inspect_err(|error| warn!(event = "notify_failed", "{}", error.message)).ok()?;
        Some(Self(sender))
    }

    /// Returns a listener for a server without data, whose first report completes its start.
    pub(crate) fn listener(&self) -> ReadinessListener {
        let manager = self.clone();
        Box::new(move |_, text| {
            manager.report(ServiceStatus { has_started: true, text: text.into() });
        })
    }

    pub(crate) fn report(&self, status: ServiceStatus) {
        self.send(Notification::Status(status));
    }

    /// Reports that the process is reloading its files.
    pub(crate) fn reloaded(&self) {
        self.send(Notification::Reloaded);
    }

    /// Reports that the process is stopping. Waits up to [`STOP_TIMEOUT`] until the message is
    /// sent, because the process may exit soon after.
    pub(crate) fn stopping(&self) {
        let (ack, sent) = sync_channel(1);
        self.send(Notification::Stopping(ack));
        let _ = sent.recv_timeout(STOP_TIMEOUT);
    }

    fn send(&self, notification: Notification) {
        // The receiving thread lives as long as the process.
        let _ = self.0.send(notification);
    }
}

/// Parses a socket address: a path, or an abstract name after `@`.
fn address(path: &OsStr) -> io::Result<SocketAddr> {
    match path.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(path),
    }
}

/// Forwards notifications until all senders are dropped, and pings the watchdog while the probe
/// succeeds. `send` returns whether the manager accepted a message.
fn forward(
    receiver: &Receiver<Notification>,
    watchdog: Option<&(Option<LivenessProbe>, Duration)>,
    send: impl Fn(&str) -> bool,
) {
    let mut ready = false;
    let mut next_check = Instant::now();
    loop {
        let received = match watchdog {
            None => receiver.recv().map_err(|_| RecvTimeoutError::Disconnected),
            Some(_) => receiver.recv_timeout(next_check.saturating_duration_since(Instant::now())),
        };
        match received {
            Ok(Notification::Status(ServiceStatus { has_started, text })) => {
                let prefix = if has_started && !ready { "READY=1\n" } else { "" };
                ready |= send(&format!("{prefix}STATUS={}", status_line(&text))) && has_started;
            }
            Ok(Notification::Reloaded) if ready => {
                send(&format!("RELOADING=1\nMONOTONIC_USEC={}", monotonic_usec()));
                send("READY=1");
            }
            Ok(Notification::Reloaded) => {}
            Ok(Notification::Stopping(ack)) => {
                send("STOPPING=1\nSTATUS=stopping");
                let _ = ack.try_send(());
            }
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                let Some((probe, interval)) = watchdog else { continue };
                if probe.as_ref().is_none_or(LivenessProbe::is_alive) {
                    send("WATCHDOG=1");
                }
                next_check = Instant::now() + *interval / CHECKS_PER_INTERVAL;
            }
        }
    }
}

/// Puts a status on one line, because each line of a message is an assignment.
fn status_line(text: &str) -> String {
    let mut line: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    if line.len() > MAX_STATUS_BYTES {
        line.truncate(line.floor_char_boundary(MAX_STATUS_BYTES));
        line.push('…');
    }
    line
}

fn monotonic_usec() -> i64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec * 1_000_000 + now.tv_nsec / 1000
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[test]
    fn ready_is_sent_once_when_the_start_is_complete() {
        let status = |has_started, text: &str| {
            Notification::Status(ServiceStatus { has_started, text: text.to_owned() })
        };
        let (sender, receiver) = channel();
        let (ack, sent) = sync_channel(1);
        for notification in [
            status(false, "starting"),
            Notification::Reloaded,
            status(true, "waiting for a\nMAINPID=1"),
            status(true, "serving clients"),
            Notification::Stopping(ack),
        ] {
            sender.send(notification).unwrap();
        }
        drop(sender);
        let received = RefCell::new(Vec::new());
        forward(&receiver, None, |text| {
            received.borrow_mut().push(text.to_owned());
            true
        });
        assert_eq!(sent.try_recv(), Ok(()), "STOPPING=1 must be acknowledged");
        assert_eq!(
            received.into_inner(),
            [
                "STATUS=starting",
                "READY=1\nSTATUS=waiting for a MAINPID=1",
                "STATUS=serving clients",
                "STOPPING=1\nSTATUS=stopping"
            ]
        );
    }

    #[test]
    fn long_status_is_truncated() {
        let long = status_line(&"ä".repeat(5000));
        assert!(long.len() <= MAX_STATUS_BYTES + '…'.len_utf8() && long.ends_with('…'));
    }
}

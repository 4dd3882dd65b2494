//! Reports to the service manager that started this process, if it listens, with systemd's
//! `sd_notify(3)`.
//!
//! `READY=1` is sent once the member serves clients, or waits for another machine. So
//! `systemctl start` can start the machines of a new cluster one after the other. Otherwise it
//! would block on the first, which waits for the others.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use quorate_shell::{Pulse, ReadinessListener};
use rustix::time::{ClockId, clock_gettime};
use tracing::warn;

/// The maximum length of a status in bytes. systemd ignores messages of more than 4096.
const STATUS_MAX: usize = 1024;

/// How often the pulse is checked in each interval of the watchdog. So one late pulse does not get
/// the member killed.
const BEATS: u32 = 4;

/// How long a stop waits for a manager that does not take messages.
const STOP_PATIENCE: Duration = Duration::from_millis(500);

/// The service manager.
#[derive(Clone, Debug)]
pub(crate) struct Manager(Sender<News>);

/// A report to the service manager.
#[derive(Debug)]
enum News {
    /// What the member waits for, or that it serves.
    Stands(String),
    Reloaded,
    /// The process is stopping. The sender hears when the manager has been told.
    Stopping(SyncSender<()>),
}

impl Manager {
    /// Connects to the service manager that the environment names, if there is one. If it has a
    /// watchdog, it gets signs of life as long as `pulse` beats. Without a `pulse` there is no loop
    /// that could hang, and it always gets them.
    pub(crate) fn from_environment(pulse: Option<Pulse>) -> Option<Self> {
        let place = std::env::var_os("NOTIFY_SOCKET").filter(|place| !place.is_empty())?;
        let connected = address(&place).and_then(|to| Ok((UnixDatagram::unbound()?, to)));
        let (socket, to) = connected
            .inspect_err(|error| warn!("NOTIFY_SOCKET={}: {error}", place.display()))
            .ok()?;
        let number = |variable| std::env::var(variable).ok()?.parse::<u64>().ok();
        let ours = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(process::id()));
        let interval = number("WATCHDOG_USEC").filter(|usec| ours && *usec > 0);
        let watchdog = interval.map(|usec| (pulse, Duration::from_micros(usec)));
        let (sender, news) = channel();
        // Sending blocks while the manager is busy, so it has its own thread.
        thread::spawn(move || {
            let send = |text: &str| socket.send_to_addr(text.as_bytes(), &to).is_ok();
            pass_on(&news, watchdog.as_ref(), send);
        });
        Some(Self(sender))
    }

    /// Returns a listener that reports the state of a node.
    pub(crate) fn listener(&self) -> ReadinessListener {
        let manager = self.clone();
        Box::new(move |_, words| manager.tell(News::Stands(words.to_owned())))
    }

    /// Reports that the process reads its files again.
    pub(crate) fn reloaded(&self) {
        self.tell(News::Reloaded);
    }

    /// Reports that the process is stopping. Waits until that is sent, because the process may end
    /// soon after. A manager that does not listen holds it up only for a moment.
    pub(crate) fn stopping(&self) {
        let (told, sent) = sync_channel(1);
        self.tell(News::Stopping(told));
        let _ = sent.recv_timeout(STOP_PATIENCE);
    }

    fn tell(&self, news: News) {
        // The thread ends with the process.
        let _ = self.0.send(news);
    }
}

/// The address of a socket: a path, or an abstract name after `@`.
fn address(place: &OsStr) -> io::Result<SocketAddr> {
    match place.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(place),
    }
}

/// Forwards news until all senders are gone, and signs of life as long as the pulse beats. `send`
/// returns whether the manager has taken a message.
fn pass_on(
    news: &Receiver<News>,
    watchdog: Option<&(Option<Pulse>, Duration)>,
    send: impl Fn(&str) -> bool,
) {
    let mut ready = false;
    let mut next = Instant::now();
    loop {
        let heard = match watchdog {
            None => news.recv().map_err(|_| RecvTimeoutError::Disconnected),
            Some(_) => news.recv_timeout(next.saturating_duration_since(Instant::now())),
        };
        match heard {
            Ok(News::Stands(words)) => {
                let first = if ready { "" } else { "READY=1\n" };
                ready |= send(&format!("{first}STATUS={}", status(&words)));
            }
            Ok(News::Reloaded) if ready => {
                send(&format!("RELOADING=1\nMONOTONIC_USEC={}", monotonic_usec()));
                send("READY=1");
            }
            Ok(News::Reloaded) => {}
            Ok(News::Stopping(told)) => {
                send("STOPPING=1\nSTATUS=stopping");
                let _ = told.try_send(());
            }
            Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {
                let Some((pulse, interval)) = watchdog else { continue };
                if pulse.as_ref().is_none_or(Pulse::beats) {
                    send("WATCHDOG=1");
                }
                next = Instant::now() + *interval / BEATS;
            }
        }
    }
}

/// Puts a status on one line, because each line of a message is an assignment.
fn status(words: &str) -> String {
    let mut line: String = words.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    if line.len() > STATUS_MAX {
        line.truncate(line.floor_char_boundary(STATUS_MAX));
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
    fn the_manager_hears_once_that_the_member_is_ready() {
        let (sender, news) = channel();
        let (told, sent) = sync_channel(1);
        for told in [
            News::Reloaded,
            News::Stands("waiting for a\nMAINPID=1".to_owned()),
            News::Stands("serving clients".to_owned()),
            News::Stopping(told),
        ] {
            sender.send(told).unwrap();
        }
        drop(sender);
        let heard = RefCell::new(Vec::new());
        pass_on(&news, None, |text| {
            heard.borrow_mut().push(text.to_owned());
            true
        });
        assert_eq!(sent.try_recv(), Ok(()), "who stops hears that it was sent");
        assert_eq!(
            heard.into_inner(),
            [
                "READY=1\nSTATUS=waiting for a MAINPID=1",
                "STATUS=serving clients",
                "STOPPING=1\nSTATUS=stopping"
            ]
        );
    }

    #[test]
    fn a_status_is_one_short_line() {
        let long = status(&"ä".repeat(5000));
        assert!(long.len() <= STATUS_MAX + '…'.len_utf8() && long.ends_with('…'));
    }
}

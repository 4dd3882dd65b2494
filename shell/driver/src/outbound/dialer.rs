//! Connects to hosts that have several addresses (Happy Eyeballs).
//!
//! [`quorate_core::base::happy_eyeballs`] decides when to try which address. This module makes the
//! attempts, on any platform.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::future::poll_fn;
use std::io::{Error, ErrorKind, Result};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quorate_core::base::happy_eyeballs::{AddressCache, ConnectRace};
use quorate_core::base::time::Instant;

use crate::concurrency::sync::lock;
use crate::concurrency::timer::with_timeout;
use crate::platform::Platform;

/// Far more than a member has peers. Beyond that, the addresses of all servers are forgotten.
const MAX_SERVERS: usize = 1024;

/// Opens the connections of one member, and remembers which address of each host worked.
#[derive(Clone, Debug, Default)]
pub struct Dialer {
    winners: Arc<Mutex<AddressCache>>,
    last_addresses: Arc<Mutex<BTreeMap<(String, u16), SocketAddr>>>,
}

impl Dialer {
    /// Returns the address of the last connection to a port of `host`.
    pub fn last_address(&self, host: &str, port: u16) -> Option<SocketAddr> {
        lock(&self.last_addresses).get(&(host.to_owned(), port)).copied()
    }

    /// Returns the first connection to one of `addresses` that succeeds within `timeout`. The
    /// addresses are those of `host`, in the resolver's order.
    ///
    /// # Errors
    /// No attempt succeeded. With several addresses, the error lists the cause for each.
    pub async fn connect<P: Platform, T, A>(
        &self,
        platform: &P,
        (host, mut addresses): (&str, Vec<SocketAddr>),
        timeout: Duration,
        attempt: impl Fn(SocketAddr) -> A,
    ) -> Result<T>
    where
        A: Future<Output = Result<T>>,
    {
        let started = platform.mono();
        lock(&self.winners).prefer(host, &mut addresses, started);
        let race = ConnectRace::new(&addresses, started, timeout);
        let mut attempts =
            Attempts { platform, race, running: Vec::new(), failed: Vec::new(), timer: None };
        let winner = with_timeout(platform, timeout, poll_fn(|cx| attempts.poll(cx, &attempt)));
        let Some((address, connected)) = winner.await.flatten() else {
            return Err(attempts.into_error(&addresses));
        };
        let mut last_addresses = lock(&self.last_addresses);
        if last_addresses.len() >= MAX_SERVERS {
            last_addresses.clear();
        }
        last_addresses.insert((host.to_owned(), address.port()), address);
        drop(last_addresses);
        if addresses.len() > 1 {
            lock(&self.winners).won(host, address, platform.mono());
        }
        Ok(connected)
    }
}

/// The concurrent connection attempts to one host.
struct Attempts<'a, P: Platform, A> {
    platform: &'a P,
    race: ConnectRace,
    running: Vec<(SocketAddr, Pin<Box<A>>)>,
    failed: Vec<(SocketAddr, Error)>,
    /// Fires when the next attempt is due.
    timer: Option<(Instant, Pin<Box<P::Sleep>>)>,
}

impl<P: Platform, T, A: Future<Output = Result<T>>> Attempts<'_, P, A> {
    /// Returns the first connection, or `None` once every attempt has failed.
    fn poll(
        &mut self,
        cx: &mut Context<'_>,
        attempt: impl Fn(SocketAddr) -> A,
    ) -> Poll<Option<(SocketAddr, T)>> {
        loop {
            if let Some(address) = self.race.next(self.platform.mono()) {
                self.running.push((address, Box::pin(attempt(address))));
            }
            let finished = self.running.iter_mut().enumerate().find_map(|(at, (_, running))| {
                match running.as_mut().poll(cx) {
                    Poll::Ready(result) => Some((at, result)),
                    Poll::Pending => None,
                }
            });
            match finished {
                Some((at, Ok(connected))) => {
                    return Poll::Ready(Some((self.running.remove(at).0, connected)));
                }
                Some((at, Err(error))) => {
                    self.failed.push((self.running.remove(at).0, error));
                    self.race.failed(self.platform.mono());
                }
                None if self.race.all_failed() => return Poll::Ready(None),
                None if self.poll_timer(cx).is_pending() => return Poll::Pending,
                None => {}
            }
        }
    }

    /// Resolves when the next attempt is due.
    fn poll_timer(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(due) = self.race.deadline() else { return Poll::Pending };
        let wait = due.since(self.platform.mono());
        if self.timer.as_ref().is_none_or(|(set, _)| *set != due) {
            self.timer = Some((due, Box::pin(self.platform.sleep(wait))));
        }
        let Some((_, sleep)) = &mut self.timer else { return Poll::Pending };
        ready!(sleep.as_mut().poll(cx));
        self.timer = None;
        Poll::Ready(())
    }

    /// Describes the failures at `addresses`. If they are all the same, returns the first as is.
    fn into_error(mut self, addresses: &[SocketAddr]) -> Error {
        let all_equal = |failed: &[(SocketAddr, Error)]| {
            let mut messages = failed.iter().map(|(_, error)| error.to_string());
            messages.next().is_some_and(|first| messages.all(|other| other == first))
        };
        if self.failed.is_empty() {
            return Error::new(ErrorKind::TimedOut, "connection timed out");
        }
        if self.race.all_failed() && all_equal(&self.failed) {
            return self.failed.remove(0).1;
        }
        let outcome = |address: &SocketAddr| -> String {
            let failed = self.failed.iter().find(|(other, _)| other == address);
            let message: &dyn Display = match &failed {
                Some((_, error)) => error,
                None => &"no response",
            };
            format!("{}: {message}", address.ip())
        };
        let outcomes: Vec<String> = addresses.iter().map(outcome).collect();
        let kind =
            if self.race.all_failed() { self.failed[0].1.kind() } else { ErrorKind::TimedOut };
        Error::new(kind, outcomes.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::testing::{MemoryPlatform, Network};

    const TIMEOUT: Duration = Duration::from_secs(2);

    fn addresses(texts: &[&str]) -> Vec<SocketAddr> {
        texts.iter().map(|text| SocketAddr::new(text.parse().unwrap(), 80)).collect()
    }

    /// Connects to a host whose addresses accept if they end in 1, refuse if they end in 2, and
    /// are silent otherwise. Returns the last byte of the winning address and of all tried ones.
    async fn connect(
        dialer: &Dialer,
        texts: &[&str],
    ) -> (std::result::Result<u8, String>, Vec<u8>) {
        let platform = MemoryPlatform::new(Network::default());
        let tried = Mutex::new(Vec::new());
        let last = |address: SocketAddr| match address.ip() {
            std::net::IpAddr::V4(ip) => ip.octets()[3],
            std::net::IpAddr::V6(ip) => ip.octets()[15],
        };
        let attempt = |address| {
            let kind = last(address);
            tried.lock().unwrap().push(kind);
            async move {
                match kind {
                    1 => Ok(kind),
                    2 => Err(ErrorKind::ConnectionRefused.into()),
                    _ => std::future::pending().await,
                }
            }
        };
        let connected =
            dialer.connect(&platform, ("host", addresses(texts)), TIMEOUT, attempt).await;
        (connected.map_err(|error| error.to_string()), tried.into_inner().unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn dialer_skips_silent_addresses_and_remembers_the_winner() {
        let dialer = Dialer::default();
        let all = ["2001:db8::9", "10.0.0.8", "10.0.0.1", "10.0.0.7"];
        assert_eq!(connect(&dialer, &all).await, (Ok(1), vec![9, 8, 1]));
        assert_eq!(connect(&dialer, &all).await, (Ok(1), vec![1]));
    }

    #[tokio::test(start_paused = true)]
    async fn dial_error_lists_the_cause_for_each_address() {
        let cause = async |texts: &[&str]| connect(&Dialer::default(), texts).await.0.unwrap_err();
        assert_eq!(cause(&["10.0.0.2"]).await, "connection refused");
        assert_eq!(cause(&["10.0.0.2", "10.0.1.2"]).await, "connection refused");
        assert_eq!(cause(&["10.0.0.9"]).await, "connection timed out");
        assert_eq!(
            cause(&["10.0.0.9", "10.0.0.2"]).await,
            "10.0.0.9: no response, 10.0.0.2: connection refused"
        );
    }
}

//! Looks up addresses with the system's resolver.
//!
//! `getaddrinfo` cannot be cancelled, and blocks for many seconds if a name server is down. So each
//! lookup has its own thread, and the process can exit without waiting for it. Concurrent lookups
//! of one host share a result, so a caller that times out on a slow resolver still gets the result
//! when it retries.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use tokio::sync::oneshot;

type LookupResult = Result<Vec<SocketAddr>, String>;

/// The waiting callers, by host.
type PendingLookups = BTreeMap<String, Vec<oneshot::Sender<LookupResult>>>;

/// The system resolver and its lookups in flight.
#[derive(Clone, Debug, Default)]
pub(super) struct SystemResolver(Arc<Mutex<PendingLookups>>);

impl SystemResolver {
    /// Returns the addresses of a host, with port 0.
    pub(super) async fn lookup(&self, host: &str) -> LookupResult {
        let (sender, receiver) = oneshot::channel();
        let is_first = {
            let mut pending = self.pending();
            let waiters = pending.entry(host.to_owned()).or_default();
            waiters.push(sender);
            waiters.len() == 1
        };
        if is_first {
            let system = self.clone();
            let name = host.to_owned();
            let thread = thread::Builder::new().name("look-up".to_owned());
            let started = thread.spawn(move || {
                #[cfg(target_env = "gnu")]
                super::static_libc::use_built_in_sources();
                let result = (name.as_str(), 0).to_socket_addrs().map(Iterator::collect);
                system.complete(&name, &result.map_err(|error| error.to_string()));
            });
            if let Err(error) = started {
                self.complete(host, &Err(error.to_string()));
            }
        }
        receiver.await.unwrap_or_else(|_| Err("the lookup was interrupted".to_owned()))
    }

    fn complete(&self, host: &str, result: &LookupResult) {
        let waiters = self.pending().remove(host);
        for waiter in waiters.into_iter().flatten() {
            // The caller may have given up.
            let _ = waiter.send(result.clone());
        }
    }

    fn pending(&self) -> MutexGuard<'_, PendingLookups> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

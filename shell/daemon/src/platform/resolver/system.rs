//! Looks up addresses with the system's resolver.
//!
//! `getaddrinfo` blocks, with a dead name server for many seconds, and cannot be cancelled. So each
//! look-up has its own thread, and the process can end without waiting for it. Callers that ask for
//! the same host meanwhile share the answer. So a client that gives up before a slow resolver
//! answers finds the answer at its next attempt.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use tokio::sync::oneshot;

type LookupResult = Result<Vec<SocketAddr>, String>;

/// The callers that wait, by host.
type PendingLookups = BTreeMap<String, Vec<oneshot::Sender<LookupResult>>>;

/// The look-ups that are under way.
#[derive(Clone, Debug, Default)]
pub(super) struct SystemResolver(Arc<Mutex<PendingLookups>>);

impl SystemResolver {
    /// The addresses of a host, with port 0.
    pub(super) async fn lookup(&self, host: &str) -> LookupResult {
        let (sender, receiver) = oneshot::channel();
        let is_first = {
            let mut pending = self.pending();
            let waiters = pending.entry(host.to_owned()).or_default();
            waiters.push(sender);
            waiters.len() == 1
        };
        if is_first {
            let (system, name) = (self.clone(), host.to_owned());
            let thread = thread::Builder::new().name("look-up".to_owned());
            let started = thread.spawn(move || {
                let result = (name.as_str(), 0).to_socket_addrs();
                system.complete(
                    &name,
                    &result.map(Iterator::collect).map_err(|error| error.to_string()),
                );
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

//! Keeps outgoing HTTP/1 connections for later requests.

use std::collections::VecDeque;

use quorate_core::base::time::Instant;

use super::ClientConnection;
use crate::platform::Endpoint;

/// The idle connections to any servers. There are no more than there were concurrent requests.
#[derive(Default)]
pub(crate) struct ConnectionPool {
    /// Oldest first.
    idle: VecDeque<IdleConnection>,
}

struct IdleConnection {
    server: Endpoint,
    expires: Instant,
    connection: ClientConnection,
}

impl IdleConnection {
    fn is_usable(&self, now: Instant) -> bool {
        now < self.expires && self.connection.is_open()
    }

    fn serves(&self, server: &Endpoint, now: Instant) -> bool {
        self.server == *server && self.is_usable(now)
    }
}

impl ConnectionPool {
    /// Adds a connection whose last response has been read to its end.
    pub(crate) fn add(&mut self, server: Endpoint, connection: ClientConnection, expires: Instant) {
        self.idle.push_back(IdleConnection { server, expires, connection });
    }

    /// Takes the newest connection to a server, so that needless ones expire.
    pub(crate) fn take_newest(
        &mut self,
        server: &Endpoint,
        now: Instant,
    ) -> Option<ClientConnection> {
        let at = self.idle.iter().rposition(|it| it.serves(server, now))?;
        Some(self.idle.remove(at)?.connection)
    }

    /// Takes the oldest connection to a server, so that all take turns and stay open.
    pub(crate) fn take_oldest(
        &mut self,
        server: &Endpoint,
        now: Instant,
    ) -> Option<ClientConnection> {
        let at = self.idle.iter().position(|it| it.serves(server, now))?;
        Some(self.idle.remove(at)?.connection)
    }

    pub(crate) fn count(&self, server: &Endpoint, now: Instant) -> usize {
        self.idle.iter().filter(|it| it.serves(server, now)).count()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.idle.is_empty()
    }

    pub(crate) fn close_expired(&mut self, now: Instant) {
        self.idle.retain(|it| it.is_usable(now));
    }

    pub(crate) fn close_all(&mut self, server: &Endpoint) {
        self.idle.retain(|it| it.server != *server);
    }
}

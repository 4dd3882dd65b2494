//! Lets a busy proxy reuse its connections to the members, because opening one costs more than a request.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::concurrency::sync::lock;
use crate::http::{ClientConnection, ConnectionPool};
use crate::platform::{Endpoint, Platform};
use crate::shutdown::TaskGroup;

/// Only a new connection proves that a member still runs before a write is sent to it. So this is hardly
/// longer than a request takes, and shorter than a stopping member waits for a last request.
const MAX_IDLE_TIME: Duration = Duration::from_millis(100);

/// The connections whose last response has just ended.
#[derive(Clone)]
pub(super) struct SpareConnections<P> {
    platform: P,
    tasks: TaskGroup,
    /// While this is set, a task closes the connections that have expired.
    pool: Arc<Mutex<Option<ConnectionPool>>>,
}

impl<P: Platform> SpareConnections<P> {
    pub(super) fn new(platform: P, tasks: TaskGroup) -> Self {
        Self { platform, tasks, pool: Arc::default() }
    }

    pub(super) fn take(&self, member: &Endpoint) -> Option<ClientConnection> {
        lock(&self.pool).as_mut()?.take_newest(member, self.platform.mono())
    }

    pub(super) fn add(&self, member: Endpoint, connection: ClientConnection) {
        let expires = self.platform.mono() + MAX_IDLE_TIME;
        let mut pool = lock(&self.pool);
        let is_first = pool.is_none();
        pool.get_or_insert_default().add(member, connection, expires);
        drop(pool);
        if is_first {
            self.tasks.spawn(&self.platform, self.clone().close_expired());
        }
    }

    async fn close_expired(self) {
        loop {
            self.platform.sleep(MAX_IDLE_TIME).await;
            let is_drained = |pool: &mut ConnectionPool| {
                pool.close_expired(self.platform.mono());
                pool.is_empty()
            };
            if lock(&self.pool).take_if(is_drained).is_some() {
                return;
            }
        }
    }
}

//! Connects the continuous backup to the routes of the driver, through the command's HTTP client.

use std::convert::Infallible;

use quorate_core::base::http::Call;
use quorate_core::tools::backup::continuous::PollResponse;
use quorate_shell::{FetchResult, fetch};

use super::platform::SimPlatform;
use super::sleep::Sleep;
use super::{World, WorldState};
use crate::report::Violation;
use crate::workloads::backup::{BackupAction, BackupClient, BackupContext, Connection};

impl World {
    pub(super) fn begin_backup(&self) {
        let Some(platform) = self.client_platform() else { return };
        if self.lock().backup.is_some() {
            for connection in [Connection::Changes, Connection::Base] {
                drop(platform.spawner.spawn(run_connection(platform.clone(), connection)));
            }
        }
    }
}

async fn run_connection(platform: SimPlatform, connection: Connection) {
    let world = platform.world.clone();
    loop {
        let action = world.lock().with_backup(|client, cx| client.next(connection, cx));
        match action {
            Some(BackupAction::Sleep(nanos)) => Sleep::new(world.clone(), nanos).await,
            Some(BackupAction::Call(_, call)) => {
                let response = get(&platform, &call).await;
                world.lock().with_backup(|client, cx| client.finish(connection, response, cx));
            }
            Some(BackupAction::Stop) | None => return,
        }
    }
}

async fn get(platform: &SimPlatform, call: &Call) -> PollResponse {
    let mut body = Vec::new();
    let on_chunk = |bytes: &[u8]| {
        body.extend_from_slice(bytes);
        Ok::<(), Infallible>(())
    };
    match fetch(platform, call, on_chunk).await {
        FetchResult::Whole => PollResponse::Body(body.into()),
        FetchResult::Refused(response) => PollResponse::Refused(response),
        FetchResult::Broken(cause) => PollResponse::Broken(cause),
    }
}

impl WorldState {
    /// Returns `None` after a violation.
    fn with_backup<T>(
        &mut self,
        work: impl FnOnce(&mut BackupClient, &mut BackupContext<'_>) -> Result<T, Violation>,
    ) -> Option<T> {
        let (now, has_faults) = (self.sync_time(), self.healthy.is_none());
        let Self { backup, oracles, stats, recorder, .. } = self;
        let cx = &mut BackupContext { now, has_faults, oracles, stats, recorder };
        work(backup.as_mut()?, cx).map_err(|violation| self.check(Err(violation))).ok()
    }
}

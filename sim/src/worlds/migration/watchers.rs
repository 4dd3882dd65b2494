//! The watchers of the `migration` world. Each follows all keys at one member, and often resumes at
//! another one. So they read the history that takeovers and snapshots have converted.

use quorate_core::proto::ResponseHeader;
use quorate_core::proto::watch::WatchCreateRequest;
use quorate_core::state::v3::keyspace::watch::WatchStream;

use super::Migration;
use crate::environment::etcd::Implementation;
use crate::oracles::migration::watches::WatchPosition;
use crate::worlds::lockstep::{Process, World};

#[derive(Default)]
pub(super) struct Watcher {
    position: WatchPosition,
    stream: Option<(Process, WatchStream)>,
    /// The implementation that has served the last stream.
    server: Option<Implementation>,
}

impl Migration<'_> {
    pub(super) fn poll_watchers(&mut self) {
        for watcher in &mut self.watchers {
            watcher.poll(self.world);
        }
    }
}

impl Watcher {
    fn poll(&mut self, world: &mut World) {
        let stays = world.rngs.clients.below(10) > 0;
        let open =
            self.stream.take().filter(|(it, _)| stays && world.process_on(it.host) == Some(*it));
        let other = world.rngs.clients.index(world.hosts.len());
        let number = open.as_ref().map_or(other, |(process, _)| process.host);
        let host = &world.hosts[number];
        let view = host.view().filter(|view| view.ready).map(|view| &view.keys);
        let keys = host.etcd().map(|etcd| etcd.state().keys.as_image()).or(view).cloned();
        let (Some(keys), Some(process)) = (keys, world.process_on(number)) else { return };
        // The model's database has no deletions of the compacted revision. An open stream gets there
        // if a snapshot has replaced the keys under it, so it is opened again like any other.
        let is_at_model_gap = host.etcd().is_some() && self.position.next == keys.compacted();
        let mut stream = if let Some((_, stream)) = open
            && !is_at_model_gap
        {
            stream
        } else {
            let server = std::mem::replace(&mut self.server, host.implementation());
            world.stats.watches_crossed += u64::from(server.is_some() && server != self.server);
            let (next, compacted) = (self.position.next, keys.compacted());
            let mut next = [next, next, next - 20, compacted][world.rngs.clients.index(4)].max(2);
            next += i64::from(next == compacted && host.etcd().is_some());
            self.position = WatchPosition { next, compacted };
            let request = WatchCreateRequest {
                key: "\0".into(),
                range_end: "\0".into(),
                start_revision: next,
                prev_kv: true,
                ..WatchCreateRequest::default()
            };
            let mut stream = WatchStream::new();
            stream.create(&keys, &request);
            stream
        };
        let responses = std::iter::from_fn(|| stream.next(&keys, ResponseHeader::default()));
        let events: Vec<_> = responses.flat_map(|response| response.events).collect();
        let is_canceled = stream.is_empty();
        world.stats.watched_v3 += events.len() as u64;
        world.stats.watches_compacted += u64::from(is_canceled);
        world.check_mixed(|it| {
            it.watches.on_events(number, &mut self.position, &events, is_canceled, &keys)
        });
        self.stream = (!is_canceled).then_some((process, stream));
    }
}

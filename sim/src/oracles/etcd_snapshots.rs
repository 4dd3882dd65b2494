//! A member never installs a snapshot from an etcd leader that has v3 data. It cannot take over
//! etcd's database, so it would silently drop the v3 keys.
//!
//! No world has members of etcd 3.4. So when a snapshot reaches a member, a copy of that member
//! gets the snapshot as etcd would send it. The run itself is not affected.

use quorate_core::base::time::Now;
use quorate_core::interface::{Input, Output, Task, View};
use quorate_core::peer::message::encode_message;
use quorate_core::peer::snapshot::SnapshotDecoder;
use quorate_core::proto::kv::PutRequest;
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::identity::Introduction;
use quorate_core::state::v3::keyspace::Keyspace;

use super::Violation;
use crate::environment::machine::Machine;

const NAME: &str = "etcd_snapshots";

/// The number of snapshots that are checked in a run. Each costs a copy of a member.
const MAX_CHECKS: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct EtcdSnapshots {
    checks: u32,
}

impl EtcdSnapshots {
    /// Checks a copy of `machine`, which is about to get `message`.
    pub(super) fn on_snapshot<M: Machine>(
        &mut self,
        node: usize,
        machine: &M,
        now: Now,
        message: &Message,
        intro: Introduction,
    ) -> Result<(), Violation> {
        if self.checks == MAX_CHECKS {
            return Ok(());
        }
        let Some(mut copy) = machine.fork() else { return Ok(()) };
        self.checks += 1;
        let v2_store = View::new([]).state_snapshot().encode();
        let mut message = message.clone();
        if let Body::Snapshot(snapshot) = &mut message.body {
            snapshot.data = v2_store.clone();
        }
        let mut outputs = Vec::new();
        for input in [Input::Peer { message: with_v3_database(&message), said: intro }, Input::Wake]
        {
            copy.handle(now, input, &mut outputs);
        }
        let installs = |output: &Output| matches!(output, Output::Compute { task: Task::Decode(data), .. } if *data == v2_store);
        if outputs.iter().any(installs) {
            let detail = "would install etcd's snapshot without its v3 data".to_owned();
            return Err(Violation::safety(NAME, node, detail));
        }
        Ok(())
    }
}

/// Passes a snapshot through the peer protocol, followed by a database with one v3 key.
fn with_v3_database(message: &Message) -> Message {
    let mut keys = Keyspace::new();
    keys.put(&PutRequest { key: "key".into(), ..PutRequest::default() }).expect("a valid put");
    let database = View { keys: keys.image(), ..View::new([]) }.database();
    let encoded = encode_message(message);
    let mut decoder = SnapshotDecoder::new();
    decoder.push(&(encoded.len() as u64).to_be_bytes());
    decoder.push(&encoded);
    for chunk in database.compute_layout().write() {
        decoder.push(&chunk);
    }
    decoder.finish().expect("a well-formed body")
}

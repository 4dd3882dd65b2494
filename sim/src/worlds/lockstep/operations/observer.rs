//! The operator observes an election whose candidates it creates, changes and deletes.

use bytes::Bytes;
use quorate_core::api::v3::observe::ElectionObserver;
use quorate_core::api::v3::{RpcRequest, RpcResponse};
use quorate_core::proto::kv::{DeleteRangeRequest, PutRequest};
use quorate_core::proto::lock::LeaderRequest;

use super::{Failure, Operator, expect};

const ELECTION: &str = "ops";
/// The last key is outside the election.
const KEYS: [&str; 4] = ["ops/c", "ops/b", "ops/a", "ops0"];

/// A key and its value.
type Candidate = (Bytes, Bytes);

impl Operator<'_> {
    /// Checks that an observer sees each leader and each of its values once, in order.
    pub(super) fn observe_election(&mut self) -> Result<(), Failure> {
        let host = self.any_voter();
        let request = LeaderRequest { name: ELECTION.into() };
        let start = self.view(host)?;
        let mut observer = ElectionObserver::new(request, &start);
        let mut candidates = Vec::new();
        let (mut leaders, mut observed) = (Vec::new(), Vec::new());
        for step in 0..self.world.options.operations / 8 {
            self.change_candidate(&mut candidates, step.to_string().into())?;
            leaders.extend(candidates.first().filter(|it| leaders.last() != Some(*it)).cloned());
            if self.rng.coin() {
                continue;
            }
            let view = self.view(host)?;
            while let Some(RpcResponse::Leader(leader)) = observer.next(&view) {
                observed.extend(leader.kv.map(|kv| (kv.key, kv.value)));
            }
            // An observer misses the leaders at compacted revisions.
            if view.keys.compacted() < start.keys.revision() {
                expect("the observed leaders", &observed, &leaders)?;
            } else if !candidates.is_empty() {
                expect("the last observed leader", &observed.last(), &leaders.last())?;
            }
        }
        Ok(())
    }

    /// Puts or deletes a key. `candidates` are in the order of their creation.
    fn change_candidate(
        &mut self,
        candidates: &mut Vec<Candidate>,
        value: Bytes,
    ) -> Result<(), Failure> {
        let key = Bytes::from(self.pick(&KEYS));
        let request = if self.rng.below(3) == 0 {
            candidates.retain(|candidate| candidate.0 != key);
            RpcRequest::DeleteRange(DeleteRangeRequest { key, ..DeleteRangeRequest::default() })
        } else {
            match candidates.iter_mut().find(|candidate| candidate.0 == key) {
                Some(candidate) => candidate.1 = value.clone(),
                None if key.contains(&b'/') => candidates.push((key.clone(), value.clone())),
                None => {}
            }
            RpcRequest::Put(PutRequest { key, value, ..PutRequest::default() })
        };
        self.rpc(&request).map(drop)
    }
}

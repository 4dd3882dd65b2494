//! The `priorities` oracle: leadership moves to a higher `-leader-priority`, and only for good reasons.
//!
//! - A leader hands over once a voter of a higher priority has been fit and current for long. It may wait
//!   longer after its first transfer.
//! - It may do so only if that voter has reported both, and no client has chosen this leader.

use std::collections::BTreeMap;

use quorate_core::Node;
use quorate_core::base::id::{CallId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::time::{Duration, Instant};
use quorate_core::interface::Request;
use quorate_core::interface::v3::NodeRequest;
use quorate_core::internal::{Input, Output};
use quorate_core::raft::Body;

use super::Violation;
use super::observer::Observer;

const NAME: &str = "priorities";

/// The election timeouts after which a handover is overdue.
const MAX_STEADY_TIMEOUTS: u32 = 7;

const CHOICE_TIME: Duration = Duration::from_secs(300);

#[derive(Debug, Default)]
pub(super) struct Priorities {
    /// The newest poll of each peer.
    polls: BTreeMap<MemberId, CallId>,
    /// The fit peers of a higher priority.
    preferred: BTreeMap<MemberId, Steadiness>,
    /// The term for which a client has surely chosen this member, and when.
    choice: Option<(u64, Instant)>,
    may_wait: bool,
}

#[derive(Debug)]
struct Steadiness {
    /// The members that the peer cannot reach.
    unreached: Vec<MemberId>,
    since: Instant,
    /// When the peer last had the whole log.
    current_at: Instant,
}

impl Priorities {
    pub(super) fn on_input(&mut self, process: &Observer, input: &Input) {
        let now = process.now;
        match input {
            Input::Http { call, result } => {
                let Some((peer, _)) = self.polls.extract_if(.., |_, it| it == call).next() else {
                    return;
                };
                let is_preferred = result.as_ref().is_ok_and(|response| {
                    let priority =
                        response.header("x-quorate-priority").and_then(|it| it.parse().ok());
                    response.status == 200
                        && priority.unwrap_or(1) > process.settings.priority
                        && response.header("x-quorate-fit") != Some("false")
                });
                if is_preferred {
                    let unreached =
                        result.as_ref().ok().and_then(|it| it.header("x-quorate-unreached"));
                    let first = Steadiness { since: now, current_at: now, unreached: Vec::new() };
                    self.preferred.entry(peer).or_insert(first).unreached = unreached
                        .unwrap_or("")
                        .split(',')
                        .filter_map(MemberId::parse_hex)
                        .collect();
                } else {
                    self.preferred.remove(&peer);
                }
            }
            Input::Peer { message, .. } if message.body == Body::TransferLeader => {
                self.may_wait = true;
                if process.state.is_some_and(|it| it.leader == Some(message.from))
                    && process.conf.is_voter(message.to)
                {
                    self.choice = Some((message.term + 1, now));
                }
            }
            Input::Client { request: Request::V3(request), .. } => {
                self.may_wait |= matches!(**request, NodeRequest::MoveLeader(_));
            }
            _ => {}
        }
    }

    /// Whether priorities are a reason for the leader of `term` to hand over to a peer.
    pub(super) fn justify(&self, to: MemberId, term: u64, now: Instant) -> bool {
        self.preferred.contains_key(&to)
            && !self.choice.is_some_and(|(chosen, at)| chosen == term && now < at + CHOICE_TIME)
    }

    pub(super) fn check(
        &mut self,
        process: &Observer,
        node: &Node,
        outputs: &[Output],
    ) -> Result<(), Violation> {
        let Some(member) = node.inspect().filter(|_| process.is_wake()) else { return Ok(()) };
        for output in outputs {
            match output {
                Output::Http { call, request } => {
                    let Some(url) = request.url.strip_suffix("/version") else { continue };
                    let peer = member
                        .cluster
                        .iter()
                        .find(|it| it.peer_urls.iter().any(|it| it.as_str() == url));
                    self.polls.extend(peer.map(|peer| (peer.id, *call)));
                }
                Output::Note(Note::Transferring { .. }) => self.may_wait = true,
                _ => {}
            }
        }
        if !member.raft.leads() {
            self.preferred.clear();
        }
        let (now, timeout) = (process.now, process.settings.election_timeout);
        for (peer, steadiness) in &mut self.preferred {
            let is_heard =
                |id: &MemberId| member.raft.follower_status(*id).is_some_and(|it| it.heard);
            let can_lead = member.raft.conf().is_voter(*peer)
                && !steadiness.unreached.iter().any(is_heard)
                && member.cluster.nonce.is_some()
                && process.view.as_ref().is_some_and(|it| !it.corruption().has_mismatch());
            let status =
                member.raft.follower_status(*peer).filter(|it| can_lead && it.heard && it.counts);
            if status.is_none() || now > steadiness.current_at + timeout / 4 {
                steadiness.since = now;
            }
            if status.is_some_and(|it| it.behind == 0) {
                steadiness.current_at = now;
            }
            let waited = now.since(steadiness.since);
            ensure!(
                process,
                self.may_wait || waited < timeout * MAX_STEADY_TIMEOUTS,
                "still leads, although {peer} has been preferred and current for {waited:?}"
            );
        }
        Ok(())
    }
}

//! Scopes: the bounds of one exploration by the model checker.

use quorate_core::base::id::MemberId;
use quorate_core::raft::MemberChange;

use crate::model::fault::Fault;

/// What may happen, and how often. Messages may always be lost, repeated and reordered.
#[derive(Clone, Debug)]
pub(crate) struct Scope {
    /// For each member, the terms of the entries in its log. All are durable.
    pub(crate) logs: Vec<Vec<u64>>,
    /// How many members vote at the start: the first ones.
    pub(crate) voters: usize,
    /// The number of terms with elections.
    pub(crate) terms: u64,
    /// Whether elections begin by timeout and with pre-votes. Otherwise any member may campaign at
    /// any time, as if a leader had told it to. That covers more in fewer steps.
    pub(crate) pre_vote: bool,
    /// How many entries may be proposed to leaders, besides the no-op with which each begins.
    pub(crate) proposals: u8,
    /// How many members may campaign: the first ones. The rest vote and follow.
    pub(crate) candidates: usize,
    /// A membership change that may be proposed to a leader, once.
    pub(crate) change: Option<MemberChange>,
    /// Whether members may lose power, at any time and any number of times.
    pub(crate) crashes: bool,
    /// Whether writes take time. Otherwise everything is durable at once.
    pub(crate) slow_disk: bool,
    /// Whether time passes for leaders. They then send heartbeats, and step down if no quorum
    /// responds.
    pub(crate) heartbeats: bool,
    /// The deliberate fault, if any.
    pub(crate) fault: Option<Fault>,
    /// The only invariant to check, if not all.
    pub(crate) only_invariant: Option<&'static str>,
}

impl Scope {
    /// Three voters with empty logs, elections in one term, and nothing else.
    pub(crate) fn three_voters() -> Self {
        Self {
            logs: vec![Vec::new(); 3],
            voters: 3,
            terms: 1,
            pre_vote: false,
            proposals: 0,
            candidates: 3,
            change: None,
            crashes: false,
            slow_disk: false,
            heartbeats: false,
            fault: None,
            only_invariant: None,
        }
    }

    /// The members that vote at the start.
    pub(crate) fn first_voters(&self) -> impl Iterator<Item = MemberId> {
        (0..self.voters).map(member_id)
    }

    /// The term of all members at the start. Never 0, which has another meaning in messages.
    pub(crate) fn first_term(&self) -> u64 {
        self.logs.iter().flatten().copied().max().unwrap_or(1)
    }

    /// The last term in which a member may campaign.
    pub(crate) fn last_term(&self) -> u64 {
        self.first_term() + self.terms
    }

    /// Whether all members are alike at the start, so that it makes no difference which one moves
    /// first.
    pub(crate) fn is_symmetric(&self) -> bool {
        self.voters == self.logs.len()
            && self.change.is_none()
            && self.logs.iter().all(|log| *log == self.logs[0])
    }

    /// Applies settings from a text: `NAME=VALUE`, separated by spaces.
    ///
    /// # Errors
    /// The text is malformed, or names an unknown setting.
    pub(crate) fn set(&mut self, text: &str) -> Result<(), String> {
        for setting in text.split_whitespace() {
            let (name, value) =
                setting.split_once('=').ok_or_else(|| format!("{setting:?} is not NAME=VALUE"))?;
            let value: u8 = value.parse().map_err(|_| format!("{setting:?} has no number"))?;
            match name {
                "terms" => self.terms = value.into(),
                "proposals" => self.proposals = value,
                "candidates" => self.candidates = value.into(),
                "pre_vote" => self.pre_vote = value > 0,
                "crashes" => self.crashes = value > 0,
                "slow_disk" => self.slow_disk = value > 0,
                "heartbeats" => self.heartbeats = value > 0,
                "voters" => self.voters = usize::from(value).clamp(1, 3),
                "add" => self.change = Some(MemberChange::AddVoter(MemberId(value.into()))),
                "learn" => self.change = Some(MemberChange::AddLearner(MemberId(value.into()))),
                "remove" => self.change = Some(MemberChange::Remove(MemberId(value.into()))),
                _ => return Err(format!("{name} is not a setting of a scope")),
            }
        }
        Ok(())
    }
}

/// The ID of the member at a position.
pub(crate) fn member_id(at: usize) -> MemberId {
    MemberId(at as u64 + 1)
}

/// The position of a member.
pub(crate) fn position(id: MemberId) -> usize {
    usize::try_from(id.0 - 1).expect("members are few")
}

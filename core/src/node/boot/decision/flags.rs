//! Which bootstrap flags count at a start without a log: the given ones, or those of an earlier start.
//!
//! etcd writes its log at once, so scripts take a data directory for a finished bootstrap. From then
//! on they omit the flags, or pass the state `existing`. But a founder has a directory while it still
//! waits. Taken literally, the first would make it a cluster of one, and the second would keep all
//! founders from forming.

use super::facts::Facts;
use crate::base::decision::{Decision, WaitCause};

/// What a directory without a log says about the earlier starts in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EarlierStart {
    /// There was none, or it named no other members.
    None,
    /// There was one, but its flags are not on record.
    Unknown,
    /// Its flags are saved.
    Saved {
        /// Whether its state was `existing`.
        only_joins: bool,
        /// See [`shows_cluster`].
        has_seen_cluster: bool,
        /// Whether this start is given another peer URL than that one had.
        has_other_url: bool,
    },
}

/// Where the given flags say that the members are found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum GivenSource {
    /// They name no list, discovery service or domain.
    None,
    /// They name the saved one, and no other token.
    Same,
    /// They name any other.
    Other,
}

/// The flags with which a start continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FlagChoice {
    /// The given ones, which replace any saved ones.
    Given,
    /// The given ones, completed by the saved ones.
    Resume,
    /// The same, but the member may still form the cluster, despite the state `existing`.
    ResumeAsFounder,
    /// None: the start is refused.
    Refuse,
}

/// Chooses the flags. `is_existing` says whether the given state is `existing`.
pub const fn choose_flags(
    earlier: EarlierStart,
    source: GivenSource,
    is_existing: bool,
) -> FlagChoice {
    match (earlier, source) {
        // Typos must stay correctable.
        (_, GivenSource::Other) => FlagChoice::Given,
        // Once a cluster has shown itself, `existing` is the operator's answer to that, and must rule
        // out forming even while that cluster is down. At another peer URL, the directory is a copy, as
        // in a machine image. If each copy resumed, the machines would form an empty cluster whenever
        // they boot without their volumes.
        (
            EarlierStart::Saved {
                only_joins: false,
                has_seen_cluster: false,
                has_other_url: false,
            },
            _,
        ) if is_existing => FlagChoice::ResumeAsFounder,
        (EarlierStart::Saved { .. }, GivenSource::None) => FlagChoice::Resume,
        // The default list would form a cluster of one, while the peers wait for this member.
        (EarlierStart::Unknown, GivenSource::None) if !is_existing => FlagChoice::Refuse,
        _ => FlagChoice::Given,
    }
}

/// Whether a member with data has kept a founder from forming.
pub const fn shows_cluster(facts: &Facts, decision: Decision) -> bool {
    matches!(
        (facts, decision),
        (
            Facts::Found(_) | Facts::AutoJoin { founding: Some(_), .. },
            Decision::Refuse(_)
                | Decision::AdoptList(_)
                | Decision::Apply(_)
                | Decision::Wait(
                    WaitCause::CallerMayHaveData
                        | WaitCause::Admission
                        | WaitCause::OwnUrlInUse
                        | WaitCause::OwnUrlSilent
                )
        )
    )
}

//! Decides from the logs of the members which of them may continue the cluster.
//!
//! A member that has lost data does not vote, because it could elect a leader that lacks an entry
//! which it had acknowledged. Once all voters have shown their logs, that danger is known: the entry
//! is in the newest log, or it is gone. The member may then vote for that log. It must do so in a
//! term that no member has reached, so that no forgotten vote or acknowledgement counts again.

use alloc::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::base::id::{LogId, MemberId};
use crate::base::log_summary::LogSummary;
use crate::base::member::Member;
use crate::base::time::Instant;
use crate::raft::Raft;
use crate::raft::quorum::majority;

/// A member's log, and the voters that it knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberLog {
    summary: LogSummary,
    voters: BTreeSet<MemberId>,
}

/// The part of a member's summary that its Raft state determines.
pub(super) fn summarize(raft: &Raft, is_ready: bool, has_lost_data: bool) -> LogSummary {
    let (log, index) = (raft.log(), raft.commit());
    LogSummary {
        term: raft.term(),
        is_leader: raft.leads(),
        is_ready,
        last: log.last(),
        committed: LogId { term: log.term_at(index).unwrap_or(0), index },
        term_starts: log.term_starts().collect(),
        has_lost_data,
        ..LogSummary::default()
    }
}

impl MemberLog {
    /// The log of a member in the model checker.
    pub fn of(raft: &Raft, is_ready: bool, has_lost_data: bool) -> Self {
        Self {
            summary: summarize(raft, is_ready, has_lost_data),
            voters: raft.conf().voters.clone(),
        }
    }

    pub(super) fn new<'a>(
        summary: LogSummary,
        members: impl IntoIterator<Item = &'a Member>,
    ) -> Self {
        let voters = members.into_iter().filter(|member| !member.learner).map(|it| it.id).collect();
        Self { summary, voters }
    }
}

/// The members that have responded, and this one.
pub(super) type Logs<'a> = BTreeMap<MemberId, &'a MemberLog>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogVerdict {
    /// A newer log may exist than any that a voter has shown.
    Incomplete,
    /// Enough voters are believed to have their data. But an older copy can go unnoticed, and then
    /// the end of the newest log has acknowledged writes.
    Prefer(LogId),
    /// Too few voters have their data, so the others vote too.
    Require {
        newest: MemberId,
        last: LogId,
        /// The highest term of any member.
        term: u64,
        /// False while a member leads. It could still commit with a forgotten acknowledgement.
        is_final: bool,
        /// Whether enough voters have their data after all, but lack the end of this repaired log.
        is_optional: bool,
    },
    /// Too few voters have their data, and any choice may undo a commit. The operator must make it.
    Conflict { newest: MemberId, other: MemberId },
}

/// What a member knows besides the logs.
#[derive(Clone, Copy, Debug)]
pub struct Circumstances {
    /// Whether the newest log is still preferred. Its member may be unable to lead, so that must end.
    pub may_prefer: bool,
    /// Whether a call to each known URL has ended, those of the learners too.
    pub has_asked_all: bool,
    /// Whether its own member list has another member.
    pub knows_peers: bool,
    /// [`Stance::overrides_loss`] of its last stance.
    pub did_override: bool,
}

/// How a member without a leader takes part in elections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Stance {
    /// The entry that a candidate must have reached.
    pub vote_floor: LogId,
    /// Whether its own campaign skips terms.
    pub skips_terms: bool,
    /// Whether it votes, although it has lost data.
    pub overrides_loss: bool,
    /// Before that, it must leave the terms in which it may have forgotten a vote.
    pub leaves_terms_up_to: Option<u64>,
}

impl Stance {
    /// Makes the Raft of a member in the model checker obey. A replica does that with its verdict.
    pub fn impose(self, now: Instant, raft: &mut Raft) {
        raft.set_vote_floor(self.vote_floor);
        raft.set_skips_terms(self.skips_terms);
        if let Some(term) = self.leaves_terms_up_to {
            raft.skip_past_term(now, term);
        }
    }
}

/// Decides the stance of the member `local`, whose own log is among the `logs`.
pub fn stance(
    logs: &BTreeMap<MemberId, &MemberLog>,
    local: MemberId,
    known: Circumstances,
) -> Stance {
    let (outcome, own) = (compare(logs), &logs[&local].summary);
    // Without a ready member, all voters of a campaign may be older copies. The next term may then
    // have had a leader already: a voter that has not responded, or that is in a later term.
    let is_next_term_unused =
        outcome != LogVerdict::Incomplete && logs.values().all(|log| log.summary.term <= own.term);
    let skips_terms = !has_ready_member(logs) && !is_next_term_unused;
    let least = Stance { vote_floor: least_floor(logs, local), skips_terms, ..Stance::default() };
    match outcome {
        LogVerdict::Incomplete | LogVerdict::Conflict { .. } => least,
        LogVerdict::Prefer(_) | LogVerdict::Require { is_optional: true, .. }
            if !known.may_prefer =>
        {
            least
        }
        LogVerdict::Prefer(last) => Stance { vote_floor: last, ..least },
        // The peer that has noticed the loss is missing from this list, and will call.
        LogVerdict::Require { .. } if logs.len() == 1 && !known.knows_peers => least,
        LogVerdict::Require { last, term, is_final, .. } => {
            // A learner that has not responded yet may have a newer log.
            let overrides_loss =
                own.has_lost_data && (known.did_override || is_final && known.has_asked_all);
            plant!(WaitDespiteAllLogs, let overrides_loss = false);
            let leaves_terms_up_to = (overrides_loss && !known.did_override).then_some(term);
            Stance { vote_floor: last, skips_terms, overrides_loss, leaves_terms_up_to }
        }
    }
}

/// The floor of the member `local` in any case: the newest entry that it knows to be committed. Raft
/// elects no log that ends before it, unless members have lost data. So this delays no correct election.
///
/// A peer with another history, or without this voter, must not keep this one from electing a leader.
fn least_floor(logs: &Logs<'_>, local: MemberId) -> LogId {
    let Some(own) = logs.get(&local) else { return LogId::default() };
    let related = logs
        .values()
        .filter(|log| log.voters.contains(&local) && !log.summary.conflicts_with(&own.summary));
    related.map(|log| log.summary.committed).max().unwrap_or_default()
}

fn has_ready_member(logs: &Logs<'_>) -> bool {
    logs.values().any(|log| log.summary.is_ready)
}

/// The voter that campaigns at once, after all voters have shown their logs.
///
/// The election timeout gives a leader time to make itself heard. But if all members have just
/// restarted, there is none. Every voter grants its vote to the newest log, and the ID breaks a tie.
/// Stale responses can choose two members or none, which costs only the usual timeout.
pub(super) fn first_candidate(logs: &Logs<'_>) -> Option<MemberId> {
    if logs.values().any(|log| log.summary.is_ready || log.summary.is_leader) {
        return None;
    }
    let voters = logs.iter().filter(|(id, log)| log.voters.contains(id));
    let intact = voters.filter(|(_, log)| !log.summary.has_lost_data);
    intact.max_by_key(|(id, log)| (log.summary.last, **id)).map(|(id, _)| *id)
}

pub(super) fn compare(logs: &Logs<'_>) -> LogVerdict {
    let newest = logs
        .iter()
        .max_by_key(|(id, log)| (log.summary.last, log.voters.contains(id), log.summary.committed));
    let Some((&newest, MemberLog { summary: best, voters })) = newest else {
        return LogVerdict::Incomplete;
    };
    let summary = |id: &MemberId| logs.get(id).map(|log| &log.summary);

    // A learner cannot be elected. If it has the newest log, the status names it for a forced start.
    if !voters.contains(&newest) || !voters.iter().all(|id| logs.contains_key(id)) {
        return LogVerdict::Incomplete;
    }
    let intact = voters.iter().filter_map(summary).filter(|it| !it.has_lost_data);
    let intact_end = intact.clone().map(|it| it.last).max().unwrap_or_default();
    let has_all_commits = logs.values().all(|log| log.summary.committed <= intact_end);
    let is_optional = intact.count() >= majority(voters.len()) && has_all_commits;
    // A zeroed end can go unnoticed too, and a repaired log may have the only other copy of it.
    let has_last_copy = best.is_discarded
        && best.last > intact_end
        && logs.values().all(|log| best.supersedes(&log.summary));
    if is_optional && !has_last_copy {
        return LogVerdict::Prefer(intact_end);
    }
    if let Some((&other, _)) = logs.iter().find(|(_, log)| !best.supersedes(&log.summary)) {
        return LogVerdict::Conflict { newest, other };
    }
    // A roster outlasts the entries that have added a voter, and that voter may still have them.
    let latest_list = logs.values().max_by_key(|log| log.summary.members_index);
    if latest_list.is_some_and(|log| !log.voters.iter().all(|id| logs.contains_key(id))) {
        return LogVerdict::Incomplete;
    }
    LogVerdict::Require {
        newest,
        last: best.last,
        term: logs.values().map(|log| log.summary.term).max().unwrap_or(0),
        is_final: logs.values().all(|log| !log.summary.is_leader),
        is_optional,
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    const LAST: LogId = LogId { term: 2, index: 3 };

    fn newest() -> LogSummary {
        LogSummary::of_terms(&[1, 2, 2])
    }

    fn lost(terms: &[u64]) -> LogSummary {
        LogSummary { has_lost_data: true, ..LogSummary::of_terms(terms) }
    }

    /// The first three members are the voters.
    fn outcome<const N: usize>(summaries: [LogSummary; N]) -> LogVerdict {
        let voters = || (1..=3).map(MemberId).collect();
        let logs = Vec::from(summaries.map(|summary| MemberLog { summary, voters: voters() }));
        compare(&(1..).map(MemberId).zip(&logs).collect())
    }

    #[test]
    fn newest_log_wins_once_all_voters_have_shown_theirs() {
        let required = |term, is_final| LogVerdict::Require {
            newest: MemberId(1),
            last: LAST,
            term,
            is_final,
            is_optional: false,
        };
        let later = LogSummary { term: 7, ..lost(&[1]) };
        assert_eq!(outcome([newest(), lost(&[1, 2]), later]), required(7, true));
        let leader = LogSummary { is_leader: true, ..newest() };
        assert_eq!(outcome([leader, lost(&[1]), lost(&[1])]), required(2, false));
    }

    #[test]
    fn log_that_a_repair_has_cut_is_not_waited_for() {
        let discarded = LogSummary { is_discarded: true, ..lost(&[]) };
        let required = LogVerdict::Require {
            newest: MemberId(1),
            last: LAST,
            term: 2,
            is_final: true,
            is_optional: false,
        };
        assert_eq!(outcome([newest(), lost(&[1]), discarded]), required);
    }

    #[test]
    fn repaired_log_is_preferred_if_it_alone_has_the_last_entry() {
        let intact = || LogSummary::of_terms(&[1]);
        let repaired = LogSummary {
            has_lost_data: true,
            is_discarded: true,
            committed: intact().last,
            ..newest()
        };
        let preferred = LogVerdict::Require {
            newest: MemberId(1),
            last: LAST,
            term: 2,
            is_final: true,
            is_optional: true,
        };
        assert_eq!(outcome([repaired, intact(), intact()]), preferred);
    }

    #[test]
    fn voter_that_only_a_roster_lists_is_waited_for_unless_the_roster_is_older() {
        let outcome = |members_index| {
            let log = |summary, voters| MemberLog {
                summary,
                voters: (1..=voters).map(MemberId).collect(),
            };
            let cut = log(LogSummary { is_discarded: true, members_index, ..lost(&[1]) }, 4);
            let intact = log(LogSummary { members_index: LAST.index, ..newest() }, 3);
            compare(&(1..).map(MemberId).zip([&intact, &cut, &cut]).collect())
        };
        assert_eq!(outcome(LAST.index + 1), LogVerdict::Incomplete);
        assert!(matches!(outcome(LAST.index - 1), LogVerdict::Require { last: LAST, .. }));
    }

    #[test]
    fn members_wait_while_a_newer_log_may_exist() {
        assert_eq!(outcome([newest(), lost(&[1])]), LogVerdict::Incomplete);

        assert_eq!(outcome([lost(&[1]), lost(&[1]), lost(&[1]), newest()]), LogVerdict::Incomplete);
    }

    #[test]
    fn member_with_lost_data_does_not_vote_beside_an_intact_majority() {
        assert_eq!(outcome([newest(), newest(), lost(&[1, 2, 2])]), LogVerdict::Prefer(LAST));
        let longer = LogSummary { committed: LAST, ..lost(&[1, 2, 2, 2]) };
        assert_eq!(outcome([newest(), newest(), longer]), LogVerdict::Prefer(LAST));
    }

    #[test]
    fn only_holder_of_a_commit_leads_although_it_has_lost_data() {
        let old = || LogSummary::of_terms(&[1]);
        assert!(matches!(
            outcome([old(), old(), lost(&[1, 2, 2])]),
            LogVerdict::Require { last: LAST, .. }
        ));
    }

    #[test]
    fn floor_ignores_a_peer_with_another_history() {
        let floor = |terms: &[u64], voter| {
            let own = MemberLog { summary: newest(), voters: [MemberId(1)].into() };
            let peer = MemberLog {
                summary: LogSummary::of_terms(terms),
                voters: [MemberId(voter)].into(),
            };
            least_floor(&[(MemberId(1), &own), (MemberId(2), &peer)].into(), MemberId(1))
        };
        assert_eq!(floor(&[1, 2, 2, 3], 1), LogId { term: 3, index: 4 });
        assert_eq!(floor(&[1, 3, 3, 3], 1), LAST);
        assert_eq!(floor(&[1, 2, 2, 3], 2), LAST);
    }

    #[test]
    fn conflicting_commits_stop_the_cluster() {
        let conflict = LogVerdict::Conflict { newest: MemberId(2), other: MemberId(1) };
        assert_eq!(outcome([newest(), lost(&[1, 2, 3, 3]), lost(&[1, 2, 3])]), conflict);
    }
}

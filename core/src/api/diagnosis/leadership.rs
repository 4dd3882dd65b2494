//! Reconstructs the periods with and without a leader from what each member has seen.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Serialize;

use crate::base::time::WallTime;
use crate::base::time::rfc3339::{self, Rfc3339};
use crate::interface::condition::{Election, LeaderLoss};

/// A shorter gap between two leaders is an ordinary election, in nanoseconds.
const MIN_GAP_NANOS: i64 = 1_000_000_000;

const MAX_PERIODS: usize = 12;

/// A period in which one member led, or none did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct LeadershipPeriod {
    /// The ID of the leader; empty if there was none.
    pub leader: String,
    /// The leader's term, or that of the last leader.
    pub term: u64,
    /// When the period began, in RFC 3339.
    pub since: String,
    /// The length of the period.
    pub seconds: u64,
    /// Whether the period still lasts.
    pub ongoing: bool,
    /// Whether there was no leader because too few members responded.
    pub no_quorum: bool,
    /// Why the leader's election took place; empty if no member knows.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// What one member has seen since its start.
pub(super) struct Witness<'a> {
    pub(super) id: &'a str,
    pub(super) elections: &'a [Election],
    pub(super) losses: &'a [LeaderLoss],
}

/// Returns the last periods, the newest first. `leading_term` is the term of the current leader, if
/// there is one.
pub(super) fn periods(
    witnesses: &[Witness<'_>],
    leading_term: Option<u64>,
    now: WallTime,
) -> Vec<LeadershipPeriod> {
    let mut periods = Vec::new();
    let mut next_election = None;
    for (term, (elected, election)) in elections(witnesses).into_iter().rev() {
        let is_last = next_election.is_none();
        let until = next_election.replace(elected).unwrap_or_else(|| now.unix_nanos());
        let period = |since: i64, until: i64| LeadershipPeriod {
            term,
            since: Rfc3339(since).to_string(),
            seconds: u64::try_from(until.saturating_sub(since) / 1_000_000_000).unwrap_or(0),
            ..LeadershipPeriod::default()
        };
        let is_leading = is_last && leading_term == Some(term);
        let lost = loss_time(witnesses, &election, until).filter(|_| !is_leading);
        let lost = lost.filter(|lost| is_last || until.saturating_sub(*lost) >= MIN_GAP_NANOS);
        if let Some(lost) = lost {
            let mut losses = witnesses.iter().flat_map(|witness| witness.losses);
            let no_quorum = losses.any(|loss| {
                loss.term == term
                    && loss
                        .no_quorum_at
                        .as_deref()
                        .and_then(rfc3339::parse)
                        .is_some_and(|at| at < until || is_last)
            });
            periods.push(LeadershipPeriod { ongoing: is_last, no_quorum, ..period(lost, until) });
        }
        periods.push(LeadershipPeriod {
            leader: election.leader,
            reason: election.reason,
            ongoing: is_last && lost.is_none(),
            ..period(elected, lost.unwrap_or(until))
        });
    }
    periods.truncate(MAX_PERIODS);
    periods
}

/// The election of each term, and when the first member learned of it. A member that restarts
/// learns of it late. The winner knows its reason best.
fn elections(witnesses: &[Witness<'_>]) -> BTreeMap<u64, (i64, Election)> {
    let mut terms = BTreeMap::new();
    for witness in witnesses {
        for seen in witness.elections {
            let Some(at) = rfc3339::parse(&seen.at) else { continue };
            let (first, known) = terms.entry(seen.term).or_insert_with(|| (at, seen.clone()));
            *first = at.min(*first);
            if !seen.reason.is_empty() && (known.reason.is_empty() || witness.id == seen.leader) {
                known.reason.clone_from(&seen.reason);
            }
        }
    }
    terms
}

/// When the winner of `election` stopped leading, if that was before `until`. A leader that stepped
/// down knows that. If it was killed or hung, it led until the last of its followers lost it.
fn loss_time(witnesses: &[Witness<'_>], election: &Election, until: i64) -> Option<i64> {
    let time = |witness: &Witness<'_>| {
        let loss = witness.losses.iter().find(|loss| loss.term == election.term)?;
        rfc3339::parse(&loss.at).filter(|at| *at <= until)
    };
    let leader = witnesses.iter().find(|witness| witness.id == election.leader);
    leader.and_then(time).or_else(|| {
        let followers = witnesses.iter().filter(|witness| {
            witness.id != election.leader
                && witness.elections.iter().any(|seen| seen.term == election.term)
        });
        // A follower without a loss went straight from this leader to the next.
        followers.map(time).collect::<Option<Vec<i64>>>()?.into_iter().max()
    })
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    fn time(seconds: i64) -> String {
        Rfc3339(seconds * 1_000_000_000).to_string()
    }

    fn elected(term: u64, leader: &str, at: i64) -> Election {
        Election { at: time(at), term, leader: leader.into(), reason: String::new() }
    }

    fn lost(term: u64, at: i64, no_quorum_at: Option<i64>) -> LeaderLoss {
        LeaderLoss { term, at: time(at), no_quorum_at: no_quorum_at.map(time) }
    }

    fn describe(witnesses: &[Witness<'_>], leading_term: Option<u64>, now: i64) -> Vec<String> {
        let now = WallTime::from_unix_nanos(now * 1_000_000_000);
        let text = |period: LeadershipPeriod| {
            let none = if period.no_quorum { "no quorum" } else { "no leader" };
            let name = if period.leader.is_empty() { none } else { &period.leader };
            format!("{name} {}{}", period.seconds, if period.ongoing { "…" } else { "" })
        };
        periods(witnesses, leading_term, now).into_iter().map(text).collect()
    }

    #[test]
    fn time_without_a_quorum_does_not_count_as_leadership() {
        let losses = [lost(2, 32, Some(32))];
        let elections = [elected(2, "a", 0), elected(3, "a", 130)];
        let during = Witness { id: "a", elections: &elections[..1], losses: &losses };
        assert_eq!(describe(&[during], None, 100), ["no quorum 68…", "a 32"]);
        let after = Witness { id: "a", elections: &elections, losses: &losses };
        let restarted = Witness { id: "b", elections: &[elected(3, "a", 135)], losses: &[] };
        assert_eq!(describe(&[restarted, after], Some(3), 140), ["a 10…", "no quorum 98", "a 32"]);
    }

    #[test]
    fn killed_leader_led_until_its_last_follower_lost_it() {
        let elections = [elected(2, "a", 0), elected(3, "b", 60)];
        let early = Witness { id: "b", elections: &elections, losses: &[lost(2, 10, None)] };
        let late = Witness { id: "c", elections: &elections, losses: &[lost(2, 57, None)] };
        assert_eq!(describe(&[early, late], Some(3), 70), ["b 10…", "no leader 3", "a 57"]);
    }

    #[test]
    fn isolated_follower_is_no_outage_of_the_cluster() {
        let elections = [elected(2, "a", 0), elected(3, "b", 60)];
        let losses = [lost(2, 10, Some(13))];
        let isolated = || Witness { id: "c", elections: &elections[..1], losses: &losses };
        assert_eq!(describe(&[isolated()], Some(2), 50), ["a 50…"]);
        let connected = Witness { id: "b", elections: &elections, losses: &[] };
        assert_eq!(describe(&[isolated(), connected], Some(3), 70), ["b 10…", "a 60"]);
    }
}

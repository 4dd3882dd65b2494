//! The table of all that a starting process has heard: one row for each URL, and its callers.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::base::id::MemberId;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::peer::members::report::{ClusterInfo, MembersReport};

/// Limits the memory and the calls that unknown senders can cause. One caller is enough to block forming.
pub(super) const MAX_CALLERS: usize = 16;

/// What a peer is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum BootQuery {
    /// Its member list.
    Members,
    /// That list, confirmed by a quorum. Without a leader, the response takes long.
    Confirmed,
    /// Whether it runs as this very member.
    Identity,
    /// Whether its cluster has a place for this process.
    Place,
    /// Nothing. The request is a dial, which shows an empty founder that this member has data.
    Dial,
}

/// One question to one URL.
pub(super) type Target = (BootQuery, Url);

#[derive(Debug, Default)]
pub(super) struct Observations {
    /// The last report for each target that is being asked. `None` until its first call has ended.
    pub(super) reports: BTreeMap<Target, Option<MembersReport>>,
    /// The callers that have dialled with the cluster ID of the list. Only a restart forgets them.
    pub(super) unlisted: BTreeSet<MemberId>,
    /// The last dial of each caller.
    pub(super) dials: BTreeMap<MemberId, Dial>,
}

#[derive(Debug)]
pub(super) struct Dial {
    pub(super) urls: Vec<Url>,
    /// Until when the caller counts as dialling.
    pub(super) until: Instant,
}

impl Observations {
    /// The URLs that are asked this, each with its last report.
    pub(super) fn rows(
        &self,
        query: BootQuery,
    ) -> impl Iterator<Item = (&Url, Option<&MembersReport>)> {
        let asked = self.reports.iter().filter(move |((it, _), _)| *it == query);
        asked.map(|((_, url), report)| (url, report.as_ref()))
    }

    /// Those of them at which a running member has responded.
    pub(super) fn running(&self, query: BootQuery) -> impl Iterator<Item = (&Url, &ClusterInfo)> {
        self.rows(query).filter_map(|(url, report)| Some((url, report?.running()?)))
    }

    /// The response in the row that a decision has named.
    pub(super) fn evidence(&self, query: BootQuery, row: usize) -> &ClusterInfo {
        let report = self.rows(query).nth(row).and_then(|(_, report)| report?.running());
        report.expect("a decision names a running peer")
    }

    /// Records a dial. `slack` is [`Config::peer_slack`](crate::Config::peer_slack).
    pub(super) fn record_dial(
        &mut self,
        now: Instant,
        slack: Duration,
        id: MemberId,
        urls: &[Url],
    ) {
        self.dials.retain(|id, dial| now < dial.until || self.unlisted.contains(id));
        if self.dials.len() >= MAX_CALLERS && !self.dials.contains_key(&id) {
            return;
        }
        let dial = self.dials.entry(id).or_insert_with(|| Dial { urls: Vec::new(), until: now });
        // That covers a dial that times out, and a slow one after it.
        dial.until = now + Duration::from_secs(3) + slack * 2;
        if !urls.is_empty() {
            dial.urls = urls.iter().take(MAX_CALLERS).cloned().collect();
        }
    }
}

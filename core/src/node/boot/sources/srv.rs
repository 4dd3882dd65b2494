//! Gets the member list from DNS SRV records (`-discovery-srv`).
//!
//! Records under `_etcd-server-ssl._tcp` take precedence over those under `_etcd-server._tcp`. The
//! two are never mixed, and a failed query does not count as "no records". Each record is a member,
//! at the record's host name. Member IDs are hashes of that name, so all members agree on them,
//! whether they advertise names or addresses. This member finds its record by address and port.
//!
//! Only a complete list is used. While records are missing, a target does not resolve, or this
//! member has no record, the lookup is retried with backoff. After a timeout the start is refused,
//! with a table of the records found.

mod earlier;
mod founders;
mod own_record;
mod refresh;
mod round;
#[cfg(test)]
mod tests;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::dns::DnsResult;
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::config::{ClusterState, SrvDiscovery};
use crate::interface::Effects;
use crate::state::cluster::list::InitialCluster;
pub(crate) use earlier::earlier_list;
pub(crate) use founders::FounderLookup;
use own_record::RecordMatch;
pub(crate) use refresh::SrvRefresh;
use round::{ResolvedRecords, SrvRecords, SrvRound};

/// The delay after the first round. It doubles up to [`MAX_BACKOFF`].
const INITIAL_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// A complete member list from DNS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SrvList {
    /// The members under provisional names, which are the same for every member.
    pub(crate) list: InitialCluster,
    /// The provisional name of this member; empty for a proxy.
    pub(crate) local_name: String,
    /// Whether to form the cluster or to join it.
    pub(crate) state: ClusterState,
}

/// Repeats DNS lookups until the member list is complete.
#[derive(Debug)]
pub(crate) struct SrvSearch {
    config: SrvDiscovery,
    name: String,
    /// `-initial-advertise-peer-urls`
    urls: Vec<Url>,
    /// `None` between two rounds.
    round: Option<SrvRound>,
    retry: Retry,
    give_up_at: Instant,
    reported: Vec<String>,
    /// The records of the last round, if they gave no complete list.
    partial: Option<ResolvedRecords>,
}

impl SrvSearch {
    /// Starts the search for the member `name`, which advertises `urls`. A proxy advertises no URL,
    /// and needs no record.
    pub(crate) fn begin(
        name: &str,
        config: SrvDiscovery,
        urls: Vec<Url>,
        now: Instant,
        fx: &mut Effects<'_>,
    ) -> Self {
        let round = SrvRound::begin(&config.domain, &config.service, &urls, fx);
        Self {
            give_up_at: now + config.patience, // -discovery-srv-timeout
            config,
            name: name.into(),
            urls,
            round: Some(round),
            retry: Retry::backoff(INITIAL_BACKOFF, MAX_BACKOFF),
            reported: Vec::new(),
            partial: None,
        }
    }

    /// Handles the result of a DNS lookup. Returns the list once it is complete.
    ///
    /// # Errors
    /// The flags contradict the records, or the search has timed out.
    pub(crate) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: DnsResult,
        fx: &mut Effects<'_>,
    ) -> Result<Option<SrvList>, Failure> {
        let Some(round) = &mut self.round else { return Ok(None) };
        let Some(records) = round.handle_dns(call, answer, fx) else { return Ok(None) };
        let missing = match records {
            SrvRecords::Missing(causes) => causes,
            SrvRecords::Services(services) => match services.find(&self.name, &self.urls) {
                RecordMatch::Complete(list, local_name) => {
                    return Ok(Some(SrvList { list, local_name, state: self.config.state }));
                }
                RecordMatch::Conflict(failure) => return Err(failure),
                RecordMatch::Incomplete(table) => {
                    self.partial = Some(services);
                    table
                }
            },
        };
        if now >= self.give_up_at {
            return Err(self.timeout_refusal(&missing).with_kind(FailureKind::SrvTimeout));
        }
        if self.reported != missing {
            self.reported.clone_from(&missing);
            fx.log(Note::WaitingForRecords { domain: self.config.domain.clone(), missing });
        }
        self.round = None;
        self.retry.schedule(now);
        // Only the end of a round refuses the start, so the last one must not begin late.
        if self.retry.is_pausing(self.give_up_at) {
            self.retry.schedule_at(self.give_up_at);
        }
        Ok(None)
    }

    /// The peer URLs of this member and of all records. They suffice to join a cluster, although
    /// not to form one.
    pub(crate) fn take_partial_list(&mut self) -> Option<(Vec<Url>, Vec<Url>)> {
        self.partial.take()?.partial_list(&self.urls)
    }

    /// Restarts the timeout. A process that has found its cluster needs no complete list, and may have
    /// to wait long for a place.
    pub(crate) fn extend(&mut self, now: Instant) {
        self.give_up_at = now + self.config.patience;
    }

    /// Starts the next round, if it is due.
    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.retry.take_due(now) {
            let SrvDiscovery { domain, service, .. } = &self.config;
            self.round = Some(SrvRound::begin(domain, service, &self.urls, fx));
        }
    }

    /// When to call `wake` next.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.retry.deadline()
    }

    fn timeout_refusal(&self, missing: &[String]) -> Refusal {
        let SrvDiscovery { domain, service, patience: timeout, .. } = &self.config;
        let dash = if service.is_empty() { "" } else { "-" };
        let refusal = Refusal::new(format!(
            "error setting up initial cluster: no list of members in DNS under {domain} after \
             {timeout:?}"
        ));
        let refusal = missing.iter().fold(refusal, Refusal::hint);
        refusal
            .hint(format!(
                "each member needs a record under _etcd-server-ssl{dash}{service}._tcp.{domain} (https) \
                 or _etcd-server{dash}{service}._tcp.{domain} (http) with its port, and a target that \
                 resolves"
            ))
            .hint(
                "compare the table with -initial-advertise-peer-urls; -discovery-srv-timeout sets \
                 how long to wait for records",
            )
    }
}

//! The member list from DNS (`-discovery-srv`).
//!
//! If there are records under `_etcd-server-ssl._tcp`, only they count; otherwise those under
//! `_etcd-server._tcp` do. The two are never mixed, and a failed query does not mean that there are
//! no records. Each record is a member, at the host name in the record. IDs are hashes of that
//! name, so all members agree on them, whether they advertise names or addresses. This member finds
//! itself by address and port.
//!
//! Only a complete list is used. As long as records are missing, a target does not resolve, or this
//! member is not among them, DNS is asked again with backoff. In the end the start is refused, with
//! a table of what was found.

mod earlier;
mod own_record;
mod refresh;
mod round;
#[cfg(test)]
mod tests;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::dns::DnsResult;
use crate::base::error::Refusal;
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::config::{ClusterState, SrvDiscovery as Asked};
use crate::interface::Effects;
use crate::node::boot::StageResult;
use crate::state::cluster::list::InitialCluster;
pub(super) use earlier::earlier_list;
use own_record::RecordMatch;
pub(super) use refresh::SrvRefresh;
use round::{SrvRecords, SrvRound};

/// The pause after the first round; it doubles up to [`MAX_BACKOFF`].
const INITIAL_BACKOFF: Duration = Duration::from_millis(250);
/// The longest pause between two rounds.
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// The list, and which member on it is this one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SrvList {
    /// The members under provisional names, which are the same for every member.
    pub(crate) list: InitialCluster,
    /// The provisional name of this member; empty for a proxy.
    pub(crate) local_name: String,
    /// Whether to form their cluster, or to join it.
    pub(crate) state: ClusterState,
}

/// A search for the list.
#[derive(Debug)]
pub(crate) struct SrvSearch {
    config: Asked,
    name: String,
    /// `-initial-advertise-peer-urls`
    urls: Vec<Url>,
    step: SrvStep,
    backoff: Duration,
    give_up_at: Instant,
    reported: Vec<String>,
}

#[derive(Debug)]
enum SrvStep {
    Querying(SrvRound),
    /// The next round begins at this time.
    Backoff(Instant),
}

impl SrvSearch {
    /// Begins to ask for the member `name`, which advertises `urls`. A proxy advertises nothing,
    /// and need not be on the list.
    pub(crate) fn begin(
        name: &str,
        config: Asked,
        urls: Vec<Url>,
        now: Instant,
        fx: &mut Effects<'_>,
    ) -> Self {
        let round = SrvRound::begin(&config, &urls, fx);
        Self {
            give_up_at: now + config.patience,
            config,
            name: name.into(),
            urls,
            step: SrvStep::Querying(round),
            backoff: INITIAL_BACKOFF,
            reported: Vec::new(),
        }
    }

    /// A DNS lookup has ended.
    ///
    /// # Errors
    /// This member contradicts the records, or there was no complete list in time.
    pub(crate) fn handle_dns(
        mut self,
        now: Instant,
        call: CallId,
        answer: DnsResult,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, SrvList>, Refusal> {
        let SrvStep::Querying(round) = &mut self.step else {
            return Ok(StageResult::Waiting(Box::new(self)));
        };
        let Some(records) = round.handle_dns(call, answer, fx) else {
            return Ok(StageResult::Waiting(Box::new(self)));
        };
        let missing = match records {
            SrvRecords::Missing(causes) => causes,
            SrvRecords::Services(services) => match services.find(&self.name, &self.urls) {
                RecordMatch::Complete(list, local_name) => {
                    let state = self.config.state;
                    return Ok(StageResult::Done(SrvList { list, local_name, state }));
                }
                RecordMatch::Conflict(refusal) => return Err(refusal),
                RecordMatch::Incomplete(table) => table,
            },
        };
        if now >= self.give_up_at {
            return Err(self.timeout_refusal(&missing));
        }
        if self.reported != missing {
            self.reported.clone_from(&missing);
            fx.note(Note::WaitingForRecords { domain: self.config.domain.clone(), missing });
        }
        let due = (now + self.backoff).min(self.give_up_at);
        self.backoff = self.backoff.saturating_mul(2).min(MAX_BACKOFF);
        self.step = SrvStep::Backoff(due);
        Ok(StageResult::Waiting(Box::new(self)))
    }

    /// Time has passed.
    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.deadline().is_some_and(|due| due <= now) {
            self.step = SrvStep::Querying(SrvRound::begin(&self.config, &self.urls, fx));
        }
    }

    /// When to call `wake` next.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        match &self.step {
            SrvStep::Querying(_) => None,
            SrvStep::Backoff(due) => Some(*due),
        }
    }

    fn timeout_refusal(&self, missing: &[String]) -> Refusal {
        let Asked { domain, service, patience: timeout, .. } = &self.config;
        let dash = if service.is_empty() { "" } else { "-" };
        let refusal = Refusal::new(format!(
            "error setting up initial cluster: no list of members in DNS under {domain} after \
             {timeout:?}"
        ));
        let refusal = missing.iter().fold(refusal, |refusal, line| refusal.hint(line.clone()));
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

//! Repeats the SRV lookup while the forming members disagree on the member list.
//!
//! Records do not reach all resolvers at once. A member whose peer reports a different list queries
//! DNS again, and adopts the result. So late records reach all members before the cluster forms. If
//! the lists keep differing, a resolver is wrong and waiting does not help.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{SrvList, SrvSearch};
use crate::base::dns::DnsResult;
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::id::CallId;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::config::SrvDiscovery;
use crate::interface::Effects;
use crate::state::cluster::list::InitialCluster;

/// The delay between the end of one search and the next.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// The state of the repeated lookups during cluster formation.
#[derive(Debug)]
pub(crate) struct SrvRefresh {
    config: SrvDiscovery,
    name: String,
    urls: Vec<Url>,
    /// When the lists were first and last seen to differ. `None` once they have agreed long enough.
    conflict_span: Option<(Instant, Instant)>,
    /// Whether the lists differ now.
    differs: bool,
    search: Option<SrvSearch>,
    next_search: Retry,
}

impl SrvRefresh {
    pub(crate) fn new(config: &SrvDiscovery, name: &str, urls: &[Url]) -> Self {
        let mut next_search = Retry::fixed(REFRESH_INTERVAL);
        next_search.schedule_at(Instant::default());
        Self {
            config: config.clone(),
            name: name.into(),
            urls: urls.to_vec(),
            conflict_span: None,
            differs: false,
            search: None,
            next_search,
        }
    }

    /// Does the lookups that are due. `differences` describes how the peers' lists differ.
    ///
    /// # Errors
    /// The lists have differed for too long.
    pub(crate) fn wake(
        &mut self,
        now: Instant,
        list: &InitialCluster,
        differences: &[String],
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        let timeout = self.config.patience;
        self.conflict_span = match self.conflict_span {
            Some((_, last)) if differences.is_empty() && now.since(last) >= timeout => None,
            old if differences.is_empty() => old,
            old => Some((old.map_or(now, |(first, _)| first), now)),
        };
        self.differs = !differences.is_empty();
        if !self.differs {
            self.search = None;
            return Ok(());
        }
        if self.give_up_at().is_some_and(|at| at <= now) {
            return Err(self.timeout_refusal(list, differences));
        }
        match &mut self.search {
            Some(search) => search.wake(now, fx),
            None if self.next_search.is_due(now) => {
                let config = self.config.clone();
                let urls = self.urls.clone();
                self.search = Some(SrvSearch::begin(&self.name, config, urls, now, fx));
            }
            None => {}
        }
        Ok(())
    }

    /// Handles the result of a DNS lookup. Returns the current list once it is complete.
    pub(crate) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: DnsResult,
        fx: &mut Effects<'_>,
    ) -> Option<SrvList> {
        let result = self.search.as_mut()?.handle_dns(now, call, answer, fx).transpose()?;
        self.search = None;
        self.next_search.schedule(now);
        // After an error, DNS has no better list, so this member keeps the one it has.
        result.ok()
    }

    /// When to call `wake` next; there is nothing to do while the lists agree.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        if !self.differs {
            return None;
        }
        let next = match &self.search {
            Some(search) => search.deadline(),
            None => self.next_search.deadline(),
        };
        let give_up_at = self.give_up_at()?;
        Some(next.map_or(give_up_at, |next| next.min(give_up_at)))
    }

    fn give_up_at(&self) -> Option<Instant> {
        self.conflict_span.map(|(first, _)| first + self.config.patience)
    }

    fn timeout_refusal(&self, list: &InitialCluster, differences: &[String]) -> Failure {
        let SrvDiscovery { domain, patience: timeout, .. } = &self.config;
        let refusal = Refusal::new(format!(
            "error setting up initial cluster: members have different lists from DNS under {domain} \
             after {timeout:?}"
        ));
        let refusal = refusal.hint(format!("{} (this member) has {list}", self.name));
        let refusal = differences.iter().fold(refusal, Refusal::hint);
        refusal
            .hint(
                "compare the DNS responses of these members' resolvers, and their \
                 -initial-cluster-token; no cluster was formed",
            )
            .with_kind(FailureKind::SrvTimeout)
    }
}

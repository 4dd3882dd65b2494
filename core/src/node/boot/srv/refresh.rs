//! Asks DNS again if the members have different lists before they form.
//!
//! Records do not reach all resolvers at the same moment. A member that hears of another list from
//! another member asks DNS again, and uses what it finds. So late records reach all members before
//! anything is formed. If the lists keep differing, one of the resolvers is wrong, and waiting does
//! not help.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{SrvList, SrvSearch};
use crate::base::dns::DnsResult;
use crate::base::error::Refusal;
use crate::base::id::CallId;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::config::SrvDiscovery as Asked;
use crate::interface::Effects;
use crate::node::boot::StageResult;
use crate::state::cluster::list::InitialCluster;

/// Between the end of one search and the next.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// What a member with a list from DNS does about differences while it waits to form.
#[derive(Debug)]
pub(in crate::node::boot) struct SrvRefresh {
    config: Asked,
    name: String,
    urls: Vec<Url>,
    /// When the lists were first and last seen to differ; absent once they have agreed for long
    /// enough.
    conflict_span: Option<(Instant, Instant)>,
    /// Whether they differ now.
    differs: bool,
    search: Option<SrvSearch>,
    due: Instant,
}

impl SrvRefresh {
    pub(in crate::node::boot) fn new(config: &Asked, name: &str, urls: &[Url]) -> Self {
        Self {
            config: config.clone(),
            name: name.into(),
            urls: urls.to_vec(),
            conflict_span: None,
            differs: false,
            search: None,
            due: Instant::default(),
        }
    }

    /// Time has passed. `differences` says in words how the others' lists differ from `list`.
    ///
    /// # Errors
    /// The lists have differed for too long.
    pub(in crate::node::boot) fn wake(
        &mut self,
        now: Instant,
        list: &InitialCluster,
        differences: &[String],
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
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
            None if self.due <= now => {
                let (config, urls) = (self.config.clone(), self.urls.clone());
                self.search = Some(SrvSearch::begin(&self.name, config, urls, now, fx));
            }
            None => {}
        }
        Ok(())
    }

    /// A DNS lookup has ended. Returns the list that DNS has now, once it is complete.
    pub(in crate::node::boot) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: DnsResult,
        fx: &mut Effects<'_>,
    ) -> Option<SrvList> {
        match self.search.take()?.handle_dns(now, call, answer, fx) {
            Ok(StageResult::Waiting(search)) => {
                self.search = Some(*search);
                None
            }
            Ok(StageResult::Done(listed)) => {
                self.due = now + REFRESH_INTERVAL;
                Some(listed)
            }
            // DNS has no better list, so this member keeps its own.
            Err(_) => {
                self.due = now + REFRESH_INTERVAL;
                None
            }
        }
    }

    /// When to call `wake` next; there is nothing to do while the lists agree.
    pub(in crate::node::boot) fn deadline(&self) -> Option<Instant> {
        if !self.differs {
            return None;
        }
        let next = match &self.search {
            Some(search) => search.deadline(),
            None => Some(self.due),
        };
        let give_up_at = self.give_up_at()?;
        Some(next.map_or(give_up_at, |next| next.min(give_up_at)))
    }

    fn give_up_at(&self) -> Option<Instant> {
        self.conflict_span.map(|(first, _)| first + self.config.patience)
    }

    fn timeout_refusal(&self, list: &InitialCluster, differences: &[String]) -> Refusal {
        let Asked { domain, patience: timeout, .. } = &self.config;
        let refusal = Refusal::new(format!(
            "error setting up initial cluster: members have different lists from DNS under {domain} \
             after {timeout:?}"
        ));
        let refusal = refusal.hint(format!("{} (this member) has {list}", self.name));
        let refusal = differences.iter().fold(refusal, |refusal, line| refusal.hint(line.clone()));
        refusal.hint(
            "compare the answers of these members' resolvers, and their -initial-cluster-token; no \
             cluster was formed",
        )
    }
}

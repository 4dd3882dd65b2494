//! Reads the SRV records again and again: for a running member whose founders may be unable to find it, and
//! for a process that waits for a place.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::round::{SrvRecords, SrvRound};
use crate::base::dns::DnsResult;
use crate::base::id::CallId;
use crate::base::retry::Retry;
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::config::{Config, MemberSource};
use crate::interface::Effects;

/// The delay between the end of one round and the next.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);

/// Repeated rounds of lookups. The member never waits for them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FounderLookup {
    domain: String,
    service: String,
    /// The round in progress, and the peer URLs of this member at its start.
    round: Option<(SrvRound, Vec<Url>)>,
    retry: Retry,
}

impl FounderLookup {
    /// Returns `None` unless the flags name SRV records.
    pub(crate) fn new(config: &Config) -> Option<Self> {
        let MemberSource::Srv(srv) = config.bootstrap().ok()?.members else { return None };
        let retry = Retry::fixed(LOOKUP_INTERVAL);
        Some(Self { domain: srv.domain, service: srv.service, round: None, retry })
    }

    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.retry.deadline()
    }

    /// Starts a round if one is due. `urls` are the peer URLs of this member.
    pub(crate) fn advance(&mut self, now: Instant, urls: &[Url], fx: &mut Effects<'_>) {
        if self.round.is_none() && !self.retry.is_pausing(now) {
            self.retry.cancel();
            self.round =
                Some((SrvRound::begin(&self.domain, &self.service, urls, fx), urls.to_vec()));
        }
    }

    /// Ends the rounds, until the next call of [`Self::advance`].
    pub(crate) fn pause(&mut self) {
        self.round = None;
        self.retry.cancel();
    }

    /// At the end of a round that has found records, returns their URLs, and whether this member has one.
    pub(crate) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: DnsResult,
        fx: &mut Effects<'_>,
    ) -> Option<(Vec<Url>, bool)> {
        let records = self.round.as_mut()?.0.handle_dns(call, answer, fx)?;
        let (_, urls) = self.round.take()?;
        self.retry.schedule(now);
        match records {
            SrvRecords::Services(records) => Some(records.urls_and_own(&urls)),
            SrvRecords::Missing(_) => None,
        }
    }
}

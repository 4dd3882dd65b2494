//! Finds the cluster of a proxy: at the first start, and whenever no known member responds.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use crate::base::dns;
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::CallId;
use crate::base::note::Note;
use crate::base::rng::Rng;
use crate::base::time::Instant;
use crate::base::url::Url;
use crate::config::{Config, Discovery, MemberSource, SrvDiscovery};
use crate::discovery::{DiscoveryClient, DiscoveryStatus};
use crate::interface::Effects;
use crate::node::boot::sources::srv::SrvSearch;
use crate::state::cluster::list::InitialCluster;

/// The source of peer URLs that the flags configure.
#[derive(Debug)]
pub(super) enum PeerSource {
    List(Vec<Url>),
    /// A discovery service, with its client while a search is running.
    Discovery(Discovery, Option<Box<DiscoveryClient>>),
    /// DNS SRV records, with the search while one is running.
    Srv(SrvDiscovery, Option<Box<SrvSearch>>),
    /// The flags are invalid, so only the peers saved in the data directory are known.
    Unusable,
}

/// The result of a search.
#[derive(Debug)]
pub(super) enum PeerSearch {
    Pending,
    Peers(Vec<Url>),
    Refused(Failure),
}

impl PeerSource {
    /// Reads the source from the flags, or returns why they are invalid.
    pub(super) fn from_config(config: &Config) -> Result<Self, Refusal> {
        match config.bootstrap()?.members {
            MemberSource::New(list) | MemberSource::Existing(list) | MemberSource::Auto(list) => {
                InitialCluster::parse(&list).map(|list| Self::List(peer_urls(&list)))
            }
            MemberSource::Discovery(discovery) => Ok(Self::Discovery(discovery, None)),
            MemberSource::Srv(options) => Ok(Self::Srv(options, None)),
        }
    }

    /// Tells whether the flags have changed between two starts. A discovery URL may contain a password,
    /// so the flags themselves are not saved.
    pub(super) fn digest(&self) -> Option<u32> {
        let text = match self {
            Self::List(urls) => {
                let urls = BTreeSet::from_iter(urls.iter().map(Url::as_str));
                Vec::from_iter(urls).join(",")
            }
            Self::Discovery(discovery, _) => discovery.token.as_str().into(),
            Self::Srv(options, _) => format!("{}.{}", options.service, options.domain),
            Self::Unusable => return None,
        };
        Some(crc32fast::hash(text.as_bytes()))
    }

    /// Whether the flags list one of these peer URLs.
    pub(super) fn lists_any(&self, urls: &[Url]) -> bool {
        matches!(self, Self::List(listed) if listed.iter().any(|url| urls.contains(url)))
    }

    /// Whether the flags list no other peer URLs than these.
    pub(super) fn lists_only(&self, urls: &[Url]) -> bool {
        matches!(self, Self::List(listed) if listed.iter().all(|url| urls.contains(url)))
    }

    /// Starts a search. Returns the peer URLs at once if the flags list them.
    pub(super) fn start_search(
        &mut self,
        config: &Config,
        now: Instant,
        rng: Rng,
        fx: &mut Effects<'_>,
    ) -> Option<Vec<Url>> {
        match self {
            Self::List(urls) => Some(urls.clone()),
            Self::Discovery(discovery, client @ None) => {
                let Discovery { token, via, .. } = discovery.clone();
                let data_dir = config.data_dir.clone();
                *client = Some(Box::new(DiscoveryClient::new(token, via, data_dir, rng, now)));
                None
            }
            Self::Srv(options, search @ None) => {
                let begun = SrvSearch::begin(&config.name, options.clone(), Vec::new(), now, fx);
                *search = Some(Box::new(begun));
                None
            }
            Self::Discovery(_, Some(_)) | Self::Srv(_, Some(_)) | Self::Unusable => None,
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Discovery(_, Some(client)) => client.deadline(),
            Self::Srv(_, Some(search)) => search.deadline(),
            _ => None,
        }
    }

    pub(super) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if let Self::Srv(_, Some(search)) = self {
            search.wake(now, fx);
        }
    }

    pub(super) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: dns::DnsResult,
        fx: &mut Effects<'_>,
    ) -> PeerSearch {
        let Self::Srv(_, slot) = self else { return PeerSearch::Pending };
        let Some(search) = slot else { return PeerSearch::Pending };
        let found = match search.handle_dns(now, call, answer, fx) {
            Ok(None) => return PeerSearch::Pending,
            Ok(Some(listed)) => PeerSearch::Peers(peer_urls(&listed.list)),
            Err(failure) => PeerSearch::Refused(failure),
        };
        *slot = None;
        found
    }

    pub(super) fn poll(
        &mut self,
        now: Instant,
        next_call: impl FnOnce() -> CallId,
    ) -> Option<(CallId, Call)> {
        match self {
            Self::Discovery(_, Some(client)) => client.ask(now, next_call),
            _ => None,
        }
    }

    /// Handles the result of an HTTP call, which may not belong to this source.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, CallError>,
        notes: &mut Vec<Note>,
    ) -> PeerSearch {
        let Self::Discovery(_, slot) = self else { return PeerSearch::Pending };
        let Some(client) = slot else { return PeerSearch::Pending };
        let status = client.answered(now, call, result);
        notes.extend(client.take_notes());
        let found = match status {
            Ok(DiscoveryStatus::Wait | DiscoveryStatus::Register) => return PeerSearch::Pending,
            Ok(DiscoveryStatus::Complete(list) | DiscoveryStatus::Full(list, _)) => {
                PeerSearch::Peers(peer_urls(&list))
            }
            Err(refusal) => PeerSearch::Refused(refusal.with_kind(FailureKind::Discovery)),
        };
        *slot = None;
        found
    }
}

/// The peer URLs of all members on a list.
pub(super) fn peer_urls(list: &InitialCluster) -> Vec<Url> {
    list.iter().flat_map(|(_, urls)| urls).cloned().collect()
}

//! The state machine of a proxy: finds the cluster, polls its members, and publishes routes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::affiliation::{Affiliation, ClusterName, MemberListing, Standing, peer_urls_of};
use super::endpoints::{ProxyEndpoints, is_own_address};
use super::members::{MemberPoller, PollResult};
use super::record::ProxyRecord;
use super::source::{PeerSearch, PeerSource, peer_urls};
use super::{reasons, record};
use crate::base::disk::{AtomicWrite, DiskError, OpOutput, OpResult, Ticket};
use crate::base::dns;
use crate::base::failure::Failure;
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::retry::Retry;
use crate::base::rng::{Rng, RngStream};
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::{Scheme, Url};
use crate::config::{Config, ProxyMode};
use crate::interface::{Effects, Exit, Output, Routes};
use crate::node::boot::{optional_file, read_file, refusals};
use crate::peer::candidacy::Candidacy;
use crate::raft::quorum::majority;
use crate::state::cluster::json;
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::PROXY;

/// The minimum delay between two searches of the [`PeerSource`], while no known member responds.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);
/// The timeout of the call that asks a member whether it is healthy.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of log events between two successful polls. The events quote errors of other
/// servers, which may differ each time.
const MAX_NOTES: usize = 32;

/// A running proxy. Its client port is bound, and its data directory is locked.
#[derive(Debug)]
pub(crate) struct Proxy {
    config: Arc<Config>,
    seed: [u8; 32],
    rng: Rng,
    proxy_file: ProxyFile,
    /// What the file should hold.
    record: ProxyRecord,
    /// What it holds; `None` while there is no file.
    saved: Option<ProxyRecord>,
    /// Whether the last write has failed.
    is_unsaved: bool,
    source: PeerSource,
    /// The result of the last search of the source.
    found: Vec<Url>,
    poller: Option<MemberPoller>,
    /// The result of the last successful poll.
    members: Vec<Member>,
    /// The peer URLs of members at which another cluster has last responded. Those members get no requests.
    usurped: BTreeSet<Url>,
    /// The calls that ask whether those members are back. A poll ends at the first healthy member.
    return_checks: BTreeMap<CallId, Url>,
    /// The call that asks the last polled member whether it is healthy, and that member's client URLs.
    health_check: Option<(CallId, Vec<Url>)>,
    endpoints: ProxyEndpoints,
    /// The routes that were published last.
    routes: Routes,
    /// Why there may be no endpoint, for error responses and the log.
    why: String,
    /// The keys of the events logged since the last successful poll.
    logged: BTreeSet<String>,
    /// The pause between two searches of the source. A failed poll starts the next one.
    search_retry: Retry,
    /// How the process exits, once it does.
    pub(crate) exit: Option<Exit>,
}

/// The operation on the proxy file in the data directory.
#[derive(Debug)]
enum ProxyFile {
    /// The file is being read. These peer URLs are already known.
    Reading(Ticket, Vec<Url>),
    Writing(AtomicWrite, ProxyRecord),
    Idle,
}

impl Proxy {
    /// Starts a proxy. `members` is the list of a discovered cluster that was full, or empty.
    pub(crate) fn new(
        config: Arc<Config>,
        seed: [u8; 32],
        members: &InitialCluster,
        fx: &mut Effects<'_>,
    ) -> Self {
        let mut proxying = config.proxying;
        if proxying.mode == ProxyMode::Off {
            proxying.mode = ProxyMode::On;
        }
        let why = reasons::SEARCHING.into();
        let routes = Routes { proxying, available: Vec::new(), down: Vec::new(), why };
        fx.out.push(Output::Route(Arc::new(routes.clone())));
        let mut proxy = Self {
            rng: Rng::new(seed, RngStream::Proxy),
            proxy_file: ProxyFile::Idle,
            record: ProxyRecord::default(),
            saved: None,
            is_unsaved: false,
            source: PeerSource::Unusable,
            found: Vec::new(),
            poller: None,
            members: Vec::new(),
            usurped: BTreeSet::new(),
            return_checks: BTreeMap::new(),
            health_check: None,
            endpoints: ProxyEndpoints::default(),
            why: routes.why.clone(),
            routes,
            logged: BTreeSet::new(),
            search_retry: Retry::fixed(SEARCH_INTERVAL),
            exit: None,
            config,
            seed,
        };
        if proxy.config.is_fixed_proxy() {
            let found = proxy.config.endpoints.clone();
            proxy.endpoints.set(found.clone(), &mut proxy.rng);
            proxy.why.clear();
            proxy.publish(fx);
            fx.log(Note::ProxyEndpoints { found });
        } else {
            proxy.proxy_file =
                ProxyFile::Reading(read_file(PROXY.into(), fx.ops), peer_urls(members));
        }
        proxy
    }

    /// Does the work that is due at `now`.
    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        self.source.wake(now, fx);
        let searching = self.endpoints.all_down();
        if let (Some(poller), Some(url)) = (&mut self.poller, self.endpoints.in_use())
            && let Some(member) = self.members.iter().find(|it| client_urls_of(it).contains(url))
        {
            poller.begin_with(&member.peer_urls);
        }
        let polls =
            self.poller.as_mut().map(|poller| poller.poll(now, searching, || fx.next_call()));
        let search = self.source.poll(now, || fx.next_call());
        let calls = polls.into_iter().flatten().chain(search);
        fx.out.extend(calls.map(|(call, request)| Output::Http { call, request }));
        if self.endpoints.clear_expired(now) {
            self.publish(fx);
        }
    }

    /// When [`Proxy::wake`] is due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let poller = self.poller.as_ref().and_then(MemberPoller::deadline);
        let deadlines = [poller, self.source.deadline(), self.endpoints.deadline()];
        deadlines.into_iter().flatten().min()
    }

    /// Handles the result of a disk operation.
    pub(crate) fn handle_disk(&mut self, now: Instant, done: OpResult, fx: &mut Effects<'_>) {
        let result = match core::mem::replace(&mut self.proxy_file, ProxyFile::Idle) {
            ProxyFile::Reading(ticket, seeds) if ticket == done.ticket => {
                self.handle_file_read(now, done.result, seeds, fx)
            }
            ProxyFile::Writing(mut file, content) if file.owns(done.ticket) => match done.result {
                Ok(_) if file.done(done.ticket, fx.ops) => {
                    (self.saved, self.is_unsaved) = (Some(content), false);
                    self.save(fx);
                    Ok(())
                }
                Ok(_) => {
                    self.proxy_file = ProxyFile::Writing(file, content);
                    Ok(())
                }
                // The file marks the directory already, and its content is only a hint. The next
                // successful poll writes it again.
                Err(error) if self.saved.is_some() => {
                    if !core::mem::replace(&mut self.is_unsaved, true) {
                        let (path, cause) = (self.config.real_path(PROXY), error.message);
                        fx.log(Note::ProxyListUnsaved { path, cause });
                    }
                    Ok(())
                }
                Err(error) => Err(refusals::disk(&self.config.data_dir, &error).into()),
            },
            record => {
                self.proxy_file = record;
                Ok(())
            }
        };
        if let Err(failure) = result {
            self.exit = Some(Exit::failed(failure, self.config.layout()));
        }
    }

    fn handle_file_read(
        &mut self,
        now: Instant,
        result: Result<OpOutput, DiskError>,
        seeds: Vec<Url>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        if let Some(file) = optional_file(&self.config, result)? {
            self.record = record::decode(&file)?;
            self.saved = Some(self.record.clone());
            // The saved peers are enough to run, so errors in the bootstrap flags are ignored.
            self.source = PeerSource::from_config(&self.config).unwrap_or(PeerSource::Unusable);
            fx.log(Note::ProxyAgain { data_dir: self.config.data_dir.clone() });
            self.start_polling(now, self.record.peers.clone());
            return Ok(());
        }
        self.source = PeerSource::from_config(&self.config)?;
        if seeds.is_empty() {
            self.search(now, fx);
        } else {
            self.add_peers(now, seeds, fx);
        }
        Ok(())
    }

    /// Adds peer URLs from the flags, a discovery service or DNS.
    fn add_peers(&mut self, now: Instant, peers: Vec<Url>, fx: &mut Effects<'_>) {
        match &mut self.poller {
            Some(poller) => poller.add(peers.clone(), now),
            None => self.start_polling(now, peers.clone()),
        }
        self.found.clone_from(&peers);
        self.note_once(format!("{peers:?}"), Note::ProxyPeers { peers }, fx);
        if let (Some(poller), None) = (&self.poller, &self.record.affiliation) {
            self.record.set_peers(poller.peers());
            self.save(fx);
        }
    }

    fn start_polling(&mut self, now: Instant, peers: Vec<Url>) {
        let interval = self.config.proxying.refresh_interval;
        self.poller = Some(MemberPoller::new(peers, interval, now));
    }

    /// Writes the record, if it has changed. Changes that come during a write are written after it.
    fn save(&mut self, fx: &mut Effects<'_>) {
        if matches!(self.proxy_file, ProxyFile::Idle) && self.saved.as_ref() != Some(&self.record) {
            let write = record::write(&self.record, fx.ops);
            self.proxy_file = ProxyFile::Writing(write, self.record.clone());
        }
    }

    /// Handles the result of an HTTP call.
    pub(crate) fn handle_http(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) {
        if let Some((_, urls)) = self.health_check.take_if(|(id, _)| *id == call) {
            if result.is_ok_and(|response| !self.can_serve(&Candidacy::read(&response))) {
                self.endpoints.avoid(&urls);
                self.publish(fx);
            }
            return;
        }
        if let Some(peer) = self.return_checks.remove(&call) {
            let cluster = result.as_ref().ok().and_then(ClusterName::of);
            let own = self.record.affiliation.as_ref().zip(cluster);
            if own.is_some_and(|(own, cluster)| own.change_to(&cluster).is_none()) {
                self.usurped.remove(&peer);
                self.endpoints.set(self.client_urls(&self.members), &mut self.rng);
                self.publish(fx);
            }
            return;
        }
        if let Some(peer) = self.poller.as_ref().and_then(|poller| poller.target(call)).cloned() {
            let cluster = result.as_ref().ok().and_then(ClusterName::of);
            let refusal = (cluster.as_ref().zip(result.as_ref().ok()))
                .and_then(|(cluster, response)| self.refusal(&peer, cluster, response));
            if let Some(cause) = &refusal {
                self.avoid_member_at(&peer, cause, fx);
            } else if cluster.is_some() {
                self.usurped.remove(&peer);
            }
            let Some(poller) = &mut self.poller else { return };
            let polled = poller.handle_response(
                now,
                call,
                refusal.map_or(result, |cause| Err(cause.into())),
            );
            if let PollResult::Members(list) = &polled {
                let members = poller.peers().to_vec();
                self.record_cluster(cluster, list, &members, fx);
            }
            return self.handle_members(now, &peer, polled, fx);
        }
        let mut notes = Vec::new();
        let search = self.source.handle_response(now, call, result, &mut notes);
        for note in notes {
            let why = reasons::search_status(&note);
            if self.poller.is_none()
                && let Some(why) = &why
            {
                self.why.clone_from(why);
            }
            self.note_once(why.unwrap_or_else(|| format!("{note:?}")), note, fx);
        }
        self.publish(fx);
        self.handle_peer_search(now, search, fx);
    }

    /// Whether a member that reports this is healthy, and reaches a quorum.
    fn can_serve(&self, report: &Candidacy) -> bool {
        let voters = || self.members.iter().filter(|member| !member.learner);
        let reached = voters().filter(|voter| !report.unreached.contains(&voter.id)).count();
        plant!(StayWithUnhealthyMember, return true);
        report.is_fit && reached >= majority(voters().count())
    }

    /// Why the proxy ignores the member list of `cluster` at `peer`, if it does.
    fn refusal(
        &self,
        peer: &Url,
        cluster: &ClusterName,
        response: &CallResponse,
    ) -> Option<String> {
        let ProxyRecord { peers, affiliation } = &self.record;
        let listing = MemberListing {
            url: peer,
            is_found: self.found.contains(peer),
            cluster,
            peers: &peer_urls_of(&json::decode_members(&response.body).unwrap_or_default()),
        };
        match affiliation.as_ref()?.judge(&listing, peers, &self.source) {
            Standing::Own => None,
            // The address may have been retired since the last poll, so the other members count first.
            Standing::Successor(cause) => {
                (!self.poller.as_ref()?.have_others_failed(peer)).then_some(cause)
            }
            Standing::Stranger(cause) => Some(format!(
                "{cause}; start the members of this proxy's cluster, and remove this address from \
                 the flags or the SRV records. To serve the other cluster, as after a restore of fewer \
                 members, stop the proxy and delete {}",
                self.config.real_path(PROXY)
            )),
        }
    }

    /// Stops forwarding to a member that is still listed, because another cluster has its address.
    fn avoid_member_at(&mut self, peer: &Url, cause: &str, fx: &mut Effects<'_>) {
        if self.record.peers.contains(peer) && self.usurped.insert(peer.clone()) {
            let (url, cause) = (peer.clone(), cause.into());
            fx.log(Note::ProxyMemberUsurped { url, cause });
            self.endpoints.set(self.client_urls(&self.members), &mut self.rng);
            self.publish(fx);
        }
    }

    /// Saves the cluster whose `list`, with the peer URLs `members`, the proxy has accepted.
    fn record_cluster(
        &mut self,
        cluster: Option<ClusterName>,
        list: &[Member],
        members: &[Url],
        fx: &mut Effects<'_>,
    ) {
        let ProxyRecord { peers, affiliation } = &mut self.record;
        self.usurped.retain(|url| members.contains(url));
        if let Some(cluster) = cluster {
            if let Some((former, next)) = affiliation.as_ref().and_then(|it| it.change_to(&cluster))
            {
                fx.log(Note::ProxyClusterChanged { former, next });
                self.usurped.clear();
            }
            let urls = [&peers[..], &core::mem::take(&mut self.found)];
            *affiliation =
                Some(Affiliation::after(affiliation.take(), cluster, list, urls, &self.source));
        }
        self.record.set_peers(members);
        self.save(fx);
    }

    /// Handles the result of a DNS lookup.
    pub(crate) fn handle_dns(
        &mut self,
        now: Instant,
        call: CallId,
        answer: dns::DnsResult,
        fx: &mut Effects<'_>,
    ) {
        let search = self.source.handle_dns(now, call, answer, fx);
        self.handle_peer_search(now, search, fx);
    }

    fn handle_peer_search(&mut self, now: Instant, search: PeerSearch, fx: &mut Effects<'_>) {
        match search {
            PeerSearch::Pending => {}
            PeerSearch::Peers(peers) => self.add_peers(now, peers, fx),
            // A proxy that already knows members keeps polling them.
            PeerSearch::Refused(_) if self.poller.is_some() => {}
            PeerSearch::Refused(failure) => {
                self.exit = Some(Exit::failed(failure, self.config.layout()));
            }
        }
    }

    fn handle_members(
        &mut self,
        now: Instant,
        peer: &Url,
        polled: PollResult,
        fx: &mut Effects<'_>,
    ) {
        match polled {
            PollResult::Pending => {}
            PollResult::Members(members) => {
                // New endpoints follow in random order, which spreads the proxies over the members.
                if let Some(responder) = members.iter().find(|it| it.peer_urls.contains(peer)) {
                    let urls = client_urls_of(responder);
                    self.endpoints.prefer(&urls);
                    // A member without a leader or with a hung disk still serves its list.
                    if members.len() > 1 {
                        let check =
                            Call::get(format!("{peer}/version"), TlsRole::Peer, HEALTH_TIMEOUT);
                        self.health_check = Some((fx.http(check), urls));
                    }
                }
                for url in &self.usurped {
                    if !self.return_checks.values().any(|asked| asked == url) {
                        let check =
                            Call::get(format!("{url}/members"), TlsRole::Peer, HEALTH_TIMEOUT);
                        self.return_checks.insert(fx.http(check), url.clone());
                    }
                }
                let found = self.client_urls(&members);
                if self.endpoints.set(found.clone(), &mut self.rng) {
                    fx.log(Note::ProxyEndpoints { found });
                }
                self.why = reasons::unusable_members(&members, &self.config.listen_client_urls);
                self.members = members;
                self.publish(fx);
                if self.endpoints.is_empty() {
                    self.handle_no_endpoint(now, fx);
                } else {
                    self.logged.clear();
                }
            }
            PollResult::AllFailed(causes) => {
                let cause = reasons::describe_failures(&causes);
                self.why = format!("no cluster information from {cause}");
                self.note_once(self.why.clone(), Note::ProxySilence { cause }, fx);
                self.publish(fx);
                if !self.search_retry.is_pausing(now) && self.endpoints.all_down() {
                    self.search_retry.schedule(now);
                    self.search(now, fx);
                }
            }
        }
    }

    fn search(&mut self, now: Instant, fx: &mut Effects<'_>) {
        let rng = Rng::new(self.seed, RngStream::Boot);
        if let Some(peers) = self.source.start_search(&self.config, now, rng, fx) {
            self.add_peers(now, peers, fx);
        }
    }

    /// Logs why no endpoint is usable, if the member list explains it, and polls again soon.
    fn handle_no_endpoint(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if !self.why.is_empty() {
            self.note_once(self.why.clone(), Note::ProxyMisled { cause: self.why.clone() }, fx);
        }
        if let Some(poller) = &mut self.poller {
            poller.poll_soon(now);
        }
    }

    /// Logs `note`, unless one with the same `key` was logged since the last successful poll.
    fn note_once(&mut self, key: String, note: Note, fx: &mut Effects<'_>) {
        if self.logged.len() < MAX_NOTES && self.logged.insert(key) {
            fx.log(note);
        }
    }

    fn client_urls(&self, members: &[Member]) -> Vec<Url> {
        // A learner refuses most calls of the v3 API.
        let voters = members.iter().filter(|member| !member.learner);
        voters
            .filter(|member| !member.peer_urls.iter().any(|url| self.usurped.contains(url)))
            .flat_map(|member| self.private_urls(client_urls_of(member)))
            .filter(|url| !is_own_address(url, &self.config.listen_client_urls))
            .collect()
    }

    /// Drops the plain ones among a member's client URLs, if both sides have TLS. The proxy chooses
    /// among the URLs at random, and would send some passwords in clear. A Unix socket is private too.
    fn private_urls(&self, mut urls: Vec<Url>) -> Vec<Url> {
        if self.config.security.peer.has_files()
            && urls.iter().any(|url| url.scheme() == Scheme::Https)
        {
            urls.retain(|url| url.scheme() == Scheme::Https || url.socket_path().is_some());
        }
        urls
    }

    /// Handles a failure to forward a request to `url`.
    pub(crate) fn handle_failure(&mut self, now: Instant, url: &Url, fx: &mut Effects<'_>) {
        plant!(NeverMarkDown, return);
        if self.endpoints.mark_down(url, now, self.config.proxying.failure_wait) {
            self.publish(fx);
            // The next endpoint may have passed to another cluster since the proxy has last used it.
            if let Some(poller) = &mut self.poller {
                poller.poll_soon(now);
            }
        }
        if self.endpoints.all_down() {
            self.handle_no_endpoint(now, fx);
        }
    }

    fn publish(&mut self, fx: &mut Effects<'_>) {
        let (available, down) = self.endpoints.up_and_down();
        let routes =
            Routes { proxying: self.routes.proxying, available, down, why: self.why.clone() };
        if routes != self.routes {
            self.routes = routes;
            fx.out.push(Output::Route(Arc::new(self.routes.clone())));
        }
    }
}

fn client_urls_of(member: &Member) -> Vec<Url> {
    member.client_urls.iter().filter_map(|text| Url::parse(text).ok()).collect()
}

#[cfg(test)]
mod tests;

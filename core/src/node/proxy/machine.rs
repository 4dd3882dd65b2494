//! A proxy as a state machine.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::endpoints::{ProxyEndpoints, is_self};
use super::members::{MemberPoller, PollResult};
use super::source::{PeerSearch, PeerSource, peer_urls};
use super::{reasons, record};
use crate::base::disk::{AtomicWrite, DiskError, DiskErrorKind, Op, OpOutput, OpResult, Ticket};
use crate::base::dns;
use crate::base::error::Refusal;
use crate::base::http::CallResponse;
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::note::Note;
use crate::base::rng::{Rng, RngStream};
use crate::base::time::{Duration, Instant};
use crate::base::url::Url;
use crate::config::{Config, ProxyMode};
use crate::interface::{Effects, Exit, Output, Routes};
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::PROXY;

/// The pause between two looks at the flags' list, discovery service or DNS, while no known member
/// answers.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);
/// How many notes the search for members may write before the next success. They quote other
/// programs, whose words may differ each time.
const MAX_NOTES: usize = 32;

/// A process that forwards to a cluster. Its client port is bound, and its directory is locked.
#[derive(Debug)]
pub(crate) struct Proxy {
    config: Arc<Config>,
    seed: [u8; 32],
    rng: Rng,
    record: ProxyFile,
    source: PeerSource,
    poller: Option<MemberPoller>,
    endpoints: ProxyEndpoints,
    /// The routes that were published last.
    routes: Routes,
    /// Why there may be no endpoint, for clients and the log.
    why: String,
    /// What the search for members has noted since the last success.
    logged: BTreeSet<String>,
    /// When the source may be asked again.
    search_at: Instant,
    /// How the process exits, once it does.
    pub(crate) exit: Option<Exit>,
}

/// What the data directory says about the proxy.
#[derive(Debug)]
enum ProxyFile {
    /// It is being read. These peer URLs are known already.
    Reading(Ticket, Vec<Url>),
    /// It has no record, because no member is known yet.
    Absent,
    /// This content is being written.
    Writing(AtomicWrite, Vec<Url>),
    /// It has this content.
    Written(Vec<Url>),
}

impl Proxy {
    /// Starts a proxy. `members` is the list of a cluster that had no place for this process, or
    /// empty.
    pub(crate) fn new(
        config: Arc<Config>,
        seed: [u8; 32],
        members: &InitialCluster,
        fx: &mut Effects<'_>,
    ) -> Self {
        let ticket = fx.ops.ticket();
        fx.ops.push(Op::Read { path: PROXY.into(), ticket });
        let mut proxying = config.proxying;
        if proxying.mode == ProxyMode::Off {
            proxying.mode = ProxyMode::On;
        }
        let (available, down) = (Vec::new(), Vec::new());
        let routes = Routes { proxying, available, down, why: reasons::SEARCHING.into() };
        fx.out.push(Output::Route(Arc::new(routes.clone())));
        Self {
            rng: Rng::new(seed, RngStream::Proxy),
            record: ProxyFile::Reading(ticket, peer_urls(members)),
            source: PeerSource::Unusable,
            poller: None,
            endpoints: ProxyEndpoints::default(),
            why: routes.why.clone(),
            routes,
            logged: BTreeSet::new(),
            search_at: Instant::default(),
            exit: None,
            config,
            seed,
        }
    }

    /// Time has passed.
    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        self.source.wake(now, fx);
        let searching = self.endpoints.all_down();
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

    /// A disk operation has ended.
    pub(crate) fn handle_disk(&mut self, now: Instant, done: OpResult, fx: &mut Effects<'_>) {
        let result = match core::mem::replace(&mut self.record, ProxyFile::Absent) {
            ProxyFile::Reading(ticket, seeds) if ticket == done.ticket => {
                self.handle_record(now, done.result, seeds, fx)
            }
            ProxyFile::Writing(mut file, content) => match done.result {
                Ok(_) if file.done(done.ticket, fx.ops) => {
                    self.record = ProxyFile::Written(content);
                    self.save_peers(fx);
                    Ok(())
                }
                Ok(_) => {
                    self.record = ProxyFile::Writing(file, content);
                    Ok(())
                }
                Err(error) => Err(self.disk_refusal(&error)),
            },
            record => {
                self.record = record;
                Ok(())
            }
        };
        if let Err(refusal) = result {
            self.exit = Some(Exit::Refused(refusal));
        }
    }

    fn handle_record(
        &mut self,
        now: Instant,
        result: Result<OpOutput, DiskError>,
        seeds: Vec<Url>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        match result {
            Ok(OpOutput::Bytes(file)) => {
                let known = record::decode(&file)?;
                self.record = ProxyFile::Written(known.clone());
                // The record in the directory is enough. The flags can only help, so errors in them
                // do not matter.
                self.source = PeerSource::from_config(&self.config).unwrap_or(PeerSource::Unusable);
                fx.note(Note::ProxyAgain { data_dir: self.config.data_dir.clone() });
                self.start_polling(now, known);
                Ok(())
            }
            Err(error) if error.kind != DiskErrorKind::NotFound => Err(self.disk_refusal(&error)),
            _ => {
                self.source = PeerSource::from_config(&self.config)?;
                let rng = Rng::new(self.seed, RngStream::Boot);
                let known = if seeds.is_empty() {
                    self.source.start_search(&self.config, now, rng, fx)
                } else {
                    Some(seeds)
                };
                if let Some(known) = known {
                    self.add_peers(now, known, fx);
                }
                Ok(())
            }
        }
    }

    /// Takes peer URLs that did not come from a member.
    fn add_peers(&mut self, now: Instant, peers: Vec<Url>, fx: &mut Effects<'_>) {
        match &mut self.poller {
            Some(poller) => poller.add(peers.clone(), now),
            None => self.start_polling(now, peers.clone()),
        }
        self.note_once(format!("{peers:?}"), Note::ProxyPeers { peers }, fx);
        self.save_peers(fx);
    }

    fn start_polling(&mut self, now: Instant, peers: Vec<Url>) {
        let interval = self.config.proxying.refresh_interval;
        self.poller = Some(MemberPoller::new(peers, interval, now));
    }

    /// Writes the members that it asks to the data directory, if they have changed.
    fn save_peers(&mut self, fx: &mut Effects<'_>) {
        let Some(poller) = &self.poller else { return };
        let peers = poller.peers();
        let same = match &self.record {
            ProxyFile::Written(content) => sorted(content) == sorted(peers),
            ProxyFile::Absent => false,
            // Changes that come during a write are written after it.
            ProxyFile::Reading(..) | ProxyFile::Writing(..) => true,
        };
        if !same {
            self.record = ProxyFile::Writing(record::write(peers, fx.ops), peers.to_vec());
        }
    }

    /// A call has ended.
    pub(crate) fn handle_http(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) {
        if let Some(poller) = self.poller.as_mut().filter(|poller| poller.owns(call)) {
            let polled = poller.handle_response(now, call, result);
            return self.handle_members(now, polled, fx);
        }
        let mut notes = Vec::new();
        let search = self.source.handle_response(now, call, result, |note| notes.push(note));
        for note in notes {
            let why = reasons::search_status(&note);
            if let Some(why) = why.clone().filter(|_| self.poller.is_none()) {
                self.why = why;
            }
            self.note_once(why.unwrap_or_else(|| format!("{note:?}")), note, fx);
        }
        self.publish(fx);
        self.handle_peer_search(now, search, fx);
    }

    /// A look-up has ended.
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
            // A proxy that has served before goes on asking the members that it knows.
            PeerSearch::Refused(_) if self.poller.is_some() => {}
            PeerSearch::Refused(refusal) => self.exit = Some(Exit::Refused(refusal)),
        }
    }

    fn handle_members(&mut self, now: Instant, polled: PollResult, fx: &mut Effects<'_>) {
        match polled {
            PollResult::Pending => {}
            PollResult::Members(members) => {
                let found = self.client_urls(&members);
                if self.endpoints.set(found.clone(), &mut self.rng) {
                    fx.note(Note::ProxyEndpoints { found });
                }
                self.why = reasons::unusable_members(&members, &self.config.listen_client_urls);
                self.publish(fx);
                if self.endpoints.is_empty() {
                    self.log_cause(fx);
                    if let Some(poller) = &mut self.poller {
                        poller.poll_soon(now);
                    }
                } else {
                    self.logged.clear();
                }
                self.save_peers(fx);
            }
            PollResult::AllFailed(causes) => {
                let cause = reasons::describe_failures(&causes);
                self.why = format!("no cluster information from {cause}");
                self.note_once(self.why.clone(), Note::ProxySilence { cause }, fx);
                self.publish(fx);
                self.search_again(now, fx);
            }
        }
    }

    /// Looks for other members through the flags, if no known member answers.
    fn search_again(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if now < self.search_at || !self.endpoints.all_down() {
            return;
        }
        self.search_at = now + SEARCH_INTERVAL;
        let rng = Rng::new(self.seed, RngStream::Boot);
        if let Some(peers) = self.source.start_search(&self.config, now, rng, fx) {
            self.add_peers(now, peers, fx);
        }
    }

    /// Logs why requests cannot be forwarded, if the members' answers explain it.
    fn log_cause(&mut self, fx: &mut Effects<'_>) {
        if !self.why.is_empty() {
            self.note_once(self.why.clone(), Note::ProxyMisled { cause: self.why.clone() }, fx);
        }
    }

    /// Writes a note, unless one with the same `key` was written since the last success.
    fn note_once(&mut self, key: String, note: Note, fx: &mut Effects<'_>) {
        if self.logged.len() < MAX_NOTES && self.logged.insert(key) {
            fx.note(note);
        }
    }

    fn client_urls(&self, members: &[Member]) -> Vec<Url> {
        let texts = members.iter().flat_map(|member| &member.client_urls);
        texts
            .filter_map(|text| Url::parse(text).ok())
            .filter(|url| !is_self(url, &self.config.listen_client_urls))
            .collect()
    }

    /// A request could not be forwarded to a member.
    pub(crate) fn handle_failure(&mut self, now: Instant, url: &Url, fx: &mut Effects<'_>) {
        if self.endpoints.mark_down(url, now, self.config.proxying.failure_wait) {
            self.publish(fx);
        }
        if self.endpoints.all_down() {
            self.log_cause(fx);
            if let Some(poller) = &mut self.poller {
                poller.poll_soon(now);
            }
        }
    }

    fn publish(&mut self, fx: &mut Effects<'_>) {
        let (available, down) = self.endpoints.split();
        let (proxying, why) = (self.routes.proxying, self.why.clone());
        let routes = Routes { proxying, available, down, why };
        if routes != self.routes {
            self.routes = routes;
            fx.out.push(Output::Route(Arc::new(self.routes.clone())));
        }
    }

    fn disk_refusal(&self, error: &DiskError) -> Refusal {
        crate::node::boot::refusals::disk(&self.config.data_dir, error)
    }
}

fn sorted(urls: &[Url]) -> Vec<&Url> {
    let mut urls: Vec<&Url> = urls.iter().collect();
    urls.sort_unstable();
    urls
}

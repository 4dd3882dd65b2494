//! `quorate restore -seed`: restores where members with `-auto-join` would form an empty cluster.
//!
//! It runs before every start of every member. Only the first founder restores, as a cluster of
//! one, which the others then join. It needs the same evidence as forming: all other founders say
//! that they are empty, and no member that was added later dials any founder. The founders cannot
//! form without the first one meanwhile, so no second cluster can arise.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::refusals;
use crate::base::decision::Decision;
use crate::base::disk::{DirEntry, DiskError};
use crate::base::error::Refusal;
use crate::base::http::head::RawHead;
use crate::base::http::{Call, CallResponse};
use crate::base::id::{ClusterId, MemberId};
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::url::{Scheme, Url};
use crate::config::security::CertSource;
use crate::config::{Config, MemberSource, grammar};
use crate::node::boot::decision::decide;
use crate::node::boot::decision::facts::{Facts, Founding, Peer, PeerState};
use crate::peer::headers::{CLUSTER_ID, NO_RECEIVER, PEER_URLS, RAFT_TO, STREAM_PREFIX};
use crate::peer::members::CONFIRM_QUERY;
use crate::peer::members::report::{ConfirmedBy, EmptyPeer, MembersReport};
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::{DiskState, ROOT, classify_dir, find_file};
use crate::storage::wal::location::LOCATION_FILE;

const TIMEOUT: Duration = Duration::from_secs(3);

/// The consequence of a dial, and the remedies. A forced member dials the founders only with
/// `-auto-join`, so they are told where it is.
const HAS_DATA: &str = ". It may have newer data than the backup, or belong to a copy. First stop \
    this command and all initial members. To keep that data, start that member with \
    -force-new-cluster, and the others with 'quorate join', without -seed. To discard it, stop \
    that member, and start over";

/// The same for a caller that does not list this member, and whose cluster has another ID.
const HAS_NO_FOUNDER: &str = ", because its list names this member, but its cluster has none of \
    the initial members. If that cluster is a copy, stop that member or correct its list, and \
    start over. If it has the data that you want to keep, use 'quorate join', without -seed";

/// A member with data that has dialled this member.
#[derive(Clone, Debug)]
pub struct SeedCaller {
    id: MemberId,
    peer_urls: Vec<Url>,
    cluster: Option<ClusterId>,
    /// Whether it dials only because its cluster has no founder left.
    seeks_founders: bool,
}

impl SeedCaller {
    /// Reads the head of an HTTP request. Empty processes call too, but only a member of a formed
    /// cluster opens a Raft stream.
    pub fn parse(head: &[u8]) -> Option<Self> {
        let head = RawHead::parse(head).ok()?;
        let (_kind, id) =
            str::from_utf8(head.target).ok()?.strip_prefix(STREAM_PREFIX)?.split_once('/')?;
        let header = |wanted: &str| {
            let (_, value) =
                head.fields.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
            str::from_utf8(value).ok()
        };
        Some(Self {
            id: MemberId::parse_hex(id)?,
            peer_urls: header(PEER_URLS)
                .and_then(|it| Url::parse_list(it).ok())
                .unwrap_or_default(),
            cluster: header(CLUSTER_ID).and_then(ClusterId::parse_hex),
            seeks_founders: header(RAFT_TO).and_then(MemberId::parse_hex) == Some(NO_RECEIVER),
        })
    }
}

/// A member with an empty data directory, which may have to restore its cluster.
#[derive(Debug)]
pub struct Seed {
    name: String,
    list: InitialCluster,
    /// The ID of the cluster that the founders form.
    cluster: ClusterId,
    listen_urls: Vec<Url>,
    /// It is never forgotten: a caller that falls silent still has its data.
    caller: Option<SeedCaller>,
}

/// What that member does next.
#[derive(Debug, PartialEq, Eq)]
pub enum SeedStep {
    /// It restores, with this value of `-initial-cluster`.
    Restore(String),
    /// It starts empty, for this reason.
    Skip(String),
    /// It asks again later, for this reason.
    Wait(String),
}

impl Seed {
    /// How long the first founder listens for dials before it restores. If its machine has lost power,
    /// the members dial again only after their default read timeout of five seconds.
    pub const LISTEN_TIME: Duration = Duration::from_secs(7);

    /// Whether the data directory, whose paths `list` lists, keeps its member from forming a cluster.
    ///
    /// Not every file does. A start ignores those of other programs, and those of an earlier start
    /// that only waited. If they skipped the restore, the founders would form an empty cluster.
    pub fn has_data(mut list: impl FnMut(&str) -> Result<Vec<DirEntry>, DiskError>) -> bool {
        let has_separate_log = list(ROOT).is_ok_and(|it| find_file(&it, LOCATION_FILE).is_some());
        has_separate_log
            || matches!(
                classify_dir(list),
                Ok(DiskState::Member | DiskState::Proxy | DiskState::Etcd(_))
            )
    }

    /// Reads the founders. `listen_urls` is the value of `-listen-peer-urls`. By default, this member
    /// listens at its URLs in the list.
    ///
    /// # Errors
    /// A list is invalid, or the first founder lacks the certificate with which it must listen.
    pub fn new(config: &Config, listen_urls: Option<&str>) -> Result<Self, Refusal> {
        let bootstrap = config.bootstrap()?;
        let MemberSource::New(list) = bootstrap.members else {
            return Err(refusals::no_initial_cluster());
        };
        let list = InitialCluster::parse(&list)?;
        let listen_urls = match listen_urls.filter(|urls| !urls.is_empty()) {
            Some(urls) => grammar::urls(urls).map_err(|cause| {
                Refusal::new(format!("-listen-peer-urls: {cause}"))
                    .hint("give it the value that the member has")
            })?,
            None => own_urls(&list, &config.name).unwrap_or_default().to_vec(),
        };
        let needs_certificate = own_urls(&list, &config.name).is_some()
            && listen_urls.iter().any(|url| url.scheme() == Scheme::Https);
        if needs_certificate && !matches!(config.security.peer.own, CertSource::Files { .. }) {
            return Err(Refusal::new("-seed listens for peers with TLS, but has no certificate")
                .hint("set -peer-cert-file, -peer-key-file and -peer-trusted-ca-file, as for the member"));
        }
        let cluster = list.cluster_id(&bootstrap.token);
        Ok(Self { name: config.name.clone(), list, cluster, listen_urls, caller: None })
    }

    /// Asks the other founders through `call`, and decides. `listen` listens at some URLs for
    /// [`Self::LISTEN_TIME`], and returns the first caller, or why it cannot listen.
    pub fn step(
        &mut self,
        mut call: impl FnMut(&Call) -> Result<CallResponse, String>,
        listen: impl FnOnce(&[Url]) -> Result<Option<SeedCaller>, String>,
    ) -> SeedStep {
        let founders = self.ask_founders(&mut call);
        if !matches!(founders, SeedStep::Restore(_)) {
            return founders;
        }
        if self.caller.is_none() {
            match listen(&self.listen_urls) {
                Ok(caller) => self.caller = caller,
                Err(cause) => {
                    return SeedStep::Wait(format!(
                        "{cause}; set -listen-peer-urls as for the member"
                    ));
                }
            }
        }
        match &self.caller {
            // The others have listened meanwhile too.
            None => self.ask_founders(&mut call),
            // No founder forms beside a member with its cluster ID.
            Some(caller) if caller.seeks_founders && caller.cluster == Some(self.cluster) => {
                SeedStep::Skip(format!(
                    "the cluster of member {} waits for its initial members",
                    caller.id
                ))
            }
            Some(SeedCaller { id, seeks_founders: true, .. }) => {
                SeedStep::Wait(format!("member {id} dials this member{HAS_NO_FOUNDER}"))
            }
            Some(caller) if self.will_be_admitted(caller, &mut call) => {
                SeedStep::Skip(format!("the cluster of member {} has a quorum", caller.id))
            }
            Some(caller) => {
                SeedStep::Wait(format!("member {} has dialled this member{HAS_DATA}", caller.id))
            }
        }
    }

    /// Whether an empty start will join the caller's cluster, and not form a new one. Only a sole
    /// founder waits for any caller, and such a caller dials it only as long as it lists it.
    fn will_be_admitted(
        &self,
        caller: &SeedCaller,
        call: &mut impl FnMut(&Call) -> Result<CallResponse, String>,
    ) -> bool {
        let own = own_urls(&self.list, &self.name).unwrap_or_default();
        let mut has_quorum_and_lists_us = |url: &Url| {
            let request =
                Call::get(format!("{url}/members?{CONFIRM_QUERY}"), TlsRole::Peer, TIMEOUT);
            let MembersReport::Running(info) = MembersReport::of(&call(&request)) else {
                return false;
            };
            info.confirmed_by == ConfirmedBy::Quorum && info.member_at(own).is_some()
        };
        self.list.iter().count() == 1 && caller.peer_urls.iter().any(&mut has_quorum_and_lists_us)
    }

    fn ask_founders(
        &self,
        call: &mut impl FnMut(&Call) -> Result<CallResponse, String>,
    ) -> SeedStep {
        let Some(own_urls) = own_urls(&self.list, &self.name) else {
            return SeedStep::Skip(
                "only the first initial member restores, and the others join".into(),
            );
        };
        // This command may lack the token, so it cannot derive the IDs. It numbers the founders instead.
        // It listens for longer than any of them, before it asks again.
        let (others, peers, callers) = Default::default();
        let mut founding = Founding { others, peers, callers, has_listened: true };
        let mut missing = Vec::new();
        for (id, (name, urls)) in (1..).map(MemberId).zip(self.list.iter().skip(1)) {
            founding.others.push(id);
            for url in urls {
                let request = Call::get(format!("{url}/members"), TlsRole::Peer, TIMEOUT);
                match MembersReport::of(&call(&request)) {
                    MembersReport::Running(info) => {
                        return SeedStep::Skip(format!(
                            "{name} has data of cluster {}",
                            info.cluster
                        ));
                    }
                    MembersReport::Empty(EmptyPeer { callers, .. }) => {
                        let state =
                            PeerState::Empty { is_listening: false, is_dialled: callers.is_some() };
                        founding.peers.push(Peer { id: Some(id), state });
                        missing.extend(
                            callers.map(|ids| {
                                format!("{name}: member {ids} has dialled it{HAS_DATA}")
                            }),
                        );
                    }
                    report => missing.push(format!("{name}: {}", report.describe())),
                }
            }
        }
        match decide(&Facts::Found(founding)) {
            Decision::Form => {
                SeedStep::Restore(InitialCluster::alone(&self.name, own_urls).expose())
            }
            _ => SeedStep::Wait(missing.join("; ")),
        }
    }
}

/// The peer URLs of the member `name`, if it is the first founder.
fn own_urls<'a>(list: &'a InitialCluster, name: &str) -> Option<&'a [Url]> {
    list.iter().next().filter(|(first, _)| *first == name).map(|(_, urls)| urls)
}

//! `quorate restore -seed`: restores where members with `-auto-join` would form an empty cluster.
//!
//! It runs before every start of every member. Only the first founder restores, as a cluster of
//! one, which the others then join. It needs the same evidence as forming: all other founders say
//! that they are empty, and no member that was added later dials any founder. The founders cannot
//! form without the first one meanwhile, so no second cluster can arise.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use super::refusals;
use crate::base::disk::{DirEntry, DiskError};
use crate::base::error::Refusal;
use crate::base::http::head::RawHead;
use crate::base::http::{Call, CallResponse};
use crate::base::id::MemberId;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::{Config, MemberSource};
use crate::node::boot::members_response::MembersResponse;
use crate::peer::headers::STREAM_PREFIX;
use crate::peer::members::UNLISTED_HEADER;
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::{DiskState, ROOT, classify_dir, find_file};
use crate::storage::wal::location::LOCATION_FILE;

const TIMEOUT: Duration = Duration::from_secs(3);

/// The consequence of a dial, and the remedies.
const HAS_DATA: &str = ", and may have newer data than the backup. To keep that data, start that \
    member with -force-new-cluster, and join it. To discard it, stop that member, and restart the founders";

/// A member with an empty data directory, which may have to restore its cluster.
#[derive(Debug)]
pub struct Seed {
    name: String,
    list: InitialCluster,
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

    /// The peer URLs at which the members of an earlier cluster would dial this member.
    pub fn peer_urls(&self) -> Vec<Url> {
        let own = self.list.iter().filter(|(name, _)| *name == self.name);
        own.flat_map(|(_, urls)| urls.to_vec()).collect()
    }

    /// The member that has sent this head of an HTTP request, if the request shows that it has data.
    /// Empty processes call too, but only a member of a formed cluster opens a Raft stream.
    pub fn caller_with_data(head: &[u8]) -> Option<String> {
        let path = RawHead::parse(head).ok()?.head().path;
        let (_kind, member) = path.strip_prefix(STREAM_PREFIX)?.split_once('/')?;
        MemberId::parse_hex(member).map(|member| member.to_string())
    }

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

    /// Reads the founders.
    ///
    /// # Errors
    /// `-initial-cluster` is invalid.
    pub fn new(config: &Config) -> Result<Self, Refusal> {
        let MemberSource::New(list) = config.bootstrap()?.members else {
            return Err(refusals::no_initial_cluster());
        };
        Ok(Self { name: config.name.clone(), list: InitialCluster::parse(&list)? })
    }

    /// Asks the other founders through `call`, and decides. `listen` returns a
    /// [caller with data](Self::caller_with_data), if one dials within [`Self::LISTEN_TIME`].
    pub fn step(
        &self,
        mut call: impl FnMut(&Call) -> Result<CallResponse, String>,
        listen: impl FnOnce() -> Option<String>,
    ) -> SeedStep {
        let first = self.ask_founders(&mut call);
        if !matches!(first, SeedStep::Restore(_)) {
            return first;
        }
        match listen() {
            // Its start waits for any caller too, and asks it for a place.
            Some(caller) if self.list.iter().count() == 1 => {
                SeedStep::Skip(format!("member {caller} has data, and dials this member"))
            }
            // Several founders would ignore a caller with another cluster ID, and form an empty cluster.
            Some(caller) => SeedStep::Wait(format!("member {caller} dials this member{HAS_DATA}")),
            // The others have listened meanwhile too.
            None => self.ask_founders(&mut call),
        }
    }

    fn ask_founders(
        &self,
        call: &mut impl FnMut(&Call) -> Result<CallResponse, String>,
    ) -> SeedStep {
        let mut founders = self.list.iter();
        let Some((_, own_urls)) = founders.next().filter(|(first, _)| *first == self.name) else {
            return SeedStep::Skip("only the first founder restores, and the others join".into());
        };
        let mut ask = |url: &Url| {
            let response = call(&Call::get(format!("{url}/members"), TlsRole::Peer, TIMEOUT))?;
            let unlisted = response.header(UNLISTED_HEADER).filter(|ids| !ids.is_empty());
            match (MembersResponse::parse(&response)?, unlisted) {
                (MembersResponse::Empty { .. }, Some(ids)) => {
                    Err(format!("member {ids} has dialled it{HAS_DATA}"))
                }
                (state, _) => Ok(state),
            }
        };
        let mut missing = Vec::new();
        for (name, urls) in founders {
            let Some(response) = urls.iter().map(&mut ask).reduce(Result::or) else { continue };
            match response {
                Ok(MembersResponse::Empty { .. }) => {}
                Ok(MembersResponse::Running(info)) => {
                    return SeedStep::Skip(format!("{name} has data of cluster {}", info.cluster));
                }
                Err(cause) => missing.push(format!("{name}: {cause}")),
            }
        }
        match missing.is_empty() {
            true => SeedStep::Restore(InitialCluster::alone(&self.name, own_urls).expose()),
            false => SeedStep::Wait(missing.join("; ")),
        }
    }
}

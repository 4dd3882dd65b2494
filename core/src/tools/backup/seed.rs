//! `quorate restore -seed`: restores where members with `-auto-join` would form an empty cluster.
//!
//! It runs before every start of every member. Only the first founder restores, as a cluster of
//! one, which the others then join. It needs the same evidence as forming: all other founders say
//! that they are empty. They cannot form without it meanwhile, so no second cluster can arise.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::refusals;
use crate::base::disk::{DirEntry, DiskError};
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::config::{Config, MemberSource};
use crate::node::boot::members_response::MembersResponse;
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::{DiskState, ROOT, classify_dir, find_file};
use crate::storage::wal::location::LOCATION_FILE;

const TIMEOUT: Duration = Duration::from_secs(3);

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

    /// Asks the other founders through `call`, and decides.
    pub fn step(&self, mut call: impl FnMut(&Call) -> Result<CallResponse, String>) -> SeedStep {
        let mut founders = self.list.iter();
        let Some((_, own_urls)) = founders.next().filter(|(first, _)| *first == self.name) else {
            return SeedStep::Skip("only the first founder restores, and the others join".into());
        };
        let mut ask = |url: &Url| {
            MembersResponse::parse(&call(&Call::get(
                format!("{url}/members"),
                TlsRole::Peer,
                TIMEOUT,
            ))?)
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

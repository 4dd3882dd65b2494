//! Classifies the contents of a data directory without changing it.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::lost_files::{self, TRACE_DIRS};
use super::takeover::EtcdSource;
use crate::base::disk::{DirEntry, DiskErrorKind, DiskOps, OpOutput, OpResult, Ticket};
use crate::base::failure::Failure;
use crate::config::Config;
use crate::node::boot::{list_dir, optional_file, read_file, refusals};
use crate::storage::disk_state::{self, DiskState, ROOT, WAL};
use crate::storage::etcd_files::{self, FIRST_SEGMENT, IMPORTING, Listings, MEMBER};
use crate::storage::roster;
use crate::storage::wal::location;

/// What a data directory holds.
#[derive(Debug)]
pub(crate) enum ProbeResult {
    /// The boot table decides.
    Dir(DiskState),
    /// Files of etcd, which may become a member before the boot table decides.
    Etcd(EtcdSource),
}

/// Gathers what the boot decision needs: listings first, then at most one file.
#[derive(Debug, Default)]
pub(crate) struct DirProbe {
    pending: BTreeMap<Ticket, Arc<str>>,
    listings: Listings,
    /// The read of the log's location, if the directory has no log that a member has used.
    location: Option<(Ticket, DiskState)>,
}

impl DirProbe {
    pub(crate) fn begin(config: &Config, ops: &mut DiskOps) -> Self {
        let mut probe = Self::default();
        probe.list("", ops);
        probe.list(WAL, ops);
        if config.storage.wal_dir.is_some() {
            probe.list(location::IN_DATA_DIR, ops);
        }
        probe
    }

    fn list(&mut self, path: &str, ops: &mut DiskOps) {
        self.pending.insert(list_dir(path, ops).0, path.into());
    }

    /// Whether the directory has the file that marks it as a proxy's. A log overrides that mark.
    pub(crate) fn has_proxy_file(&self) -> bool {
        etcd_files::has(self.listing(""), disk_state::PROXY)
    }

    fn listing(&self, path: &str) -> &[DirEntry] {
        self.listings.get(path).map_or(&[], Vec::as_slice)
    }

    /// Handles the result of a disk operation. Returns the directory's state once it is known.
    ///
    /// # Errors
    /// The directory cannot be read, the log is not where the flags say, or etcd's data is beside
    /// Quorate's.
    pub(crate) fn handle_disk(
        &mut self,
        config: &Config,
        done: OpResult,
        ops: &mut DiskOps,
    ) -> Result<Option<ProbeResult>, Failure> {
        if let Some((_, state)) = self.location.take_if(|(ticket, _)| *ticket == done.ticket) {
            return self
                .handle_location(config, state, optional_file(config, done.result)?)
                .map(Some);
        }
        let path = self.pending.remove(&done.ticket);
        let entries = match done.result {
            Ok(OpOutput::Entries(entries)) => entries,
            Err(error) if error.kind != DiskErrorKind::Other || !self.is_file(path.as_deref()) => {
                return Err(refusals::disk(&config.data_dir, &error).into());
            }
            _ => Vec::new(),
        };
        let Some(path) = path else { return Ok(None) };
        if path.is_empty() {
            let is_used = etcd_files::has(&entries, ROOT);
            let names = entries.iter().map(|entry| entry.name.as_str());
            let names = names.filter(|name| !is_used || !etcd_files::is_legacy(name));
            for dir in names.flat_map(etcd_files::dirs_below) {
                self.list(&dir, ops);
            }
        }
        self.listings.insert(path, entries);
        if self.pending.is_empty() { self.classify(config, ops) } else { Ok(None) }
    }

    /// Whether `path` leads through a foreign file that has the name of one of etcd's directories.
    fn is_file(&self, path: Option<&str>) -> bool {
        let name = path.and_then(|path| path.split('/').next()).filter(|name| *name != ROOT);
        self.listing("").iter().any(|entry| Some(&*entry.name) == name && !entry.is_dir)
    }

    fn classify(
        &mut self,
        config: &Config,
        ops: &mut DiskOps,
    ) -> Result<Option<ProbeResult>, Failure> {
        if let Some(wal_dir) = &config.storage.wal_dir
            && location::has_wal(self.listing(location::IN_DATA_DIR))
        {
            let both = location::has_wal(self.listing(WAL));
            let refusal = if both { location::duplicate_wal } else { location::wal_in_data_dir };
            return Err(refusal(&config.real_path(WAL), wal_dir).into());
        }
        let (state, etcd) = disk_state::classify_listings(&self.listings);
        let has = |name: &str| etcd.iter().any(|entry| entry == name);
        let state = match state {
            // No member has run on the log of an interrupted takeover.
            DiskState::Member if has(IMPORTING) && !has(MEMBER) => DiskState::Etcd(etcd),
            DiskState::Member | DiskState::Proxy if !etcd.is_empty() => {
                return Err(refusals::etcd_beside_own_data(config, &state, &etcd).into());
            }
            DiskState::Etcd(_) if has(IMPORTING) && has(MEMBER) => {
                return Err(refusals::second_restore(&config.data_dir).into());
            }
            DiskState::Etcd(_) if self.has_two_logs() => {
                return Err(refusals::stale_wal_dir(config).into());
            }
            state => state,
        };
        let has_no_log = matches!(state, DiskState::Empty | DiskState::Etcd(_));
        if has_no_log && etcd_files::has(self.listing(""), ROOT) {
            if !self.listings.contains_key(ROOT) {
                for dir in TRACE_DIRS {
                    self.list(dir, ops);
                }
                return Ok(None);
            }
            self.location = Some((read_file(location::LOCATION_FILE.into(), ops), state));
            return Ok(None);
        }
        self.handle_location(config, state, None).map(Some)
    }

    /// Finishes the probe. `file` records the location of the log, if it is in `-wal-dir`.
    fn handle_location(
        &self,
        config: &Config,
        state: DiskState,
        file: Option<Bytes>,
    ) -> Result<ProbeResult, Failure> {
        let etcd = if let DiskState::Etcd(entries) = &state { entries.as_slice() } else { &[] };
        let is_resuming = etcd.iter().any(|entry| entry == IMPORTING);
        let wal_dir = &config.storage.wal_dir;
        // Peers can restore a lost log. Without its lock, `-wal-dir` is probably not mounted.
        let has = |dir, path| disk_state::find_file(self.listing(dir), path).is_some();
        let is_in_place = match &file {
            None => wal_dir.is_none(),
            Some(file) => location::decode(file).ok() == *wal_dir && has(WAL, disk_state::LOG_LOCK),
        };
        if state == DiskState::Empty && is_in_place && has(ROOT, roster::PATH) {
            return Ok(ProbeResult::Dir(DiskState::Member));
        }
        // A takeover records the location after it has renamed etcd's segments, and before it writes
        // its own.
        let owns_wal = match file {
            None => wal_dir.is_none(),
            Some(file) if is_resuming && location::decode(&file).ok() == *wal_dir => true,
            Some(file) => return Err(self.missing_wal(config, &file)),
        };
        if !is_resuming {
            lost_files::check_unused(config, TRACE_DIRS.map(|dir| self.listing(dir)))
                .map_err(|failure| self.with_restore_hint(config, failure))?;
        }
        let source = EtcdSource::find(config, etcd, &self.listings, owns_wal)?;
        Ok(source.map_or(ProbeResult::Dir(state), ProbeResult::Etcd))
    }

    /// Whether etcd's log is in `member`, and the log of an earlier member is still in `-wal-dir`.
    fn has_two_logs(&self) -> bool {
        let inner = self.listing(&etcd_files::wal_dir(MEMBER));
        let is_other = |file: &DirEntry| {
            let is_segment = file.name.ends_with(".wal") && file.name != FIRST_SEGMENT;
            is_segment && !etcd_files::has(inner, &file.name)
        };
        etcd_files::has(inner, FIRST_SEGMENT) && self.listing(WAL).iter().any(is_other)
    }

    /// The failure if there is no log, although `file` records where it was.
    fn missing_wal(&self, config: &Config, file: &[u8]) -> Failure {
        let wal_dir = config.storage.wal_dir.as_deref();
        let failure = match location::decode(file) {
            Ok(recorded) => location::wal_not_found(&config.real_path(WAL), wal_dir, &recorded),
            Err(failure) => failure,
        };
        self.with_restore_hint(config, failure)
    }

    /// Adds the remedy for a restore that is beside the remains of a member, if there is one.
    fn with_restore_hint(&self, config: &Config, failure: Failure) -> Failure {
        if self.listing(&etcd_files::snap_dir(MEMBER)).is_empty() {
            return failure;
        }
        failure.last_hint(refusals::use_etcd_data_hint(config))
    }
}

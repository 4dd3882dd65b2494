//! Reads and writes the bootstrap flags that a directory without a log remembers.
//!
//! [`choose_flags`] has the rule.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::disk::{AtomicWrite, DiskOps, OpOutput, OpResult, Ticket};
use crate::base::error::Refusal;
use crate::base::failure::Failure;
use crate::config::Config;
use crate::node::boot::decision::flags::{EarlierStart, FlagChoice, GivenSource, choose_flags};
use crate::node::boot::{list_dir, read_file, refusals};
use crate::state::cluster::identity::Identity;
use crate::storage::disk_state::{IDENTITY, ROOT, find_file};
use crate::storage::saved_flags::{ALONE_PATH, PATH, SavedFlags};

/// Finds out what an earlier start has left: by a listing, then from the files that it shows.
#[derive(Debug)]
pub(crate) struct EarlierStartReader {
    ticket: Ticket,
    /// The listed files that remain to be read. `ticket` is for the last one.
    unread: Vec<&'static str>,
    identity: Option<Bytes>,
    earlier: EarlierStart,
    saved: SavedFlags,
}

impl EarlierStartReader {
    pub(crate) fn begin(ops: &mut DiskOps) -> Self {
        let (ticket, _) = list_dir(ROOT, ops);
        let (earlier, saved) = (EarlierStart::None, SavedFlags::default());
        Self { ticket, unread: Vec::new(), identity: None, earlier, saved }
    }

    /// Handles the result of a disk operation. Returns true once all is read.
    ///
    /// # Errors
    /// The disk has failed.
    pub(crate) fn handle_disk(
        &mut self,
        config: &Config,
        done: OpResult,
        ops: &mut DiskOps,
    ) -> Result<bool, Refusal> {
        match done.result.map_err(|error| refusals::disk(&config.data_dir, &error))? {
            _ if done.ticket != self.ticket => return Ok(false),
            OpOutput::Entries(entries) => {
                let has = |path: &str| find_file(&entries, path).is_some();
                // An identity alone is from a release that saved no flags.
                if has(PATH) || has(&format!("{PATH}.tmp")) || has(IDENTITY) && !has(ALONE_PATH) {
                    self.earlier = EarlierStart::Unknown;
                }
                self.unread.extend([IDENTITY, PATH].into_iter().filter(|path| has(path)));
            }
            OpOutput::Bytes(file) if self.unread.last() == Some(&IDENTITY) => {
                self.unread.pop();
                self.identity = Some(file);
            }
            OpOutput::Bytes(file) => {
                self.unread.pop();
                // `quorate join` has no source that it could save.
                if let Some(saved) = SavedFlags::decode(&file).filter(SavedFlags::has_source) {
                    let (only_joins, has_seen_cluster) =
                        (saved.only_joins(), saved.has_seen_cluster);
                    plant!(ForgetSeenCluster, let has_seen_cluster = false);
                    let has_other_url = !config.flags_to_save().keeps_peer_urls_of(&saved);
                    self.earlier =
                        EarlierStart::Saved { only_joins, has_seen_cluster, has_other_url };
                    self.saved = saved;
                }
            }
            OpOutput::Nothing => return Ok(true),
        }
        let Some(&next) = self.unread.last() else { return Ok(true) };
        self.ticket = read_file(next.into(), ops);
        Ok(false)
    }

    /// Checks the identity of the earlier start. A first start needs it only after it has saved its flags,
    /// and a refusal must come before any change.
    ///
    /// # Errors
    /// The identity is damaged, or from a later release.
    pub(crate) fn check_identity(&self, config: &Config) -> Result<(), Failure> {
        match Identity::next(self.identity.as_deref(), &config.entropy) {
            Err(failure) if failure.is_damage() => Err(failure.hint(format!(
                "there is no log; if this member has never run, move {} away, and start again",
                config.data_dir
            ))),
            result => result.map(drop),
        }
    }

    /// Whether the earlier start is known to have used neither a discovery service nor DNS.
    pub(crate) fn had_no_discovery(&self) -> bool {
        self.earlier != EarlierStart::Unknown && self.saved.discovery_flag().is_none()
    }

    /// The flags that this start takes from the directory, with their values.
    ///
    /// # Errors
    /// The start needs flags that are neither given nor saved.
    pub(crate) fn resumed_flags(&self, config: &Config) -> Result<Vec<(String, String)>, Refusal> {
        let given = config.flags_to_save();
        let source = match given.has_source() {
            _ if !config.endpoints.is_empty() => GivenSource::Other,
            false => GivenSource::None,
            true if given.agrees_with(&self.saved) => GivenSource::Same,
            true => GivenSource::Other,
        };
        let flags = match choose_flags(self.earlier, source, given.only_joins()) {
            FlagChoice::Given => Vec::new(),
            FlagChoice::Resume => config.flags_to_resume(&self.saved, false),
            FlagChoice::ResumeAsFounder => config.flags_to_resume(&self.saved, true),
            FlagChoice::Refuse => return Err(unknown_flags(config)),
        };
        let lacking = flags.iter().filter(|(flag, _)| self.saved.to_repeat.contains(flag));
        let lacking = Vec::from_iter(lacking.map(|(flag, _)| format!("-{flag}")));
        if lacking.is_empty() { Ok(flags) } else { Err(lacking_flags(config, &lacking)) }
    }

    /// The record for a start with this `config`, which includes the resumed flags.
    pub(crate) fn into_record(self, config: &Config) -> FlagRecord {
        let mut flags = config.flags_to_save();
        flags.has_seen_cluster = self.saved.has_seen_cluster && flags.agrees_with(&self.saved);
        FlagRecord::Unsaved(flags)
    }
}

/// The flags of this start, on their way to the disk.
#[derive(Debug, Default)]
pub(crate) enum FlagRecord {
    /// Nothing is left to write.
    #[default]
    Final,
    Unsaved(SavedFlags),
    Saved(SavedFlags),
    /// The file is being written again, because the start has seen a cluster.
    Updating(AtomicWrite),
}

impl FlagRecord {
    /// Starts the first write, unless that has happened. The directory must be locked.
    pub(crate) fn save(&mut self, ops: &mut DiskOps) -> Option<AtomicWrite> {
        let Self::Unsaved(flags) = self else { return None };
        if !flags.has_source() && !flags.only_joins() {
            *self = Self::Final;
            return Some(AtomicWrite::begin(ALONE_PATH, Bytes::new(), ops));
        }
        let write = flags.write(ops);
        *self = if flags.has_seen_cluster { Self::Final } else { Self::Saved(flags.clone()) };
        Some(write)
    }

    /// Records that the start has seen a cluster, unless the file says so already.
    pub(crate) fn mark_cluster_seen(&mut self, ops: &mut DiskOps) {
        if let Self::Saved(flags) = self {
            flags.has_seen_cluster = true;
            *self = Self::Updating(flags.write(ops));
        }
    }

    /// Whether the decision must wait. A refusal would end the process before the write is durable.
    pub(crate) const fn is_updating(&self) -> bool {
        matches!(self, Self::Updating(_))
    }

    /// Handles the success of a disk operation. Returns whether it belongs to an update.
    pub(crate) fn handle_write(&mut self, ticket: Ticket, ops: &mut DiskOps) -> bool {
        let Self::Updating(write) = self else { return false };
        let is_own = write.owns(ticket);
        if write.done(ticket, ops) {
            *self = Self::Final;
        }
        is_own
    }
}

fn unknown_flags(config: &Config) -> Refusal {
    Refusal::new(format!(
        "an earlier start left {} without a cluster, and its bootstrap flags are unknown",
        config.data_dir
    ))
    .hint("this start names no other members, so it would form a cluster of its own")
    .hint("repeat the earlier start, with its -initial-* and -discovery* flags, or with 'quorate join'")
    .hint(format!(
        "to form a cluster of only this member, move {} away",
        config.real_path(ROOT)
    ))
}

fn lacking_flags(config: &Config, flags: &[String]) -> Refusal {
    let flags = flags.join(", ");
    Refusal::new(format!("cannot resume the first start without {flags}"))
        .hint(format!(
            "{} remembers that start, but supplies no passwords and no TLS settings",
            config.real_path(PATH)
        ))
        .hint("pass all bootstrap flags again, until the cluster has formed")
}

//! Describes a salvaged state and its losses, one fact a line.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::dependencies::{KeyUse, key_uses, request_of};
use super::recovery::Salvage;
use crate::base::escape::escape;
use crate::proto::log::Proposal;
use crate::raft::Entry;
use crate::state::entry::request::EntryRequest;
use crate::state::v2::store::Verb;
use crate::state::v3::keyspace::segment::salvage::{KeyDefect, RecordRange, SuspectKey};

impl Salvage {
    /// Lists each key that is known to be lost, unverified or outdated.
    pub fn key_lines(&self) -> impl Iterator<Item = String> {
        let class = if self.keeps_unverified { "unverified" } else { "outdated" };
        let written: BTreeSet<String> = self.later_entries.iter().flat_map(targets).collect();
        let written = written.into_iter().map(move |target| {
            format!("{class}: {target}: an entry after {} writes it", self.exact_index)
        });
        self.suspects.iter().map(describe_key).chain(written)
    }

    /// Describes the losses as a whole, and then the recovered state.
    pub fn summary(&self) -> Vec<String> {
        let mut lines = Vec::new();
        self.describe_records(&mut lines);
        self.describe_log(&mut lines);
        let v3 = self.state.v3.as_ref().map(|v3| {
            format!(", and {} v3 keys at revision {}", v3.keys.len(), v3.keys.revision())
        });
        lines.push(format!(
            "recoverable: the state at log entry {}, with X-Etcd-Index {}{}",
            self.last.index,
            self.state.store.index(),
            v3.unwrap_or_default()
        ));
        let may_be_right = |key: &SuspectKey| {
            matches!(key.defect, KeyDefect::UnverifiedSegment | KeyDefect::MaybeOutdated)
        };
        let has_more = self.suspects.iter().any(may_be_right) || !self.later_entries.is_empty();
        if has_more && !self.keeps_unverified {
            lines.push(
                "note: 'quorate salvage' recovers more with -keep-unverified, but those values may \
                 be wrong, or may have been deleted"
                    .into(),
            );
        }
        lines
    }

    fn describe_records(&self, lines: &mut Vec<String>) {
        if self.is_out_of_service {
            lines.push("unverified: all data: this member differs from the majority".into());
        }
        if self.has_damaged_snapshot {
            lines.push("unverified: all data, users too: it comes from a damaged snapshot".into());
        }
        for RecordRange { after, last, records } in &self.unverified_records {
            lines.push(format!(
                "lost: up to {records} records of revisions {} to {}; not all of their keys may be \
                 listed, and keys written since may have other versions and revisions",
                after.revision.max(1),
                last.revision
            ));
        }
        for (class, is_kept) in [("lost", false), ("unverified", true)] {
            let count = self.suspects.iter().filter(|key| key.is_kept == is_kept).count();
            lines.extend((count > 0).then(|| format!("{class}: {count} of the known v3 keys")));
        }
        if let Some(lost) = &self.lost_history {
            lines.push(format!(
                "lost: the history of revisions {} to {}",
                lost.start(),
                lost.end()
            ));
        }
    }

    fn describe_log(&self, lines: &mut Vec<String>) {
        const CONSEQUENCE: &str = "they may have changed or deleted any key, lease or user";
        for lost in &self.missing_entries {
            let (first, last) = (lost.start(), lost.end());
            lines.push(format!("lost: log entries {first} to {last}; {CONSEQUENCE}"));
        }
        let end = self.log.last.index.max(self.last.index);
        if self.log.ends_in_gap {
            lines.push(format!("lost: any log entries after {end}; {CONSEQUENCE}"));
        } else if self.log.has_torn_tail {
            lines.push(format!(
                "note: the write after log entry {end} is incomplete, as after a crash; if the \
                 member did not crash, that write is lost"
            ));
        }
        if let Some((first, last)) = self.later_entries.first().zip(self.later_entries.last()) {
            let class = if self.keeps_unverified { "unverified" } else { "not applied" };
            lines.push(format!(
                "{class}: the intact log entries {} to {}: their effect may depend on lost data",
                first.index, last.index
            ));
        }
        if self.has_peers && self.log.commit < self.last.index {
            lines.push(format!(
                "note: the log entries after {} are included, although this member does not know \
                 whether they were committed",
                self.log.commit
            ));
        }
    }
}

fn describe_key(key: &SuspectKey) -> String {
    let class = if key.is_kept { "unverified" } else { "lost" };
    let cause = match key.defect {
        KeyDefect::DamagedValue => "its value is damaged",
        KeyDefect::Outdated => "its lease no longer exists",
        KeyDefect::UnverifiedSegment => "its segment does not match its checksum",
        KeyDefect::MaybeOutdated => "a lost record may have changed or deleted it",
    };
    format!("{class}: key \"{}\" at revision {}: {cause}", escape(key.key()), key.revision())
}

/// Names the data that an entry may write.
fn targets(entry: &Entry) -> Vec<String> {
    let target = |key_use| match key_use {
        KeyUse::Put(put) => Some(format!("key \"{}\"", escape(&put.key))),
        KeyUse::Delete(it) if it.range_end.is_empty() => {
            Some(format!("key \"{}\"", escape(&it.key)))
        }
        KeyUse::Delete(it) => {
            Some(format!("range \"{}\" to \"{}\"", escape(&it.key), escape(&it.range_end)))
        }
        KeyUse::Revoke(lease) => Some(format!("lease {lease:016x}, with its keys")),
        KeyUse::Compare(_) | KeyUse::PastRead => None,
    };
    match request_of(entry) {
        Some(request) if request.changes_auth() => Vec::from(["the auth configuration".into()]),
        Some(EntryRequest::V3(request)) => match &request.proposal {
            Some(Proposal::LeaseGrant(grant)) => Vec::from([format!("lease {:016x}", grant.id)]),
            _ => key_uses(&request).into_iter().filter_map(target).collect(),
        },
        Some(EntryRequest::V2(it)) if matches!(it.verb, Verb::Put | Verb::Post | Verb::Delete) => {
            let key = it.path.strip_prefix("/1");
            Vec::from_iter(key.map(|key| format!("v2 key \"{}\"", escape(key.as_bytes()))))
        }
        _ => Vec::new(),
    }
}

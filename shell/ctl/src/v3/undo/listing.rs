//! The output of `quorate history`: a line for each change, or for each large deletion.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::base::time::rfc3339::Rfc3339;
use quorate_core::proto::kv::{KeyValue, RangeRequest};
use quorate_core::tools::backup::continuous::ChangeTime;
use serde_json::{Value, json};

use super::{has_segment, quote, selected_keys};
use crate::failure::CliError;
use crate::v3::CommandLine;
use crate::v3::error::bad_arguments;
use crate::v3::key_range::OPEN_END;
use crate::v3::report::Printer;
use crate::v3::settings::WriteOut;

const SHOWN_VALUE_BYTES: usize = 60;
const SHOWN_PREFIXES: usize = 8;
const BUFFERED_LINES: usize = 64;

pub(super) struct Listing<'a> {
    line: &'a CommandLine,
    printer: Printer,
    pub(super) keys: RangeRequest,
    /// The value of `--deletions`.
    pub(super) min_deletions: Option<u64>,
    deletion: Option<Deletion>,
    lines: Vec<String>,
}

/// The keys that one revision has deleted.
struct Deletion {
    revision: i64,
    time: Option<ChangeTime>,
    /// How many slashes a prefix may have. It falls whenever the prefixes become too many.
    depth: usize,
    /// By directory: the longest common prefix of its keys, and their count.
    groups: BTreeMap<Vec<u8>, (Vec<u8>, u64)>,
}

impl Deletion {
    fn add(&mut self, key: &[u8]) {
        self.merge(key, 1);
        while self.groups.len() > SHOWN_PREFIXES {
            self.depth = self.groups.keys().map(|it| slashes(it).count()).max().unwrap_or(1) - 1;
            for (prefix, count) in std::mem::take(&mut self.groups).into_values() {
                self.merge(&prefix, count);
            }
        }
    }

    fn merge(&mut self, prefix: &[u8], count: u64) {
        let dir = &prefix[..slashes(prefix).take(self.depth).last().map_or(0, |at| at + 1)];
        let (common, total) = self.groups.entry(dir.into()).or_insert_with(|| (prefix.into(), 0));
        common.truncate(common.iter().zip(prefix).take_while(|(a, b)| a == b).count());
        *total += count;
    }
}

fn slashes(key: &[u8]) -> impl Iterator<Item = usize> {
    (0..key.len()).filter(|at| key[*at] == b'/')
}

impl<'a> Listing<'a> {
    pub(super) fn new(line: &'a CommandLine, printer: Printer) -> Result<Self, CliError> {
        let keys = selected_keys(line, printer.format, &[WriteOut::Simple, WriteOut::Json])?;
        let min_deletions =
            match line.flags.value("deletions").map(|_| line.flags.number("deletions")) {
                Some(..=0) => return Err(bad_arguments("--deletions needs a count of 1 or more")),
                count => count.map(i64::cast_unsigned),
            };
        Ok(Self { line, printer, keys, min_deletions, deletion: None, lines: Vec::new() })
    }

    pub(super) fn selects(&self, key: &[u8]) -> bool {
        let is_in_range = match &self.keys.range_end[..] {
            [] => self.keys.key == key,
            end => self.keys.key <= key && (end == OPEN_END || key < end),
        };
        is_in_range && has_segment(self.line, key)
    }

    /// Adds the next change of a selected key.
    pub(super) fn add(&mut self, kv: &KeyValue, time: Option<ChangeTime>) -> Result<(), CliError> {
        let revision = kv.mod_revision;
        if self.deletion.as_ref().is_some_and(|it| it.revision != revision) {
            self.flush()?;
        }
        if self.min_deletions.is_none() {
            self.lines.push(self.describe(kv, time));
        } else if kv.version == 0 {
            let new = || Deletion { revision, time, depth: usize::MAX, groups: BTreeMap::new() };
            self.deletion.get_or_insert_with(new).add(&kv.key);
        }
        if self.lines.len() < BUFFERED_LINES { Ok(()) } else { self.flush() }
    }

    /// Prints what was added. With `--deletions`, the last revision must be complete.
    pub(super) fn flush(&mut self) -> Result<(), CliError> {
        let deletion = self.deletion.take().and_then(|it| self.describe_deletion(&it));
        self.lines.extend(deletion);
        let lines = std::mem::take(&mut self.lines);
        if lines.is_empty() { Ok(()) } else { self.printer.line(lines.join("\n")) }
    }

    pub(super) fn describe(&self, kv: &KeyValue, time: Option<ChangeTime>) -> String {
        let KeyValue { key, value, mod_revision: revision, version, lease, .. } = kv;
        let kind = if *version == 0 { "DELETE" } else { "PUT" };
        if self.printer.format == WriteOut::Json {
            let [key, value] = [key, value].map(|bytes| STANDARD.encode(bytes));
            let object = json!({
                "revision": revision, "type": kind, "key": key, "value": value,
                "version": version, "lease": lease,
            });
            return with_time(object, time);
        }
        let quote = |bytes: &[u8]| quote(self.printer, bytes);
        let value = match value.len() {
            _ if *version == 0 => String::new(),
            ..=SHOWN_VALUE_BYTES => format!(" {}", quote(value)),
            len => format!(" {}... ({len} bytes)", quote(&value[..SHOWN_VALUE_BYTES])),
        };
        let lease = if *lease == 0 { String::new() } else { format!(" with lease {lease:x}") };
        format!("{revision}{} {kind} {}{value}{lease}", self.time_column(time), quote(key))
    }

    fn describe_deletion(&self, deletion: &Deletion) -> Option<String> {
        let Deletion { revision, time, groups, .. } = deletion;
        let total: u64 = groups.values().map(|(_, count)| count).sum();
        self.min_deletions.filter(|min| total >= *min)?;
        if self.printer.format == WriteOut::Json {
            let prefixes = groups
                .values()
                .map(|(it, count)| json!({"prefix": STANDARD.encode(it), "deleted": count}));
            let object = json!({"revision": revision, "deleted": total, "prefixes": Value::from_iter(prefixes)});
            return Some(with_time(object, *time));
        }
        let prefixes =
            groups.values().map(|(it, count)| format!("{} ({count})", quote(self.printer, it)));
        let (time, plural) = (self.time_column(*time), if total == 1 { "" } else { "s" });
        Some(format!(
            "{revision}{time} DELETE {total} key{plural}: {}",
            Vec::from_iter(prefixes).join(", ")
        ))
    }

    fn time_column(&self, time: Option<ChangeTime>) -> String {
        match time {
            Some(ChangeTime { earliest: None, applied }) => format!(" {}", Rfc3339(applied)),
            Some(ChangeTime { earliest: Some(earliest), applied }) => {
                format!(" {}..{}", Rfc3339(earliest), Rfc3339(applied))
            }
            None if self.line.flags.value("from").is_some() => " -".to_owned(),
            None => String::new(),
        }
    }
}

fn with_time(mut object: Value, time: Option<ChangeTime>) -> String {
    let times =
        [("time", time.map(|it| it.applied)), ("earliest", time.and_then(|it| it.earliest))];
    for (name, time) in times {
        if let Some(time) = time {
            object[name] = Rfc3339(time).to_string().into();
        }
    }
    object.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_get_shorter_until_they_are_few() {
        let mut deletion =
            Deletion { revision: 2, time: None, depth: usize::MAX, groups: BTreeMap::new() };
        for number in 0..100 {
            for key in [
                format!("/r/pods/{number}/a"),
                format!("/r/maps/shop/{number}"),
                format!("k{number}"),
            ] {
                deletion.add(key.as_bytes());
            }
        }
        let expected = ["k", "/r/maps/shop/", "/r/pods/"].map(|it| (Vec::from(it), 100));
        assert_eq!(Vec::from_iter(deletion.groups.into_values()), expected);
    }
}

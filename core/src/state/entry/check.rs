//! The two log entries of a corruption check.
//!
//! Both are `QUORATE` commands that change no state. A release without corruption checks skips
//! them, as it skips any such command with an unknown path.

use prost::Message as _;

use crate::base::id::MemberId;
use crate::state::digest::{DIGEST_FORMAT, StateDigest};
use crate::state::v2::store::{Command, Verb};

const BEGIN_PATH: &str = "check";
const REPORT_PATH: &str = "digest";

/// An entry of a corruption check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckEntry {
    /// Each member hashes its state as of this entry.
    Begin,
    /// The digest that `member` has computed for the `Begin` entry at `index`. `is_copy` says that
    /// its state comes from a snapshot that no check has confirmed.
    Report { member: MemberId, index: u64, digest: StateDigest, is_copy: bool },
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
struct DigestReport {
    #[prost(uint32, tag = "1")]
    format: u32,
    #[prost(fixed64, tag = "2")]
    member: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(message, optional, tag = "4")]
    digest: Option<StateDigest>,
    #[prost(bool, tag = "5")]
    is_copy: bool,
}

impl CheckEntry {
    /// Returns `None` for any other `QUORATE` command, and for a digest in another format.
    pub(crate) fn from_command(command: &Command) -> Option<Self> {
        match command.path.as_str() {
            BEGIN_PATH => Some(Self::Begin),
            REPORT_PATH => {
                let DigestReport { format, member, index, digest, is_copy } =
                    DigestReport::decode(&command.value[..]).ok()?;
                let digest = digest.filter(|_| format == DIGEST_FORMAT)?;
                Some(Self::Report { member: MemberId(member), index, digest, is_copy })
            }
            _ => None,
        }
    }

    pub(crate) fn to_command(self) -> Command {
        let Self::Report { member, index, digest, is_copy } = self else {
            return Command::new(Verb::Quorate, BEGIN_PATH);
        };
        let report = DigestReport {
            format: DIGEST_FORMAT,
            member: member.0,
            index,
            digest: Some(digest),
            is_copy,
        };
        Command { value: report.encode_to_vec().into(), ..Command::new(Verb::Quorate, REPORT_PATH) }
    }
}

/// For the fuzzer: parses `command` as an entry of a corruption check, and encodes that again.
pub fn reencode(command: &Command) -> Option<Command> {
    CheckEntry::from_command(command).map(CheckEntry::to_command)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn entries_round_trip_and_other_formats_are_skipped() {
        let digest = StateDigest { keys: 1, leases: 0, users: u64::MAX };
        let report = CheckEntry::Report { member: MemberId(7), index: 9, digest, is_copy: true };
        for entry in [CheckEntry::Begin, report] {
            let command = Command::decode(&entry.to_command().encode()).unwrap();
            assert_eq!(CheckEntry::from_command(&command), Some(entry));
        }
        let format = DIGEST_FORMAT + 1;
        let later =
            DigestReport { format, member: 7, index: 9, digest: Some(digest), is_copy: false };
        for value in [later.encode_to_vec(), Vec::new(), b"\xff".to_vec()] {
            let command = Command { value: value.into(), ..report.to_command() };
            assert_eq!(CheckEntry::from_command(&command), None);
        }
    }
}

//! The key, lease or file that a violation is about, and how to find it in the text of an event.

use std::fmt;

use bytes::Bytes;
use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::TxnRequest;
use quorate_core::proto::log::Proposal;

use crate::environment::requests::v3::V3Op;

const FILE_SUFFIXES: [&str; 3] = [".wal", ".snap", ".seg"];

/// What a violation is about. Its report shows the events of this subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A v3 key or the path of a v2 key, escaped as in a trace. See [`Subject::key`].
    Key(String),
    /// The lease with this ID.
    Lease(i64),
    /// The files whose paths contain this text, such as one name or `.wal`.
    File(String),
}

impl Subject {
    /// A v3 key, or the path of a v2 key.
    pub fn key(key: impl AsRef<[u8]>) -> Self {
        let quoted = format!("{:?}", Bytes::copy_from_slice(key.as_ref()));
        Self::Key(quoted["b\"".len()..quoted.len() - 1].to_owned())
    }

    /// The files whose paths contain `name`.
    pub fn file(name: &str) -> Self {
        Self::File(name.to_owned())
    }

    /// The first log file, snapshot or segment that a message names.
    pub fn file_in(message: &str) -> Option<Self> {
        let mut words = message.split(|char: char| !char.is_alphanumeric() && !"-.".contains(char));
        words.find(|word| FILE_SUFFIXES.iter().any(|it| word.ends_with(it))).map(Self::file)
    }

    /// The first key of a v3 request, or its lease.
    pub fn of_v3(op: &V3Op) -> Option<Self> {
        let of_txn = |txn: &TxnRequest| txn.compare.first().map(|it| Self::key(&it.key));
        match op {
            V3Op::Read(range) | V3Op::Serializable(range) => Some(Self::key(&range.key)),
            V3Op::KeepAlive(id) | V3Op::TimeToLive(id) => Some(Self::Lease(*id)),
            V3Op::Write(proposal) => match proposal {
                Proposal::Put(put) => Some(Self::key(&put.key)),
                Proposal::DeleteRange(delete) => Some(Self::key(&delete.key)),
                Proposal::Txn(txn) => of_txn(txn),
                Proposal::LeaseGrant(grant) => Some(Self::Lease(grant.id)),
                Proposal::LeaseRevoke(revoke) => Some(Self::Lease(revoke.id)),
                _ => None,
            },
            V3Op::Call(request) | V3Op::CallAs(_, request) => match request {
                RpcRequest::Range(range) => Some(Self::key(&range.key)),
                RpcRequest::Put(put) => Some(Self::key(&put.key)),
                RpcRequest::DeleteRange(delete) => Some(Self::key(&delete.key)),
                RpcRequest::Txn(txn) => of_txn(txn),
                RpcRequest::LeaseGrant(grant) => Some(Self::Lease(grant.id)),
                RpcRequest::LeaseRevoke(revoke) => Some(Self::Lease(revoke.id)),
                RpcRequest::LeaseKeepAlive(renewal) => Some(Self::Lease(renewal.id)),
                RpcRequest::LeaseTimeToLive(query) => Some(Self::Lease(query.id)),
                _ => None,
            },
        }
    }

    /// Whether the details of an event name this subject.
    pub fn is_named_in(&self, text: &str) -> bool {
        let occurs = |word: &str, fits: &dyn Fn(&str, &str) -> bool| {
            text.match_indices(word).any(|(at, _)| fits(&text[..at], &text[at + word.len()..]))
        };
        match self {
            Self::File(name) => text.contains(name),
            // The trace quotes v3 keys, but not the paths of v2 requests.
            Self::Key(key) => occurs(key, &|before, after| {
                let ends_path = after.is_empty() || after.starts_with([' ', '=', ',']);
                before.ends_with('"') && after.starts_with('"')
                    || key.starts_with('/') && before.ends_with(' ') && ends_path
            }),
            Self::Lease(id) => occurs(&id.to_string(), &|before, after| {
                let labels = ["lease: ", "KeepAlive(", "TimeToLive("];
                let is_lease = labels.iter().any(|label| before.ends_with(label))
                    || before.ends_with(" id: ") && before.contains("Lease");
                is_lease && !after.starts_with(|char: char| char.is_ascii_digit())
            }),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(key) => write!(f, "key \"{key}\""),
            Self::Lease(id) => write!(f, "lease {id}"),
            Self::File(name) => write!(f, "file {name}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_is_not_confused_with_a_longer_one() {
        for (subject, own, other) in [
            (Subject::key("a\0"), r#"Put { key: b"a\0" }"#, r#"Put { key: b"aa\0" }"#),
            (Subject::key("/1/r1"), "n0 PUT /1/r1=5", "n0 PUT /1/r10=5"),
            (Subject::Lease(7), "n0 KeepAlive(7)", "n0 KeepAlive(70)"),
            (Subject::Lease(7), "LeaseRevokeRequest { id: 7 }", "Member { id: 7 }"),
        ] {
            assert!(subject.is_named_in(own) && !subject.is_named_in(other), "{subject}");
        }
    }
}

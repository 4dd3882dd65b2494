//! Determines from which index a starting member knows whether authentication is enabled.
//!
//! The status page and the log level endpoint must work without a quorum, so they cannot wait for
//! readiness. But the commit index on disk may be older than the index that the member had applied.

use crate::proto::log::Proposal;
use crate::raft::{Entry, Log};
use crate::state::entry::request::EntryRequest;
use crate::state::v2::auth::ENABLED_KEY;

/// The index up to which the log must be applied before the state shows if auth is enabled.
pub(super) fn auth_known_at(log: &Log, commit: u64) -> u64 {
    let mut uncommitted = (commit + 1..=log.last().index).rev();
    match uncommitted.find(|index| log.get(*index).is_some_and(enables_auth)) {
        Some(index) => index,
        // A joining member has no log, and learns the users only by catching up.
        None if commit == 0 => u64::MAX,
        None => commit,
    }
}

fn enables_auth(entry: &Entry) -> bool {
    match EntryRequest::decode(&entry.data) {
        Ok(EntryRequest::V2(command)) => command.path == ENABLED_KEY,
        Ok(EntryRequest::V3(request)) => matches!(request.proposal, Some(Proposal::AuthEnable(_))),
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::base::id::LogId;
    use crate::proto::auth::EmptyRequest;
    use crate::proto::log::RaftRequest;
    use crate::raft::EntryKind;
    use crate::state::v2::store::{Command, Verb};

    #[test]
    fn users_are_unknown_while_auth_enable_may_be_committed() {
        let put = |path| Command::new(Verb::Put, path).encode();
        let proposal = Some(Proposal::AuthEnable(EmptyRequest {}));
        let v3 = RaftRequest { proposal, ..RaftRequest::default() }.encode_to_vec().into();
        for (second, expected) in [(put("/1/a"), 1), (put(ENABLED_KEY), 2), (v3, 2)] {
            let entries = (1..).zip([put("/1/a"), second, bytes::Bytes::new()]);
            let entries = entries.map(|(index, data)| Entry {
                term: 1,
                index,
                kind: EntryKind::Normal,
                data,
            });
            assert_eq!(auth_known_at(&Log::new(LogId::default(), entries), 1), expected);
        }
        assert_eq!(auth_known_at(&Log::new(LogId::default(), []), 0), u64::MAX);
    }
}

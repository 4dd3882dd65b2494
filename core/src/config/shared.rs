//! The settings that should be the same on all members, for the status to compare.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};

use super::Config;
use super::v3::Retention;

impl Config {
    /// The effective value of each such flag. A client meets whichever member it has dialled, and a leader
    /// applies its own values to all. The quota is missing, because its default depends on the machine.
    pub(crate) fn shared_settings(&self) -> BTreeMap<String, String> {
        let retention = match self.v3.history {
            Retention::All => "0".into(),
            Retention::Time(period) => format!("{period:?}"),
            Retention::Revisions(count) => format!("{count} revisions"),
        };
        let settings = [
            ("heartbeat-interval", self.heartbeat_interval.as_millis().to_string()),
            ("election-timeout", self.election_timeout.as_millis().to_string()),
            ("auto-compaction-retention", retention),
            ("max-request-bytes", self.v3.request_bytes.to_string()),
            ("max-txn-ops", self.v3.txn_operations.to_string()),
            ("auth-token-ttl", self.v3.session_ttl.as_secs().to_string()),
            ("auto-join", self.auto_join_token().is_some().to_string()),
            ("auto-replace-after", format!("{:?}", self.role.auto_replace_after)),
        ];
        settings.into_iter().map(|(flag, value)| (flag.into(), value)).collect()
    }
}

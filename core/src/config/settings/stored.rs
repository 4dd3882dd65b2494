//! The serialized form of [`Settings`]. Recordings contain it, so its fields keep their names and
//! their order. It has no passwords.

use alloc::collections::BTreeMap;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::{GivenFlags, GivenValue, HostFacts, ParsedCache, RejoinCause, RestartState, Settings};
use crate::base::root_password::RootPassword;
use crate::base::thresholds::Thresholds;

#[derive(Serialize, Deserialize)]
#[serde(rename = "Settings", expecting = "struct Settings")]
pub(super) struct StoredSettings {
    given: BTreeMap<String, GivenValue>,
    originals: BTreeMap<String, String>,
    ambiguities: BTreeMap<String, char>,
    etcd_dir: Option<String>,
    memory: Option<u64>,
    disk: Option<u64>,
    wal_disk: Option<u64>,
    literal_dir: Option<String>,
    #[serde(default)]
    rejoin_cause: Option<RejoinCause>,
    #[serde(default)]
    thresholds: Thresholds,
    #[serde(default)]
    root_password: Option<RootPassword>,
}

impl From<Settings> for StoredSettings {
    fn from(Settings { flags, host, restart, thresholds, parsed: _ }: Settings) -> Self {
        Self {
            given: flags.given,
            originals: flags.originals,
            ambiguities: flags.ambiguities,
            etcd_dir: host.etcd_dir,
            memory: host.memory,
            disk: host.disk,
            wal_disk: host.wal_disk,
            literal_dir: host.literal_dir,
            rejoin_cause: restart.rejoin_cause,
            thresholds,
            root_password: host.root_password,
        }
    }
}

impl From<StoredSettings> for Settings {
    fn from(stored: StoredSettings) -> Self {
        Self {
            flags: GivenFlags {
                given: stored.given,
                originals: stored.originals,
                ambiguities: stored.ambiguities,
                ..GivenFlags::default()
            },
            host: HostFacts {
                etcd_dir: stored.etcd_dir,
                literal_dir: stored.literal_dir,
                memory: stored.memory,
                disk: stored.disk,
                wal_disk: stored.wal_disk,
                root_password: stored.root_password,
                ..HostFacts::default()
            },
            restart: RestartState { rejoin_cause: stored.rejoin_cause },
            thresholds: stored.thresholds,
            parsed: ParsedCache::default(),
        }
    }
}

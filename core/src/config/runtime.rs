//! The flags that are read after validation.
//!
//! [`Config`] cannot gain a field, and programs build and change it by its fields. So newer flags
//! stay as text in [`Config::first_start`], and each consumer parses its flags once when it starts:
//! a member into [`RuntimeFlags`], a driver into [`Resources`] and the other public groups.

use super::corruption::CorruptionChecks;
use super::resources::{Resources, store_memory_limit};
use super::{Config, Settings};

impl Config {
    /// The flags to parse after validation. Reading one that was not kept panics.
    pub(super) fn kept_flags(&self) -> Settings {
        self.first_start.clone().into_strict()
    }
}

/// The settings of a running member that are not fields of its [`Config`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RuntimeFlags {
    pub(crate) corruption_checks: CorruptionChecks,
    /// `-max-learners`: how many members may wait for a client to promote them.
    pub(crate) max_learners: usize,
    /// `-initial-cluster-form majority`
    pub(crate) forms_by_majority: bool,
    /// The bytes that one client connection may hold for its responses.
    pub(crate) connection_bytes: usize,
    /// The bytes of memory that this process may use, if the system reports them.
    pub(crate) memory: Option<u64>,
    /// About the largest store that the disk can hold, if its size is known.
    pub(crate) disk_capacity: Option<u64>,
    /// The quota for a store that is above the default quota when the member starts.
    pub(crate) extended_quota: Option<u64>,
    /// Whether `-quota-backend-bytes` is unset.
    pub(crate) has_default_quota: bool,
}

impl RuntimeFlags {
    pub(crate) fn of(config: &Config) -> Self {
        let settings = &config.kept_flags();
        Self {
            corruption_checks: CorruptionChecks::read(settings),
            max_learners: settings.count("max-learners"),
            forms_by_majority: settings.value("initial-cluster-form") == "majority",
            connection_bytes: Resources::of(config).connection_bytes(),
            memory: settings.memory(),
            disk_capacity: settings.disk_capacity(),
            extended_quota: settings.extended_quota(config.storage.quota),
            has_default_quota: settings.given_quota() == 0,
        }
    }

    /// The bytes that the store may take on the heap, if the memory is known.
    pub(crate) fn heap_limit(&self) -> Option<u64> {
        self.memory.map(store_memory_limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "the flag -max-learner does not exist")]
    fn misspelt_flag_name_panics() {
        Settings::new().count("max-learner");
    }

    #[test]
    #[should_panic(expected = "the flag -snapshot-count is not in KEPT_FLAGS")]
    fn unlisted_flag_name_panics() {
        Config::validate(Settings::new(), [0; 32]).unwrap().kept_flags().count("snapshot-count");
    }
}

//! The settings of corruption checks.
//!
//! etcd's flags are off by default, and configuration files often spell those defaults out. So they
//! only add checks or change intervals. `-corrupt-check=false` turns off the checks that they do not
//! ask for.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::feature_gates::FeatureGate;
use super::{Flag, Settings, grammar};
use crate::base::time::Duration;

pub(super) const FLAGS: &[Flag] = &[
    Flag::switch_on(
        "corrupt-check",
        "Compare the keys, leases and users of the members after each start and every hour. A member \
         that differs from the majority goes out of service.",
    ),
    Flag::duration(
        "corrupt-check-time",
        "0s",
        "Time between two corruption checks. 0 means one hour, or never with -corrupt-check=false.",
    ),
    Flag::duration(
        "compact-hash-check-time",
        "1m",
        "With the feature gate CompactHashCheck: minimum time between two corruption checks that \
         follow a compaction.",
    ),
];

const SWITCH: &str = "corrupt-check";
const INTERVAL: &str = "corrupt-check-time";
const COMPACTION_INTERVAL: &str = "compact-hash-check-time";

const DEFAULT_INTERVAL: Duration = Duration::from_secs(3600);

/// etcd's default, which it also uses if the flag is 0.
const DEFAULT_COMPACTION_INTERVAL: Duration = Duration::from_secs(60);

/// Each check writes to the log, so a shorter interval would flood it.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// When the leader begins a corruption check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CorruptionChecks {
    /// Whether a check follows the start of any member.
    pub(crate) at_start: bool,
    /// The longest time between two checks.
    pub(crate) interval: Option<Duration>,
    /// The longest time between two checks if the history was compacted after the first.
    pub(crate) after_compaction: Option<Duration>,
}

impl CorruptionChecks {
    /// Reads the flags, whose syntax must already have been checked.
    pub(super) fn read(settings: &Settings) -> Self {
        let time = |flag| {
            let time = grammar::duration(&settings.value(flag)).ok();
            time.filter(|time| !time.is_zero()).map(|time| time.max(MIN_INTERVAL))
        };
        let is_on = grammar::boolean(&settings.value(SWITCH)) != Some(false);
        Self {
            at_start: is_on || settings.is_gate_on(FeatureGate::InitialCorruptCheck),
            interval: time(INTERVAL).or_else(|| is_on.then_some(DEFAULT_INTERVAL)),
            after_compaction: settings
                .is_gate_on(FeatureGate::CompactHashCheck)
                .then(|| time(COMPACTION_INTERVAL).unwrap_or(DEFAULT_COMPACTION_INTERVAL)),
        }
    }

    /// Whether the member takes part in checks.
    pub(crate) const fn is_enabled(self) -> bool {
        self.at_start || self.interval.is_some() || self.after_compaction.is_some()
    }
}

impl Settings {
    /// A warning if the checks were turned off, but etcd's flags keep some of them on.
    pub(super) fn corruption_notice(&self) -> Option<String> {
        let is_off = grammar::boolean(&self.value(SWITCH)) == Some(false);
        (is_off && CorruptionChecks::read(self).is_enabled()).then(|| {
            alloc::format!(
                "{} is false, but some corruption checks stay on: to turn them off too, remove \
                 -{INTERVAL} and the feature gates InitialCorruptCheck and CompactHashCheck",
                self.location(SWITCH)
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn etcd_flags_add_checks_and_only_the_switch_removes_them() {
        const HOUR: Option<u64> = Some(3600);
        for (flags, at_start, interval, after_compaction, warns) in [
            ("", true, HOUR, None, false),
            ("experimental-initial-corrupt-check=false", true, HOUR, None, false),
            (
                "feature-gates=InitialCorruptCheck=false corrupt-check-time=0s",
                true,
                HOUR,
                None,
                false,
            ),
            ("corrupt-check-time=5m", true, Some(300), None, false),
            ("experimental-corrupt-check-time=5m", true, Some(300), None, false),
            ("compact-hash-check-time=5s", true, HOUR, None, false),
            ("feature-gates=CompactHashCheck=true", true, HOUR, Some(60), false),
            (
                "experimental-compact-hash-check-enabled=true experimental-compact-hash-check-time=5s",
                true,
                HOUR,
                Some(5),
                false,
            ),
            ("corrupt-check=false", false, None, None, false),
            ("corrupt-check=false corrupt-check-time=0s", false, None, None, false),
            ("corrupt-check=false corrupt-check-time=1m", false, Some(60), None, true),
            ("corrupt-check=false feature-gates=InitialCorruptCheck=true", true, None, None, true),
            ("corrupt-check=false experimental-initial-corrupt-check=true", true, None, None, true),
        ] {
            let given = flags.split(' ').filter_map(|flag| flag.split_once('='));
            let settings = given.fold(Settings::new(), |all, (flag, value)| all.flag(flag, value));
            assert_eq!(settings.notices().len(), usize::from(warns), "{flags}");
            let config = Config::validate(settings, [0; 32]).unwrap();
            let [interval, after_compaction] =
                [interval, after_compaction].map(|seconds| seconds.map(Duration::from_secs));
            let expected = CorruptionChecks { at_start, interval, after_compaction };
            assert_eq!(config.corruption_checks, expected, "{flags}");
        }
    }
}

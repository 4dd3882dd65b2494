//! Warnings about flags that need attention but do not prevent a start.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::settings::display_name;
use super::{Scope, Settings, V3Config, ValueSource, deprecated, flags};

impl Settings {
    /// The warnings to log: one for each ignored setting, one for each reason why given flags have
    /// no effect, and one if the configuration file omits the advertised client URLs.
    pub fn notices(&self) -> Vec<String> {
        let mut lines = self.gate_notices();
        lines.extend(self.renaming_notices());
        let mut without_effect: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (name, given) in self.iter() {
            let Some(flag) = flags::find(name) else { continue };
            match flag.scope {
                Scope::Ignored => {
                    lines.push(format!("flag \"-{name}\" is no longer supported - ignoring."));
                }
                Scope::NoEffect { why } if !flag.is_default(&given.text) => {
                    without_effect.entry(why).or_default().push(display_name(name, given.source));
                }
                _ => {}
            }
        }
        for (why, gate) in self.gates_without_effect() {
            without_effect.entry(why).or_default().push(gate);
        }
        lines.extend(without_effect.into_iter().map(|(why, locations)| {
            let verb = if locations.len() == 1 { "has" } else { "have" };
            format!("{} {verb} no effect: {why}", locations.join(", "))
        }));
        lines.extend(self.log_rotation_notices());
        lines.extend(self.kept_v2_keys_notice());
        lines.extend(self.default_advertise_notice());
        lines.extend(self.corruption_notice());
        lines.extend(self.retention_notice());
        lines
    }

    /// etcd refuses a flag together with its former name. Earlier releases of Quorate accepted that.
    fn renaming_notices(&self) -> impl Iterator<Item = String> {
        deprecated::renamings().filter_map(|(former, successor)| {
            let ignored =
                if self.former_name_in_use(successor).is_some() { successor } else { former };
            let ignored = display_name(ignored, self.given_as(ignored)?.source);
            Some(format!("{ignored} is ignored: {} is given", self.location(successor)))
        })
    }

    fn retention_notice(&self) -> Option<String> {
        V3Config::read(self).has_duration_in_revision_mode.then(|| {
            format!(
                "{} is the duration {}, so compaction is periodic although {} is revision",
                self.location("auto-compaction-retention"),
                self.value("auto-compaction-retention"),
                self.location("auto-compaction-mode")
            )
        })
    }

    /// These stages of `-v2-deprecation` ask for a deletion, which a flag must not cause.
    fn kept_v2_keys_notice(&self) -> Option<String> {
        let stage = self.text("v2-deprecation")?;
        ["write-only-drop-data", "gone"].contains(&stage).then(|| {
            let location = self.location("v2-deprecation");
            format!("{location} is {stage}: the v2 keys are not served, but none is deleted")
        })
    }

    /// As in etcd, a configuration file may set the listen URLs without the advertised ones.
    fn default_advertise_notice(&self) -> Option<String> {
        let listen = self.given("listen-client-urls")?;
        let is_given =
            ["advertise-client-urls", "addr"].iter().any(|flag| self.given(flag).is_some());
        let is_from_file = matches!(listen.source, ValueSource::File { .. });
        (is_from_file && !is_given && self.value("proxy") == "off").then(|| {
            format!(
                "the configuration file sets listen-client-urls {} but not advertise-client-urls: \
                 clients are sent to {}",
                listen.text,
                self.value("advertise-client-urls")
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::GivenValue;

    fn notices(flags: &[(&str, &str)]) -> Vec<String> {
        flags.iter().fold(Settings::new(), |all, (flag, value)| all.flag(flag, *value)).notices()
    }

    #[test]
    fn ineffective_flags_get_one_notice_per_reason() {
        let lines = notices(&[
            ("backend-batch-limit", "8"),
            ("backend-batch-interval", "1s"),
            ("pre-vote", "false"),
            ("name", "infra0"),
        ]);
        let expected = [
            "-pre-vote has no effect: pre-vote is always on, except among members of etcd 2.3",
            "-backend-batch-interval, -backend-batch-limit have no effect: the v3 keys are not in a \
             database like etcd's",
        ];
        assert_eq!(lines.len(), expected.len(), "{lines:?}");
        assert!(expected.iter().all(|line| lines.iter().any(|other| other == line)), "{lines:?}");
    }

    #[test]
    fn only_stages_that_would_delete_v2_keys_get_a_notice() {
        assert_eq!(notices(&[("v2-deprecation", "write-only")]), [""; 0]);
        let lines = notices(&[("v2-deprecation", "write-only-drop-data")]);
        assert!(lines[0].ends_with("none is deleted"), "{lines:?}");
    }

    #[test]
    fn default_values_get_no_notice() {
        let silent = [
            ("enable-v2", "true"),
            ("pre-vote", "1"),
            ("metrics", "basic"),
            ("backend-batch-limit", "0"),
            ("enable-pprof", "false"),
        ];
        assert_eq!(notices(&silent), [""; 0]);
    }

    #[test]
    fn file_without_advertise_urls_gets_a_notice() {
        let mut settings = Settings::new();
        let text = "http://127.0.0.1:2389".into();
        let source = ValueSource::File { line: 2 };
        settings.set("listen-client-urls", GivenValue { text, source });
        let lines = settings.notices();
        assert!(lines[0].ends_with("clients are sent to http://localhost:2379"), "{lines:?}");
        assert!(crate::config::Config::validate(settings, [0; 32]).is_ok());
    }
}

//! Lines for the log about flags that need attention but do not prevent a start.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::settings::written;
use super::{Scope, Settings, Source, flags};

impl Settings {
    /// Lines for the log: one for each reason why given values have no effect, and one for what the
    /// configuration file leaves open.
    pub fn notices(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut without_effect: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (name, given) in self.iter() {
            let Some(flag) = flags::find(name) else { continue };
            match flag.scope {
                Scope::Ignored => {
                    lines.push(format!("flag \"-{name}\" is no longer supported - ignoring."));
                }
                Scope::NoEffect { why } if !flag.is_default(&given.text) => {
                    without_effect.entry(why).or_default().push(written(name, given.source));
                }
                _ => {}
            }
        }
        lines.extend(without_effect.into_iter().map(|(why, places)| {
            let verb = if places.len() == 1 { "has" } else { "have" };
            format!("{} {verb} no effect: {why}", places.join(", "))
        }));
        lines.extend(self.advertised_by_default());
        lines
    }

    /// As in etcd, a configuration file may say where to listen without saying what to advertise.
    fn advertised_by_default(&self) -> Option<String> {
        let listen = self.given("listen-client-urls")?;
        let said = ["advertise-client-urls", "addr"].iter().any(|flag| self.given(flag).is_some());
        let of_file = matches!(listen.source, Source::File { .. });
        (of_file && !said && self.value("proxy") == "off").then(|| {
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
    use crate::config::Given;

    fn notices(flags: &[(&str, &str)]) -> Vec<String> {
        flags.iter().fold(Settings::new(), |all, (flag, value)| all.flag(flag, *value)).notices()
    }

    #[test]
    fn what_has_no_effect_is_said_once_for_each_reason() {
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
    fn who_asks_for_what_is_the_case_is_told_nothing() {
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
    fn a_file_may_leave_out_what_is_advertised() {
        let mut settings = Settings::new();
        let (text, source) = ("http://127.0.0.1:2389".into(), Source::File { line: 2 });
        settings.set("listen-client-urls", Given { text, source });
        let lines = settings.notices();
        assert!(lines[0].ends_with("clients are sent to http://localhost:2379"), "{lines:?}");
        assert!(crate::config::Config::validate(settings, [0; 32]).is_ok());
    }
}

//! Which flags a first start saves, and how a later start compares and combines them with its own.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use super::first_start::SOURCE_FLAGS;
use super::{Config, Flag, flags};
use crate::storage::saved_flags::SavedFlags;

const STATE: &str = "initial-cluster-state";

/// The flags that select a cluster, together with one of [`SOURCE_FLAGS`].
const SELECTORS: [&str; 3] = ["initial-cluster-token", "discovery-token", "discovery-srv-name"];

/// The driver sets up TLS before the node reads its directory, so saved values would have no effect.
/// Without these flags, the member would trust other CAs than its operator has chosen.
const TLS_FLAGS: [&str; 6] = [
    "discovery-ca-file",
    "discovery-cacert",
    "discovery-cert",
    "discovery-key",
    "discovery-server-name",
    "discovery-insecure-skip-tls-verify",
];

impl SavedFlags {
    /// Whether the flags say where the other members are found.
    pub(crate) fn has_source(&self) -> bool {
        SOURCE_FLAGS.iter().any(|flag| self.values.contains_key(*flag))
    }

    /// The flag that names a discovery service or an SRV domain, if there is one.
    pub(crate) fn discovery_flag(&self) -> Option<&'static str> {
        SOURCE_FLAGS
            .into_iter()
            .find(|it| *it != "initial-cluster" && self.values.contains_key(*it))
    }

    /// Whether the state is `existing`.
    pub(crate) fn only_joins(&self) -> bool {
        self.values.get(STATE).is_some_and(|state| state == "existing")
    }

    /// Whether a start with these flags writes its log without waiting for a peer or for its list.
    fn forms_at_once(&self) -> bool {
        let value = |flag| self.values.get(flag).map(String::as_str);
        value("initial-cluster").is_some()
            && value("initial-cluster-form") == Some("majority")
            && matches!(value(STATE), None | Some("new"))
    }

    /// Whether none of these flags selects another cluster than the `earlier` ones.
    pub(crate) fn agrees_with(&self, earlier: &Self) -> bool {
        self.keeps(SOURCE_FLAGS.into_iter().chain(SELECTORS), earlier)
    }

    /// Whether none of these flags gives the member other peer URLs than the `earlier` ones.
    pub(crate) fn keeps_peer_urls_of(&self, earlier: &Self) -> bool {
        self.keeps(["initial-advertise-peer-urls", "peer-addr"], earlier)
    }

    /// Whether each of the `names` is omitted here, or has its `earlier` value.
    fn keeps(&self, names: impl IntoIterator<Item = &'static str>, earlier: &Self) -> bool {
        names.into_iter().all(|flag| {
            let default = flags::find(flag).map_or("", |it| it.default);
            let before = earlier.values.get(flag).map_or(default, String::as_str);
            self.values.get(flag).is_none_or(|now| items(now) == items(before))
        })
    }
}

/// A script may list the same members in another order at each start.
fn items(list: &str) -> BTreeSet<&str> {
    list.split(',').collect()
}

impl Config {
    /// The given bootstrap flags, without passwords.
    pub(crate) fn flags_to_save(&self) -> SavedFlags {
        let mut saved = SavedFlags::default();
        for (flag, given) in self.bootstrap_flags.given.iter() {
            let is_saved = matches!(flag, "auto-join" | "peer-addr")
                || flags::find(flag).is_some_and(Flag::is_ignored_with_data);
            // A script may pass a variable that it has not set. Such a flag names no other members.
            if !is_saved || given.text.is_empty() && SOURCE_FLAGS.contains(&flag) {
                continue;
            }
            let has_password = self.bootstrap_flags.given.expose(flag) != given.text;
            let sets_tls = TLS_FLAGS.contains(&flag) && !flags::get(flag).is_default(&given.text);
            if has_password || sets_tls {
                saved.to_repeat.insert(flag.into());
            }
            saved.values.insert(flag.into(), given.text.clone());
        }
        saved
    }

    /// The `saved` flags that this start lacks. With `stays_founder`, they also replace its state.
    pub(crate) fn flags_to_resume(
        &self,
        saved: &SavedFlags,
        stays_founder: bool,
    ) -> Vec<(String, String)> {
        let given = self.flags_to_save();
        let mut resumed = saved.values.clone();
        // Without a source, an empty token is such an unset variable too.
        let overrides = |value: &String| !value.is_empty() || given.has_source();
        resumed.retain(|flag, _| !given.values.get(flag).is_some_and(overrides));
        if given.has_source() {
            // A start that repeats the list has dropped this flag on purpose.
            resumed.remove("auto-join");
        }
        if stays_founder {
            // The operator may have added a waiting member meanwhile, and `auto` fits both cases. But
            // `auto` waits for all founders, which a start that was only interrupted did not ask for.
            let state = if saved.forms_at_once() { "new" } else { "auto" };
            resumed.insert(STATE.into(), state.into());
        }
        resumed.into_iter().collect()
    }
}

/// A copy of `config`, as if these bootstrap flags had been given too.
pub fn with_resumed_flags(config: &Config, flags: &[(String, String)]) -> Config {
    let mut config = config.clone();
    config.change_bootstrap_flags(|given| {
        flags.iter().fold(given, |given, (flag, value)| given.flag(flag, value))
    });
    config
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    #[test]
    fn only_a_founder_that_never_waits_resumes_as_new() {
        let config = |settings| Config::validate(settings, [0; 32]).unwrap();
        let list = ("initial-cluster", "default=http://localhost:2380,b=http://b:2380");
        for ((source, value), form, state, expected) in [
            (list, "majority", "new", "new"),
            (list, "majority", "auto", "auto"),
            (list, "unanimous", "new", "auto"),
            (("discovery-srv", "example.com"), "majority", "new", "auto"),
        ] {
            let flags = Settings::new().flag(source, value).flag("initial-cluster-form", form);
            let saved = config(flags.clone().flag(STATE, state)).flags_to_save();
            let resumed = config(flags.flag(STATE, "existing")).flags_to_resume(&saved, true);
            assert_eq!(resumed, [(STATE.into(), expected.into())], "{source} {form} {state}");
        }
    }
}

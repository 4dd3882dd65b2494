//! Reads `-feature-gates NAME=true,NAME=false`, and the flags that the gates replaced.
//!
//! etcd refuses an unknown gate. Earlier releases of Quorate accepted any text, so an item that is
//! not understood is ignored with a warning. No gate restricts access.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::feature_gates::{ALL_ALPHA, ALL_BETA, FLAG, FeatureGate, GATES};
use super::{Scope, Settings, closest, grammar, sanitize};

impl Settings {
    /// Whether a gate is on. Its name in `-feature-gates` counts first, then its former flag, then
    /// `AllAlpha` or `AllBeta`, then its default.
    pub(crate) fn is_gate_on(&self, gate: FeatureGate) -> bool {
        let spec = &GATES[gate as usize];
        let former = || grammar::boolean(self.text(spec.former_flag?)?);
        let given = self.listed_gate(spec.name).or_else(former);
        given.or_else(|| self.listed_gate(spec.stage)).unwrap_or(spec.default)
    }

    /// The last value of a name in `-feature-gates`.
    fn listed_gate(&self, name: &str) -> Option<bool> {
        let items = grammar::list(self.text(FLAG)?).filter_map(|item| parse_item(item).ok());
        items.filter(|(other, _)| *other == name).last().map(|(_, is_on)| is_on)
    }

    /// The gates that `-feature-gates` changes without an effect, each with the reason.
    pub(super) fn gates_without_effect(&self) -> impl Iterator<Item = (&'static str, String)> {
        GATES.iter().filter_map(|spec| {
            let Scope::NoEffect { why } = spec.scope else { return None };
            let is_listed = self.listed_gate(spec.name).or_else(|| self.listed_gate(spec.stage));
            (is_listed? != spec.default && self.is_gate_on(spec.gate) != spec.default)
                .then(|| (why, format!("the feature gate {}", spec.name)))
        })
    }

    /// Warnings about ignored items of `-feature-gates`, and about flags that it overrides.
    pub(super) fn gate_notices(&self) -> Vec<String> {
        let location = self.location(FLAG);
        let ignored = grammar::list(self.text(FLAG).unwrap_or_default()).filter_map(|item| {
            Some(format!("{item:?} in {location} is ignored: {}", parse_item(item).err()?))
        });
        let overridden = GATES.iter().filter_map(|spec| {
            let former = spec.former_flag.filter(|former| self.given(former).is_some())?;
            self.listed_gate(spec.name)?;
            Some(format!("{} is ignored: {location} sets {}", self.location(former), spec.name))
        });
        ignored.chain(overridden).collect()
    }
}

/// Parses `NAME=BOOL` in any letter case, and returns the name as etcd spells it.
fn parse_item(item: &str) -> Result<(&'static str, bool), String> {
    let (name, value) = sanitize::strip(item).split_once('=').unwrap_or((item, ""));
    let (name, value) = (sanitize::strip(name), sanitize::strip(value));
    let names = || GATES.iter().map(|spec| spec.name).chain([ALL_ALPHA, ALL_BETA]);
    let Some(known) = names().find(|known| known.eq_ignore_ascii_case(name)) else {
        let suggestion = closest(name, names()).map(|other| format!(", perhaps {other}"));
        return Err(format!("unrecognized feature gate{}", suggestion.unwrap_or_default()));
    };
    let is_on = grammar::boolean(&value.to_ascii_lowercase());
    is_on.map(|is_on| (known, is_on)).ok_or_else(|| format!("write {known}=true or {known}=false"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    const GATE: FeatureGate = FeatureGate::LeaseCheckpoint;
    const FORMER: &str = "experimental-enable-lease-checkpoint";

    fn gates(list: &str) -> Settings {
        Settings::new().flag(FLAG, list)
    }

    #[test]
    fn every_gate_is_read_by_its_name_and_its_former_flag() {
        for spec in GATES {
            assert_eq!(Settings::new().is_gate_on(spec.gate), spec.default, "{}", spec.name);
            for is_on in [true, false] {
                assert_eq!(gates(&format!("{}={is_on}", spec.name)).is_gate_on(spec.gate), is_on);
                let Some(former) = spec.former_flag else { continue };
                let settings = Settings::new().flag(former, format!("{is_on}"));
                assert_eq!(settings.only(|flag| flag == FLAG).is_gate_on(spec.gate), is_on);
            }
        }
    }

    #[test]
    fn name_overrides_former_flag_which_overrides_stage() {
        assert!(gates("AllAlpha=true").is_gate_on(GATE));
        assert!(!gates("AllBeta=true").is_gate_on(GATE));
        assert!(!gates("LeaseCheckpoint=false,AllAlpha=true").is_gate_on(GATE));
        assert!(!gates("AllAlpha=true").flag(FORMER, "false").is_gate_on(GATE));
        let both = gates("LeaseCheckpoint=false").flag(FORMER, "true");
        assert!(!both.is_gate_on(GATE));
        let expected = format!("-{FORMER} is ignored: -feature-gates sets LeaseCheckpoint");
        assert_eq!(both.gate_notices(), [expected]);
    }

    #[test]
    fn case_blanks_and_quotes_do_not_matter() {
        for list in [
            " leasecheckpoint = TRUE ,",
            "'LeaseCheckpoint=1'",
            "LeaseCheckpoint=f,LeaseCheckpoint=t",
        ] {
            assert!(gates(list).is_gate_on(GATE), "{list}");
            assert_eq!(gates(list).gate_notices(), [""; 0], "{list}");
        }
    }

    #[test]
    fn bad_item_is_named_and_the_others_count() {
        let settings = gates("LeaseChekpoint=true,PriorityRequest,LeaseCheckpoint=true");
        let expected = [
            "\"LeaseChekpoint=true\" in -feature-gates is ignored: unrecognized feature gate, \
             perhaps LeaseCheckpoint",
            "\"PriorityRequest\" in -feature-gates is ignored: write PriorityRequest=true or \
             PriorityRequest=false",
            "the feature gate LeaseCheckpoint has no effect: the remaining TTL of long leases is \
             always kept",
        ];
        assert_eq!(settings.notices(), expected);
        assert!(Config::validate(settings, [0; 32]).is_ok());
    }
}

//! Tests the `experimental-` names of flags, and repeated feature gates.

use super::*;
use crate::config::arguments::Arguments;

const NEW: &str = "snapshot-catchup-entries";
const FORMER: &str = "experimental-snapshot-catchup-entries";

#[test]
fn former_name_sets_its_successor() {
    assert_eq!(validate(flag(FORMER, "7")).unwrap().storage.snapshot_catch_up_entries, 7);
    for (former, successor) in crate::config::deprecated::renamings() {
        let settings = from_env(former, "7").only(|flag| flag == successor);
        assert_eq!(settings.text(successor), Some("7"));
        assert_eq!(settings.effective(successor), ("7".into(), Origin::Derived(former)));
        assert_eq!(settings.location(successor), variable_name(former));
    }
}

#[test]
fn invalid_value_is_refused_under_the_given_name() {
    let expected = std::format!("invalid value \"x\" for flag -{FORMER}: parse error");
    assert_eq!(refusal_message(flag(FORMER, "x")), expected);
}

#[test]
fn new_name_overrides_former_name_unless_it_is_only_a_variable() {
    let both = flag(FORMER, "1").flag(NEW, "2");
    assert_eq!(both.value(NEW), "2");
    assert_eq!(both.notices(), [std::format!("-{FORMER} is ignored: -{NEW} is given")]);
    let mut mixed = flag(FORMER, "1");
    mixed.take_environment([(variable_name(NEW), "2".into())], |_| true);
    assert_eq!(mixed.value(NEW), "1");
    let expected = std::format!("ETCD_SNAPSHOT_CATCHUP_ENTRIES is ignored: -{FORMER} is given");
    assert_eq!(mixed.notices(), [expected]);
}

#[test]
fn repeated_feature_gates_are_joined() {
    let args = ["--feature-gates=A=true", "-feature-gates", "B=false"].map(String::from);
    let joined = std::vec![("feature-gates", "A=true,B=false".into())];
    assert_eq!(arguments::read(&args, flags::all()), Ok(Arguments::Flags(joined)));
}

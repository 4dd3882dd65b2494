//! Lists and finds the flags of all topics: those of etcd 2.0 to 3.7, and a few that Quorate adds.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use once_cell::race::OnceBox;

use super::{Flag, FlagGroup, TOPICS, deprecated, program};

fn tables() -> impl Iterator<Item = (FlagGroup, &'static [Flag])> {
    let others = [(FlagGroup::Deprecated, deprecated::FLAGS), (FlagGroup::Program, program::FLAGS)];
    TOPICS.iter().copied().chain(others)
}

/// All flags of a member, in the order of the help.
pub fn all() -> impl Iterator<Item = &'static Flag> {
    tables().flat_map(|(_, flags)| flags)
}

/// All flags of a member, by the heading under which the help lists them.
pub fn groups() -> Vec<(FlagGroup, Vec<&'static Flag>)> {
    let mut groups: Vec<(FlagGroup, Vec<&Flag>)> = Vec::new();
    for (group, flags) in tables() {
        match groups.last_mut() {
            Some((last, listed)) if *last == group => listed.extend(flags),
            _ => groups.push((group, flags.iter().collect())),
        }
    }
    groups
}

/// Finds a flag by its name.
pub fn find(name: &str) -> Option<&'static Flag> {
    static BY_NAME: OnceBox<BTreeMap<&str, &Flag>> = OnceBox::new();
    let table = || Box::new(all().map(|flag| (flag.name, flag)).collect());
    BY_NAME.get_or_init(table).get(name).copied()
}

/// Finds a flag that the code names, and that therefore must exist.
pub(super) fn get(name: &str) -> &'static Flag {
    find(name).unwrap_or_else(|| panic!("the flag -{name} does not exist"))
}

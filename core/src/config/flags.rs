//! The table of all server flags: those of etcd 2.0 to 3.7, and a few that Quorate adds.

mod clustering;
mod deprecated;
mod experimental;
mod limits;
mod logging;
mod member;
mod program;
mod proxy;
mod security;
mod storage;
mod v3;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

pub use clustering::CLUSTERING;
pub(crate) use clustering::DEFAULT_CLUSTER_TOKEN;
pub use deprecated::DEPRECATED;
pub(super) use deprecated::{former_name, renamings};
pub use limits::LIMITS;
pub use logging::LOGGING;
pub use member::MEMBER;
use once_cell::race::OnceBox;
pub use program::{PROGRAM, UNSAFE};
pub use proxy::PROXY;
pub use security::SECURITY;
pub use storage::STORAGE;
pub use v3::V3;

use super::{Flag, FlagGroup};

/// All flags of a member, by the heading under which the help lists them.
pub const FLAGS: [(FlagGroup, &[Flag]); 11] = [
    (FlagGroup::Member, MEMBER),
    (FlagGroup::Storage, STORAGE),
    (FlagGroup::Clustering, CLUSTERING),
    (FlagGroup::Proxy, PROXY),
    (FlagGroup::Security, SECURITY),
    (FlagGroup::Limits, LIMITS),
    (FlagGroup::Logging, LOGGING),
    (FlagGroup::Unsafe, UNSAFE),
    (FlagGroup::V3, V3),
    (FlagGroup::Deprecated, DEPRECATED),
    (FlagGroup::Program, PROGRAM),
];

/// All flags of a member, in the order of the help.
pub fn all() -> impl Iterator<Item = &'static Flag> {
    FLAGS.iter().flat_map(|(_, flags)| flags.iter())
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

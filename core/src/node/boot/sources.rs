//! Where the member list of a first start comes from: the flags, a discovery service, DNS, or the
//! cluster that `quorate join` names. Everything after that is the same for each source.

pub(super) mod discovering;
pub(super) mod enroll;
pub(super) mod list_check;
pub(super) mod new_cluster;
pub(crate) mod srv;

//! The releases of Quorate itself. [`version`](super::version) has the numbers of etcd's.

use alloc::format;
use alloc::string::String;

use super::id::MemberId;
use super::version::Version;

/// The version of this release. It rises whenever a file format or the peer protocol changes.
pub(crate) const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The version of a Quorate member that reports none.
pub(crate) const UNREPORTED_RELEASE: Version = Version::new(0, 1, 0);

/// The first release that applies the entries of the [safeguards](super::safeguards).
pub(crate) const FIRST_WITH_SAFEGUARDS: Version = Version::new(0, 10, 0);

/// Why a member of an earlier release is refused, for its own log and for those of its peers.
pub(crate) fn lacks_safeguards(member: MemberId) -> String {
    format!(
        "member {member} is too old: this cluster has raised its revisions or has a peer secret, \
         which its release would ignore. Upgrade it to Quorate {RELEASE}"
    )
}

/// Why a member without the v3 API is refused, for its own log and for those of its peers.
pub(crate) fn lacks_v3(member: MemberId) -> String {
    format!(
        "member {member} is too old: this cluster has enabled the v3 API, which its release \
         lacks. Upgrade it to Quorate {RELEASE}"
    )
}

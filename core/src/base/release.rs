//! The releases of Quorate itself. [`version`](super::version) has the numbers of etcd's.

use alloc::format;
use alloc::string::String;

use super::id::MemberId;
use super::version::Version;

/// The version of this release. It rises whenever a file format or the peer protocol changes.
pub(crate) const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// [`RELEASE`] as numbers.
pub(crate) const THIS_RELEASE: Version = Version::new(
    number(env!("CARGO_PKG_VERSION_MAJOR")),
    number(env!("CARGO_PKG_VERSION_MINOR")),
    number(env!("CARGO_PKG_VERSION_PATCH")),
);

const fn number(digits: &str) -> u16 {
    let Ok(number) = u16::from_str_radix(digits, 10) else { panic!("Cargo checks the version") };
    number
}

/// The oldest release that may run beside this one. The data of older ones still opens.
///
/// A leader of 0.5 or 0.6 renews leases without a quorum, and relies on its peers to delay revocations
/// after an election. This release does not, so a revoked lease could be renewed.
pub(crate) const OLDEST_PEER: Version = Version::new(0, 7, 0);

/// The first release that refuses a peer before [`OLDEST_PEER`].
pub(crate) const FIRST_WITH_OLDEST_PEER: Version = Version::new(0, 10, 0);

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

/// Why a member of a release before [`OLDEST_PEER`] is refused, for its own log and for those of its
/// peers. `member` is its name, or else its ID.
pub(crate) fn below_oldest_peer(member: &str, release: Version) -> String {
    format!(
        "member {member} runs Quorate {release}, and this release needs {OLDEST_PEER} or later beside \
         it. Upgrade all members to 0.9.6 first, or stop them all and upgrade them together"
    )
}

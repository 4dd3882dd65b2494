//! Who is in the cluster?
//!
//! - [`peers`] records the data directory of each peer, and admits or refuses its messages.
//! - [`peer_secret`] keeps strangers from the peer port while auth is on.
//! - [`origin`] stops a founder whose cluster duplicates an earlier one.
//! - [`founders`] lets empty founders find a cluster that has none of them.
//! - [`promote`] makes voters of the learners that have caught up.
//! - [`successors`] removes a silent member once a learner can take its place.
//! - [`progress`] reports what the leader knows of each member.
//! - [`move_request`] and [`move_checks`] publish the new peer URLs of a member that has moved.
//! - [`duplicate_check`] stops the process that such a member has left behind.
//! - [`versions`] tracks what the members run, and raises the cluster version.
//! - [`migration`] finishes a migration from etcd, and keeps it safe until then.

pub(super) mod duplicate_check;
pub(super) mod founders;
pub(super) mod learner_links;
pub(super) mod migration;
pub(super) mod move_checks;
pub(super) mod move_request;
pub(super) mod origin;
pub(super) mod peer_secret;
pub(super) mod peers;
pub(super) mod priorities;
pub(super) mod progress;
pub(super) mod promote;
pub(super) mod successors;
pub(super) mod versions;

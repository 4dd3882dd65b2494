//! Models of everything around a member: clocks, disks, the network, DNS, certificates, a discovery
//! service, etcd members, and the requests of clients.
//!
//! The models are pure: time and randomness are arguments. So every world can use them.

pub(crate) mod archive;
pub mod certificates;
pub(crate) mod clock;
pub mod discovery;
pub mod disk;
pub mod dns;
pub(crate) mod etcd;
pub mod machine;
pub(crate) mod mapped;
pub(crate) mod members;
pub(crate) mod network;
pub mod requests;
pub(crate) mod thresholds;

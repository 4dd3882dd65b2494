//! etcd's discovery protocols, by which members that do not know each other form a cluster.
//!
//! The service is any server with the v2 or the v3 API. A token is a key prefix, below which
//! `_config/size` holds the size of the cluster. Each member registers by creating a key there. The
//! first `size` registrations form the cluster, so all members derive the same initial cluster. The
//! token serves as the cluster token. The two protocols differ only in their requests.
//!
//! [`DiscoveryClient`] is the client's state machine; [`crate::api::discovery_service`] implements
//! a public service.

mod client;
mod query;
mod refusals;
mod registered;
mod registration;
pub(crate) mod response;
mod token;
mod v2;
mod v3;

pub use client::DiscoveryClient;
pub(crate) use query::WATCH_TIMEOUT;
pub use registration::Registration;
pub use response::{DiscoveryEntry, TokenListing};
pub use token::DiscoveryToken;
pub(crate) use token::V3Options;

use crate::base::error::Refusal;
use crate::state::cluster::list::InitialCluster;

/// What the registrations so far mean for this member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiscoveryStatus {
    /// Not all members have registered yet.
    Wait,
    /// This member may register. Persist its registration, then call [`DiscoveryClient::register`].
    Register,
    /// All members have registered.
    Complete(InitialCluster),
    /// These other members have filled the cluster. This process exits with the given startup
    /// error, unless proxy fallback is enabled.
    Full(InitialCluster, Refusal),
}

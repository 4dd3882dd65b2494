//! The discovery service of etcd's v2 API, through which members that do not know each other form a
//! cluster.
//!
//! The service is any store that speaks the v2 API. A token is a directory in it. The key
//! `_config/size` below it has the number of members that the cluster will have. Each member that
//! registers creates a key beside it. The first ones, up to that number, are the cluster; later
//! ones are too late. So all members derive the same list from the same directory. The URL of the
//! token is the token of the cluster.
//!
//! [`DiscoveryClient`] is the client, as a state machine; [`service`] is a public service.

mod client;
mod refusals;
mod registered;
mod registration;
pub(crate) mod response;
mod token;

pub use crate::compat::discovery::*;
pub use client::DiscoveryClient;
pub use registration::Registration;
pub use response::{DiscoveryEntry, TokenListing};
pub use token::DiscoveryToken;

use crate::base::error::Refusal;
use crate::state::cluster::list::InitialCluster;

/// What follows from the registrations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiscoveryStatus {
    /// Members are missing.
    Wait,
    /// There is a place for this member: once its registration is recorded, call
    /// [`DiscoveryClient::register`].
    Register,
    /// All members are registered: these.
    Complete(InitialCluster),
    /// Other members have taken all places: these. The refusal is for a start that cannot go on as
    /// a proxy.
    Full(InitialCluster, Refusal),
}

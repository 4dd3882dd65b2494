//! DNS queries and their results as data.
//!
//! A name that does not exist differs from a failed lookup: only the former is a definitive result.

pub mod resolv_conf;

use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// A DNS query.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DnsQuery {
    /// The addresses of a host: A and AAAA. An IP address resolves to itself.
    Addresses(Arc<str>),
    /// The servers of a service: SRV (RFC 2782). A trailing dot marks the name as fully qualified;
    /// without it, the machine's search domains apply too.
    Services(Arc<str>),
}

/// The records that a query returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DnsRecords {
    /// Addresses; at least one.
    Addresses(Vec<IpAddr>),
    /// Servers, in no particular order; at least one.
    Services(Vec<SrvRecord>),
}

/// One SRV record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SrvRecord {
    /// The host, without the trailing dot. Empty if the record says that there is no such service.
    pub target: String,
    /// The port.
    pub port: u16,
    /// Servers with a lower priority are tried first.
    pub priority: u16,
    /// The share of this server among those of the same priority.
    pub weight: u16,
}

/// Why a query returned no records.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum DnsError {
    /// There is no such name, or it has no record of that type.
    #[error("no such name")]
    Absent,
    /// The lookup failed. The message names the cause: SERVFAIL, a timeout, no resolver.
    #[error("{0}")]
    Failed(String),
}

/// The result of a query.
pub type DnsResult = Result<DnsRecords, DnsError>;

/// Returns the addresses in the result of a query for `host`, as text.
///
/// # Errors
/// The result has no addresses; the message says why.
pub fn addresses(host: &str, result: DnsResult) -> Result<Vec<String>, String> {
    match result {
        Ok(DnsRecords::Addresses(found)) => Ok(found.iter().map(IpAddr::to_string).collect()),
        Ok(DnsRecords::Services(_)) => Err(alloc::format!("cannot resolve {host}: no address")),
        Err(error) => Err(alloc::format!("cannot resolve {host}: {error}")),
    }
}

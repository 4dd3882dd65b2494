//! DNS as data: queries and answers.
//!
//! An absent name and a failed look-up are different results. The first is an answer that decisions
//! can rest on. After the second, the question is still open.

pub mod resolv_conf;

use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

pub use crate::compat::base::dns::*;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// A query.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DnsQuery {
    /// The addresses of a host: A and AAAA. An IP address resolves to itself.
    Addresses(Arc<str>),
    /// The servers of a service: SRV (RFC 2782). A dot at the end marks the name as complete;
    /// without it, the search domains of the machine apply too.
    Services(Arc<str>),
}

/// An answer.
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
    /// The host as the record spells it, without a dot at its end. Empty if the record says that
    /// there is no such service.
    pub target: String,
    /// The port.
    pub port: u16,
    /// Servers with a lower priority are asked first.
    pub priority: u16,
    /// The share of this server among those of the same priority.
    pub weight: u16,
}

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum DnsError {
    /// There is no such name, or it has no record of that type.
    #[error("no such name")]
    Absent,
    /// The look-up failed, with the cause in words: SERVFAIL, a timeout, no resolver.
    #[error("{0}")]
    Failed(String),
}

/// The result of a query.
pub type DnsResult = Result<DnsRecords, DnsError>;

/// The addresses of `host` in an answer, as text.
///
/// # Errors
/// The answer has no addresses. The text says why.
pub fn addresses(host: &str, result: DnsResult) -> Result<Vec<String>, String> {
    match result {
        Ok(DnsRecords::Addresses(found)) => Ok(found.iter().map(IpAddr::to_string).collect()),
        Ok(DnsRecords::Services(_)) => Err(alloc::format!("cannot resolve {host}: no address")),
        Err(error) => Err(alloc::format!("cannot resolve {host}: {error}")),
    }
}

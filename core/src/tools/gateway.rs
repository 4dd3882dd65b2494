//! The decisions of `quorate gateway`, a TCP relay: which members it knows, and which of them gets a
//! connection.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::client::srv;
use crate::base::dns::{DnsError, DnsRecords, DnsResult, SrvRecord};
use crate::base::error::Refusal;
use crate::base::rng::{Rng, RngStream};
use crate::base::url::{Scheme, Url};
use crate::config::gateway::GatewayConfig;
use crate::interface::ListenError;

/// Among endpoints with a weight, those without one get one connection in this many (RFC 2782).
const UNWEIGHTED_ODDS: u64 = 100;

/// A member to which connections are relayed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GatewayEndpoint {
    /// Its address.
    pub url: Url,
    /// The name that its certificate must have, if the gateway verifies it.
    pub server_name: Option<String>,
    priority: u16,
    weight: u16,
    state: EndpointState,
}

/// The states in the order in which endpoints are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EndpointState {
    Active,
    /// A connection has failed. The endpoint is used only if no active one can be reached.
    Inactive,
    /// Its certificate has never been accepted, so it is not used.
    Unverified,
}

/// The endpoints of `-endpoints`.
pub fn listed_endpoints(config: &GatewayConfig) -> Vec<GatewayEndpoint> {
    let state = EndpointState::Active;
    let endpoint = |url| GatewayEndpoint { url, server_name: None, priority: 0, weight: 0, state };
    config.endpoints.iter().cloned().map(endpoint).collect()
}

/// The SRV names to look up. Without `-insecure-discovery`, only the one for TLS counts.
pub fn srv_names(config: &GatewayConfig) -> Vec<String> {
    let names = config.domain.iter().flat_map(|domain| srv::names(domain, &config.service));
    let usable = names.filter(|(scheme, _)| *scheme == Scheme::Https || config.is_insecure);
    usable.map(|(_, name)| name).collect()
}

/// The endpoints in the result of looking up one of the [`srv_names`].
///
/// # Errors
/// The lookup failed. A name that does not exist has no endpoints.
pub fn discovered_endpoints(
    config: &GatewayConfig,
    name: &str,
    result: DnsResult,
) -> Result<Vec<GatewayEndpoint>, Refusal> {
    let records = match result {
        Ok(DnsRecords::Services(records)) => records,
        Ok(DnsRecords::Addresses(_)) | Err(DnsError::Absent) => Vec::new(),
        Err(error) => {
            return Err(Refusal::new(format!("cannot look up {name}: {error}"))
                .hint("check the name server, or list the members in -endpoints instead"));
        }
    };
    let verifies = config.ca_file.is_some() && !config.is_insecure;
    let server_name = config.domain.clone().filter(|_| verifies);
    let state = if verifies { EndpointState::Unverified } else { EndpointState::Active };
    // An empty target means that the service is not available.
    let records = records.into_iter().filter(|record| !record.target.is_empty());
    let endpoints = records.filter_map(|SrvRecord { target, port, priority, weight }| {
        let url = Url::parse(&format!("http://{target}:{port}")).ok()?;
        Some(GatewayEndpoint { url, server_name: server_name.clone(), priority, weight, state })
    });
    Ok(endpoints.collect())
}

/// The error if a gateway has no usable endpoint.
pub fn no_endpoints(config: &GatewayConfig) -> Refusal {
    let refusal = Refusal::new("no endpoints found");
    let names = srv_names(config).join(" or ");
    let refusal = match (&config.domain, &config.ca_file) {
        (None, _) => return refusal.hint("list the members in -endpoints"),
        (Some(domain), Some(file)) if !config.is_insecure => refusal.hint(format!(
            "no target of {names} presented a certificate for {domain} from a CA in {file}"
        )),
        (Some(_), _) => refusal.hint(format!("there are no SRV records {names}")),
    };
    refusal.hint(match config.is_insecure {
        true => "create the records, or list the members in -endpoints",
        false => "list the members in -endpoints, or set -insecure-discovery to accept all records",
    })
}

/// The error if a gateway cannot listen.
pub fn cannot_listen(error: ListenError) -> Refusal {
    let (ListenError::Address(cause)
    | ListenError::Overlap(cause)
    | ListenError::Certificate(cause)) = error;
    Refusal::new(cause).hint("set -listen-addr to an address of this machine with a free port")
}

/// Checks that connections to `endpoint`, which resolved to `addresses`, do not come back to a
/// gateway that listens at `listen` on the `bound` addresses.
///
/// # Errors
/// They would.
pub fn check_loop(
    endpoint: &Url,
    addresses: &[IpAddr],
    listen: &Url,
    bound: &[IpAddr],
) -> Result<(), Refusal> {
    let reaches = |address: &&IpAddr| {
        let address = address.to_canonical();
        bound.iter().map(IpAddr::to_canonical).any(|own| {
            own == address
                || own.is_unspecified() && (address.is_loopback() || address.is_unspecified())
                || own.is_loopback() && address.is_unspecified()
        })
    };
    let resolved = addresses.iter().find(reaches).filter(|_| endpoint.port() == listen.port());
    if resolved.is_none() && endpoint.canonical() != listen.canonical() {
        return Ok(());
    }
    let resolved = resolved.map_or_else(|| endpoint.host().into(), IpAddr::to_string);
    Err(Refusal::new(format!(
        "SRV or endpoint ({}->{resolved}) should not resolve to the gateway listen addr ({})",
        address(endpoint),
        address(listen)
    ))
    .hint("the gateway would relay connections to itself: list only members, or use another port"))
}

/// Formats an endpoint as in the gateway's flags.
pub fn address(url: &Url) -> &str {
    url.as_str().strip_prefix("http://").unwrap_or_else(|| url.as_str())
}

/// Chooses the endpoint of each connection: the lowest priority first, and within it by weight, or
/// in turn if there are no weights. Endpoints are identified by their index.
#[derive(Debug)]
#[non_exhaustive]
pub struct Balancer {
    endpoints: Vec<GatewayEndpoint>,
    rng: Rng,
    turn: usize,
}

impl Balancer {
    /// Creates a balancer. `seed` is random bytes from the platform.
    pub fn new(endpoints: Vec<GatewayEndpoint>, seed: [u8; 32]) -> Self {
        Self { endpoints, rng: Rng::new(seed, RngStream::Proxy), turn: 0 }
    }

    /// All endpoints.
    pub fn endpoints(&self) -> &[GatewayEndpoint] {
        &self.endpoints
    }

    /// Whether there is an endpoint that [`Self::pick`] may return.
    pub fn is_usable(&self) -> bool {
        self.endpoints.iter().any(|endpoint| endpoint.state != EndpointState::Unverified)
    }

    /// Returns the next endpoint for a connection, for which those in `tried` have failed. Unlike in
    /// etcd, inactive endpoints are the last resort, so that clients need not wait for the retry
    /// delay after the whole cluster was down.
    pub fn pick(&mut self, tried: &[usize]) -> Option<usize> {
        let rank = |at: usize| (self.endpoints[at].state, self.endpoints[at].priority);
        let untried = || (0..self.endpoints.len()).filter(|at| !tried.contains(at));
        let best = untried().map(rank).min().filter(|best| best.0 != EndpointState::Unverified)?;
        let weight = |at: &usize| u64::from(self.endpoints[*at].weight);
        let (weighted, unweighted): (Vec<usize>, Vec<usize>) =
            untried().filter(|at| rank(*at) == best).partition(|at| weight(at) > 0);
        if weighted.is_empty() || !unweighted.is_empty() && self.rng.below(UNWEIGHTED_ODDS) == 0 {
            let picked = unweighted[self.turn % unweighted.len()];
            self.turn = self.turn.wrapping_add(1);
            return Some(picked);
        }
        let chosen = self.rng.below(weighted.iter().map(weight).sum());
        let mut sum = 0;
        weighted.into_iter().find(|at| {
            sum += weight(at);
            chosen < sum
        })
    }

    /// The endpoints to check after each retry delay.
    pub fn to_probe(&self) -> Vec<usize> {
        let all = 0..self.endpoints.len();
        all.filter(|at| self.endpoints[*at].state != EndpointState::Active).collect()
    }

    /// Records that an endpoint was reached. Returns true if it was not active before.
    pub fn record_success(&mut self, at: usize) -> bool {
        let state = &mut self.endpoints[at].state;
        core::mem::replace(state, EndpointState::Active) != EndpointState::Active
    }

    /// Records that an endpoint could not be reached. Returns true if it was active before.
    pub fn record_failure(&mut self, at: usize) -> bool {
        let state = &mut self.endpoints[at].state;
        let was_active = *state == EndpointState::Active;
        *state = EndpointState::Inactive.max(*state);
        was_active
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(flags: &[(&str, &'static str)]) -> GatewayConfig {
        let given = |name: &str| flags.iter().find(|it| it.0 == name).map(|it| it.1);
        GatewayConfig::parse(|name| {
            given(name).or_else(|| (name == "discovery-srv").then_some("d"))
        })
        .unwrap()
    }

    /// A balancer for records with these priorities and weights.
    fn balancer(config: &GatewayConfig, records: &[(u16, u16)]) -> Balancer {
        let record =
            |&(priority, weight)| SrvRecord { target: "a".into(), port: 1, priority, weight };
        let records = DnsRecords::Services(records.iter().map(record).collect());
        Balancer::new(discovered_endpoints(config, "name", Ok(records)).unwrap(), [0; 32])
    }

    fn counts<const N: usize>(balancer: &mut Balancer) -> [usize; N] {
        let mut counts = [0; N];
        (0..12_000).for_each(|_| counts[balancer.pick(&[]).unwrap()] += 1);
        counts
    }

    #[test]
    fn lowest_priority_gets_connections_in_turn() {
        let mut balancer = balancer(&config(&[]), &[(2, 0), (1, 0), (1, 0)]);
        assert_eq!(counts(&mut balancer), [0, 6000, 6000]);
        assert!(balancer.record_failure(1) && !balancer.record_failure(1));
        assert_eq!(counts(&mut balancer), [0, 0, 12_000]);
        assert_eq!(
            [&[2][..], &[2, 0], &[2, 0, 1]].map(|it| balancer.pick(it)),
            [Some(0), Some(1), None]
        );
        assert_eq!(balancer.to_probe(), [1]);
        assert!(balancer.record_success(1) && !balancer.record_success(1));
        assert_eq!(counts(&mut balancer), [0, 6000, 6000]);
    }

    #[test]
    fn connections_follow_the_weights() {
        let [one, three, none] = counts(&mut balancer(&config(&[]), &[(0, 1), (0, 3), (0, 0)]));
        assert!((2700..3300).contains(&one) && (8600..9200).contains(&three), "{one} {three}");
        assert!((60..200).contains(&none), "{none}");
    }

    #[test]
    fn endpoint_is_unused_until_its_certificate_is_verified() {
        let mut balancer = balancer(&config(&[("trusted-ca-file", "ca")]), &[(0, 0)]);
        assert_eq!(balancer.endpoints()[0].server_name.as_deref(), Some("d"));
        balancer.record_failure(0);
        assert_eq!((balancer.is_usable(), balancer.pick(&[])), (false, None));
        balancer.record_success(0);
        assert_eq!(balancer.pick(&[]), Some(0));
    }

    #[test]
    fn plaintext_records_need_insecure_discovery() {
        assert_eq!(srv_names(&config(&[])), ["_etcd-client-ssl._tcp.d"]);
        let insecure = config(&[("insecure-discovery", "true"), ("discovery-srv-name", "n")]);
        assert_eq!(srv_names(&insecure), ["_etcd-client-ssl-n._tcp.d", "_etcd-client-n._tcp.d"]);
    }

    #[test]
    fn endpoint_that_reaches_the_gateway_is_refused() {
        for (port, resolved, bound, loops) in [
            (1, "10.0.0.1", "10.0.0.1", true),
            (1, "127.0.0.1", "::", true),
            (1, "0.0.0.0", "127.0.0.1", true),
            (2, "10.0.0.1", "10.0.0.1", false),
            (1, "10.0.0.2", "10.0.0.1", false),
            (1, "10.0.0.2", "::", false),
        ] {
            let endpoint = Url::parse(&format!("http://member:{port}")).unwrap();
            let listen = Url::parse("http://gateway:1").unwrap();
            let [addresses, own] = [resolved, bound].map(|ip| [ip.parse().unwrap()]);
            let checked = check_loop(&endpoint, &addresses, &listen, &own);
            assert_eq!(checked.is_err(), loops, "{resolved}:{port} {bound}");
        }
    }
}

//! Builds hickory resolvers that query name servers directly.

use std::env;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use hickory_resolver::Resolver;
use hickory_resolver::config::{LookupIpStrategy, NameServerConfig, ResolverConfig, ResolverOpts};
use quorate_core::base::dns::DnsError;
use quorate_core::base::dns::resolv_conf::{NameServer, ResolvConf};

use super::failure;
use super::zoned::ZoneAwareProvider;

/// Timeout and number of attempts for each name server, unless resolv.conf sets them.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
const QUERY_ATTEMPTS: usize = 2;

const RESOLV_CONF: &str = "/etc/resolv.conf";
const HOSTNAME_FILE: &str = "/proc/sys/kernel/hostname";
const DNS_PORT: u16 = 53;

/// Returns a resolver that queries only `server`.
pub(super) fn for_server(server: SocketAddr) -> Result<Resolver<ZoneAwareProvider>, DnsError> {
    resolver(&[server], options())
}

/// Returns a resolver for each attempt at the system's name servers, and the search list for `name`.
/// One resolver for all servers would spend its whole timeout on a silent first one.
pub(super) fn from_resolv_conf(
    name: &str,
) -> Result<(Vec<Resolver<ZoneAwareProvider>>, Vec<String>), DnsError> {
    let conf = ResolvConf::read(&read_resolv_conf(), &host_name());
    let servers: Vec<SocketAddr> = conf.servers.iter().filter_map(address).collect();
    let mut options = options();
    options.timeout = conf.timeout.unwrap_or(QUERY_TIMEOUT);
    // hickory counts only the retries.
    options.attempts = 0;
    let attempts = servers.repeat(conf.attempts.unwrap_or(QUERY_ATTEMPTS));
    let resolvers = attempts.into_iter().map(|server| resolver(&[server], options.clone()));
    Ok((resolvers.collect::<Result<_, _>>()?, conf.names(name)))
}

/// Reads resolv.conf and appends the environment's overrides. A missing file counts as empty.
fn read_resolv_conf() -> String {
    let mut text = std::fs::read(RESOLV_CONF)
        .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        .unwrap_or_default();
    for (variable, keyword) in [("LOCALDOMAIN", "search"), ("RES_OPTIONS", "options")] {
        if let Ok(value) = env::var(variable) {
            text.push_str(&format!("\n{keyword} {}", value.replace('\n', " ")));
        }
    }
    text
}

fn host_name() -> String {
    std::fs::read_to_string(HOSTNAME_FILE).unwrap_or_default().trim().to_owned()
}

/// Returns `None` if the server's network interface does not exist.
fn address(server: &NameServer) -> Option<SocketAddr> {
    match &server.zone {
        None => Some(SocketAddr::new(server.address, DNS_PORT)),
        // This only parses: `host` is an address, not a name.
        Some(zone) => {
            let host = format!("{}%{zone}", server.address);
            (host.as_str(), DNS_PORT).to_socket_addrs().ok()?.next()
        }
    }
}

fn config(server: &SocketAddr) -> NameServerConfig {
    let mut config = NameServerConfig::udp_and_tcp(server.ip());
    for connection in &mut config.connections {
        connection.port = server.port();
    }
    config
}

fn options() -> ResolverOpts {
    let mut options = ResolverOpts::default();
    options.timeout = QUERY_TIMEOUT;
    options.attempts = QUERY_ATTEMPTS;
    options.cache_size = 0;
    options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
    options
}

fn resolver(
    servers: &[SocketAddr],
    options: ResolverOpts,
) -> Result<Resolver<ZoneAwareProvider>, DnsError> {
    let config = ResolverConfig::from_name_servers(servers.iter().map(config).collect());
    Resolver::builder_with_config(config, ZoneAwareProvider::new(servers))
        .with_options(options)
        .build()
        .map_err(|error| failure(&error))
}

//! `--discovery-srv`: finds the cluster's endpoints in DNS SRV records.

use quorate_core::base::dns::{DnsQuery, DnsRecords};
use quorate_core::base::url::Scheme;
use quorate_core::tools::client::srv;
use quorate_shell::Platform;

use crate::console::Console;
use crate::failure::CliError;
use crate::settings::Settings;

/// Returns the URLs in the domain's SRV records. Those without TLS need `--insecure-discovery`, and
/// never count if the user has asked for TLS: anyone who can forge a DNS response would get the password.
pub(crate) async fn endpoints<P: Platform>(
    platform: &P,
    console: Console,
    domain: &str,
    settings: &Settings,
) -> Result<Vec<String>, CliError> {
    let mut found = Vec::new();
    let mut causes = Vec::new();
    let mut has_ignored = false;
    for (scheme, name) in srv::names(domain, &settings.srv_name_suffix) {
        let services = match platform.resolve(DnsQuery::Services(name.as_str().into())).await {
            Ok(DnsRecords::Services(services)) => services,
            Ok(DnsRecords::Addresses(_)) => Vec::new(),
            Err(failure) => {
                causes.push(format!("lookup {name}: {failure}"));
                continue;
            }
        };
        for url in srv::urls(scheme, services) {
            if scheme == Scheme::Http && (settings.wants_tls || !settings.insecure_discovery) {
                has_ignored = true;
                console.eprint(format!("ignoring discovered insecure endpoint {url:?}\n"));
            } else {
                found.push(url);
            }
        }
    }
    if let [secure, plain] = causes.as_slice() {
        return Err(CliError::new(format!("dns lookup errors: {secure} and {plain}\n")));
    }
    // The default endpoint would take their place, and may belong to another cluster.
    if found.is_empty() && has_ignored {
        let remedy = match settings.wants_tls {
            true => "remove the TLS flags and their variables",
            false => "add --insecure-discovery",
        };
        return Err(CliError::new(format!(
            "--discovery-srv: {domain} lists no endpoint with TLS\n"
        ))
        .hint("publish the records _etcd-client-ssl._tcp")
        .hint(format!("if the cluster has no TLS, {remedy}")));
    }
    Ok(found)
}

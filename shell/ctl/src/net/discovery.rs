//! `--discovery-srv`: finds the cluster's endpoints in DNS SRV records.

use quorate_core::base::dns::{DnsQuery, DnsRecords};
use quorate_core::base::url::Scheme;
use quorate_core::tools::client::srv;
use quorate_shell::Platform;

use crate::console::Console;
use crate::failure::CliError;
use crate::settings::Settings;

/// Returns the URLs in the domain's SRV records. Those without TLS need `--insecure-discovery`.
pub(crate) async fn endpoints<P: Platform>(
    platform: &P,
    console: Console,
    domain: &str,
    settings: &Settings,
) -> Result<Vec<String>, CliError> {
    let mut found = Vec::new();
    let mut causes = Vec::new();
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
            if scheme == Scheme::Http && !settings.insecure_discovery {
                console.eprint(format!("ignoring discovered insecure endpoint {url:?}\n"));
            } else {
                found.push(url);
            }
        }
    }
    if let [secure, plain] = causes.as_slice() {
        return Err(CliError::new(format!("dns lookup errors: {secure} and {plain}\n")));
    }
    Ok(found)
}

//! Creates discovery tokens in a separate cluster, and starts members that use them.

use std::process::Command;

use super::client::Client;
use super::cluster::Cluster;

/// Creates a token for `size` members, as etcd's Clustering Guide does with curl. Returns its URL.
pub(crate) fn create_token(service: &Cluster, name: &str, size: &str) -> String {
    let path = format!("/v2/keys/discovery/{name}");
    let url = service.url(0, &format!("{path}/_config/size"));
    service.client.put(&url, &format!("value={size}")).expect("the service answers").ok();
    service.url(0, &path)
}

/// The registrations of a token, in their order.
pub(crate) fn registrations(service: &Cluster, url: &str) -> Vec<String> {
    registrations_at(&service.client, url)
}

/// Like [`registrations`], for any discovery service.
pub(crate) fn registrations_at(client: &Client, url: &str) -> Vec<String> {
    let response = client.get(&format!("{url}?sorted=true")).expect("the service answers");
    let nodes = response.at("/node/nodes");
    let mut nodes: Vec<_> = nodes.as_array().into_iter().flatten().collect();
    nodes.sort_by_key(|node| node["createdIndex"].as_u64());
    nodes.iter().map(|node| node["value"].as_str().expect("a value").to_owned()).collect()
}

/// The command line of a member that uses a token.
pub(crate) fn discovery_command(cluster: &Cluster, member: usize, url: &str) -> Command {
    let mut command = cluster.command(member);
    command.args(["-discovery", url]);
    command
}

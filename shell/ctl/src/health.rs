//! `cluster-health`: asks each member whether it is healthy.

use std::time::Duration;

use quorate_shell::Platform;
use serde_json::Value;

use crate::console::Console;
use crate::failure::{CliError, NOT_HEALTHY, RequestError};
use crate::net::{ClusterClient, Member, Request};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Prints the health of each member, once or every [`CHECK_INTERVAL`].
pub(crate) async fn print<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    forever: bool,
) -> Result<(), CliError> {
    let members = cluster.members().await.and_then(|members| {
        // A check of no members would pass.
        if members.is_empty() { Err(RequestError::new("the list is empty")) } else { Ok(members) }
    });
    let members = members.map_err(|error| {
        console.println("cluster may be unhealthy: failed to list members");
        error.into_server_error()
    })?;
    loop {
        let mut healthy = 0;
        for member in &members {
            healthy += usize::from(check_member(cluster, console, member).await);
        }
        console.println(match healthy {
            healthy if healthy == members.len() => "cluster is healthy",
            0 => "cluster is unavailable",
            _ => "cluster is degraded",
        });
        if !forever {
            let failure = CliError::with_status(NOT_HEALTHY, String::new());
            return if healthy == members.len() { Ok(()) } else { Err(failure) };
        }
        console.println("\nnext check after 10 second...\n");
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Tries a member's client URLs in turn. Returns whether the member is healthy.
async fn check_member<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    member: &Member,
) -> bool {
    let Member { id, client_urls, .. } = member;
    if client_urls.is_empty() {
        console.println(format!("member {id} is unreachable: no available published client urls"));
        return false;
    }
    for url in client_urls {
        let response = cluster.send_to(url, &Request::get("/health")).await;
        let health = response.and_then(|response| {
            let body: Value =
                serde_json::from_slice(&response.body).map_err(|error| error.to_string())?;
            Ok(body["health"] == "true" || body["health"] == true)
        });
        match health {
            Ok(healthy) => {
                let state = if healthy { "healthy" } else { "unhealthy" };
                console.println(format!("member {id} is {state}: got {state} result from {url}"));
                return healthy;
            }
            Err(cause) => console.println(format!(
                "failed to check the health of member {id} on {url}: Get \"{url}/health\": {cause}"
            )),
        }
    }
    let urls = client_urls.join(" ");
    console.println(format!("member {id} is unreachable: [{urls}] are all unreachable"));
    false
}

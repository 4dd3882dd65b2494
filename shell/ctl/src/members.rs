//! `member`: lists, adds, removes and updates the members of the cluster.

use quorate_core::base::url::Url;
use quorate_shell::Platform;

use crate::console::Console;
use crate::failure::{CliError, RequestError};
use crate::net::{ClusterClient, Member, Request, decode, escape_segment};

/// `member list`
pub(crate) async fn print<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
) -> Result<(), CliError> {
    let members = cluster.members().await.map_err(RequestError::into_cli_error)?;
    let leader = cluster.expect_status(&Request::get("/v2/members/leader"), &[200]).await;
    let leader: Member = leader
        .and_then(|body| decode(&body))
        .map_err(|error| CliError::new(format!("Failed to get leader:  {}\n", error.text)))?;
    for Member { id, name, peer_urls, client_urls } in &members {
        let peers = peer_urls.join(",");
        let clients = client_urls.join(",");
        console.println(if name.is_empty() {
            format!("{id}[unstarted]: peerURLs={peers}")
        } else {
            let is_leader = *id == leader.id;
            format!("{id}: name={name} peerURLs={peers} clientURLs={clients} isLeader={is_leader}")
        });
    }
    Ok(())
}

/// Builds the JSON body for a comma-separated list of peer URLs.
fn peer_urls_body(text: &str) -> Result<String, CliError> {
    let urls = Url::parse_list(text).map_err(|error| CliError::new(format!("{error}\n")))?;
    let urls: Vec<&str> = urls.iter().map(Url::as_str).collect();
    Ok(serde_json::json!({ "peerURLs": urls }).to_string())
}

/// `member add`
pub(crate) async fn add<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    name: &str,
    url: &str,
) -> Result<(), CliError> {
    let mut request = Request::json("POST", "/v2/members", peer_urls_body(url)?);
    request.retryable = false;
    let body = cluster.expect_status(&request, &[201]).await;
    let added: Member =
        body.and_then(|body| decode(&body)).map_err(RequestError::into_cli_error)?;
    console.println(format!("Added member named {name} with ID {} to cluster", added.id));
    let members = cluster.members().await.map_err(RequestError::into_cli_error)?;
    let pairs = members.iter().flat_map(|member| {
        let name = if member.id == added.id { name } else { &member.name };
        member.peer_urls.iter().map(move |url| format!("{name}={url}"))
    });
    let pairs = pairs.collect::<Vec<_>>().join(",");
    console.println(format!(
        "\nETCD_NAME={name:?}\nETCD_INITIAL_CLUSTER={pairs:?}\nETCD_INITIAL_CLUSTER_STATE=\"existing\""
    ));
    Ok(())
}

/// `member remove`
pub(crate) async fn remove<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    program: &str,
    id: &str,
) -> Result<(), CliError> {
    let members = cluster.members().await.map_err(|error| {
        CliError::new(format!("Error while verifying ID against known members: {}\n", error.text))
    })?;
    if !members.iter().any(|member| member.id == id) {
        let named = members.iter().find(|member| member.name == id);
        let hint = named.map_or_else(String::new, |member| {
            format!(
                "Found a member named {id}; if this is correct, please use its ID, eg:\n\t{program} \
                 member remove {}\n",
                member.id
            )
        });
        return Err(CliError::new(format!(
            "{hint}Couldn't find a member in the cluster with an ID of {id}.\n"
        )));
    }
    let request = Request { method: "DELETE", ..Request::get(format!("/v2/members/{id}")) };
    cluster.expect_status(&request, &[204, 410]).await.map_err(|error| {
        CliError::new(format!("Received an error trying to remove member {id}: {}\n", error.text))
    })?;
    console.println(format!("Removed member {id} from cluster"));
    Ok(())
}

/// `member update`
pub(crate) async fn update<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    id: &str,
    urls: &str,
) -> Result<(), CliError> {
    let path = format!("/v2/members/{}", escape_segment(id));
    let request = Request::json("PUT", path, peer_urls_body(urls)?);
    cluster.expect_status(&request, &[204]).await.map_err(RequestError::into_cli_error)?;
    console.println(format!("Updated member with ID {id} in cluster"));
    Ok(())
}

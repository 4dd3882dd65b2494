//! `member`, and the list of members that all commands begin with.

use quorate_core::base::url::Url;
use quorate_shell::Platform;
use serde::Deserialize;

use crate::console::Console;
use crate::failure::{CliError, RequestError};
use crate::help::PROGRAM;
use crate::net::{ClusterClient, Request};

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) name: String,
    #[serde(rename = "peerURLs")]
    pub(crate) peer_urls: Vec<String>,
    #[serde(rename = "clientURLs")]
    pub(crate) client_urls: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MemberList {
    members: Vec<Member>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorBody {
    message: String,
}

/// Reads JSON from a member.
pub(crate) fn decode<T: for<'a> Deserialize<'a>>(body: &[u8]) -> Result<T, RequestError> {
    serde_json::from_slice(body).map_err(|error| {
        RequestError::new(format!("the endpoint is probably no member of a cluster: {error}"))
    })
}

/// Sends a request. A status that is not `expected` is an error, with the member's words if it has
/// any.
pub(crate) async fn expect_status<P: Platform>(
    cluster: &ClusterClient<P>,
    request: &Request,
    expected: &[u16],
) -> Result<bytes::Bytes, RequestError> {
    let response = cluster.send(request).await?;
    if expected.contains(&response.status) {
        return Ok(response.body);
    }
    let ErrorBody { message } = serde_json::from_slice(&response.body).unwrap_or_default();
    Err(RequestError::new(if message.is_empty() {
        format!("unexpected status code {}", response.status)
    } else {
        message
    }))
}

pub(crate) async fn list<P: Platform>(
    cluster: &ClusterClient<P>,
) -> Result<Vec<Member>, RequestError> {
    let body = expect_status(cluster, &Request::get("/v2/members"), &[200]).await?;
    decode::<MemberList>(&body).map(|list| list.members)
}

/// `member list`
pub(crate) async fn print<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
) -> Result<(), CliError> {
    let members = list(cluster).await.map_err(|error| error.to_plain())?;
    let leader = expect_status(cluster, &Request::get("/v2/members/leader"), &[200]).await;
    let leader: Member = leader
        .and_then(|body| decode(&body))
        .map_err(|error| CliError::new(format!("Failed to get leader:  {}\n", error.text)))?;
    for Member { id, name, peer_urls, client_urls } in &members {
        let (peers, clients) = (peer_urls.join(","), client_urls.join(","));
        console.println(if name.is_empty() {
            format!("{id}[unstarted]: peerURLs={peers}")
        } else {
            let is_leader = *id == leader.id;
            format!("{id}: name={name} peerURLs={peers} clientURLs={clients} isLeader={is_leader}")
        });
    }
    Ok(())
}

/// The body with peer URLs.
fn peer_urls_body(text: &str) -> Result<String, CliError> {
    let urls = Url::parse_list(text).map_err(|error| CliError::new(format!("{error}\n")))?;
    let urls: Vec<&str> = urls.iter().map(Url::as_str).collect();
    Ok(serde_json::json!({ "peerURLs": urls }).to_string())
}

/// `member add`
pub(crate) async fn add<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    (name, url): (&str, &str),
) -> Result<(), CliError> {
    let mut request = Request::json("POST", "/v2/members", peer_urls_body(url)?);
    request.retryable = false;
    let added =
        expect_status(cluster, &request, &[201]).await.and_then(|body| decode::<Member>(&body));
    let added = added.map_err(|error| error.to_plain())?;
    console.println(format!("Added member named {name} with ID {} to cluster", added.id));
    let members = list(cluster).await.map_err(|error| error.to_plain())?;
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
    id: &str,
) -> Result<(), CliError> {
    let members = list(cluster).await.map_err(|error| {
        CliError::new(format!("Error while verifying ID against known members: {}\n", error.text))
    })?;
    if !members.iter().any(|member| member.id == id) {
        let named = members.iter().find(|member| member.name == id);
        let hint = named.map_or_else(String::new, |member| {
            format!(
                "Found a member named {id}; if this is correct, please use its ID, eg:\n\t{PROGRAM} \
                 member remove {}\n",
                member.id
            )
        });
        return Err(CliError::new(format!(
            "{hint}Couldn't find a member in the cluster with an ID of {id}.\n"
        )));
    }
    let request = Request { method: "DELETE", ..Request::get(format!("/v2/members/{id}")) };
    expect_status(cluster, &request, &[204, 410]).await.map_err(|error| {
        CliError::new(format!("Received an error trying to remove member {id}: {}\n", error.text))
    })?;
    console.println(format!("Removed member {id} from cluster"));
    Ok(())
}

/// `member update`
pub(crate) async fn update<P: Platform>(
    cluster: &ClusterClient<P>,
    console: Console,
    (id, urls): (&str, &str),
) -> Result<(), CliError> {
    let path = format!("/v2/members/{}", crate::users::escape_segment(id));
    let request = Request::json("PUT", path, peer_urls_body(urls)?);
    expect_status(cluster, &request, &[204]).await.map_err(|error| error.to_plain())?;
    console.println(format!("Updated member with ID {id} in cluster"));
    Ok(())
}

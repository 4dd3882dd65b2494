//! The members of a cluster, as its client API lists them.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::Deserialize;

use super::TIMEOUT;
use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::id::CallId;
use crate::base::server_url::ServerUrl;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::{Effects, Output};

/// A member as `/v2/members` has it.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct ListedMember {
    pub(super) id: String,
    #[serde(default)]
    pub(super) name: String,
    #[serde(rename = "peerURLs", default)]
    pub(super) peer_urls: Vec<String>,
}

#[derive(Deserialize)]
struct Body {
    members: Vec<ListedMember>,
}

/// A GET request for `path` below the members, with the name and password of the endpoint.
pub(super) fn members_request(endpoint: &Url, path: &str) -> Call {
    let url = format!("{}/v2/members{path}", endpoint.without_userinfo());
    let mut call = Call::get(url, TlsRole::Client, TIMEOUT);
    let credentials =
        ServerUrl::parse(endpoint.as_str()).ok().and_then(|(address, _)| address.credentials);
    call.headers.extend(credentials.map(|value| ("Authorization".into(), value)));
    call
}

pub(super) fn list_members(endpoint: &Url, fx: &mut Effects<'_>) -> CallId {
    let call = fx.next_call();
    fx.out.push(Output::Http { call, request: members_request(endpoint, "") });
    call
}

pub(super) fn parse_members(response: &CallResponse) -> Result<Vec<ListedMember>, String> {
    if response.status != 200 {
        return Err(format!("it answered with {}", response.outline()));
    }
    let body: Body = serde_json::from_slice(&response.body)
        .map_err(|error| format!("its answer is not a list of members: {error}"))?;
    if body.members.is_empty() {
        return Err("it has no members yet".into());
    }
    Ok(body.members)
}

pub(super) fn no_usable_endpoint(errors: &[String]) -> Refusal {
    let refusal =
        Refusal::new("cannot join the cluster: no URL in -endpoints gave a usable answer");
    let refusal = errors.iter().fold(refusal, |refusal, cause| refusal.hint(cause.clone()));
    refusal.hint("set -endpoints to client URLs of running members, such as http://10.0.1.10:2379")
}

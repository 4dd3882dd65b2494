//! The members of a cluster, as its client API lists them.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::Deserialize;

use super::TIMEOUT;
use crate::base::error::Refusal;
use crate::base::http::{Answer, Call};
use crate::base::id::CallId;
use crate::base::place::Place;
use crate::base::tls::Role;
use crate::base::url::Url;
use crate::interface::{Effects, Output};

/// A member as `/v2/members` has it.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Listed {
    pub(super) id: String,
    #[serde(default)]
    pub(super) name: String,
    #[serde(rename = "peerURLs", default)]
    pub(super) peer_urls: Vec<String>,
}

#[derive(Deserialize)]
struct Body {
    members: Vec<Listed>,
}

/// A GET request for `path` below the members, with the name and password of the endpoint.
pub(super) fn request(endpoint: &Url, path: &str) -> Call {
    let url = format!("{}/v2/members{path}", endpoint.without_user());
    let mut call = Call::get(url, Role::Client, TIMEOUT);
    let credentials = Place::parse(endpoint.as_str()).ok().and_then(|(place, _)| place.credentials);
    call.headers.extend(credentials.map(|value| ("Authorization".into(), value)));
    call
}

pub(super) fn ask(endpoint: &Url, fx: &mut Effects<'_>) -> CallId {
    let call = fx.call();
    fx.out.push(Output::Http { call, request: request(endpoint, "") });
    call
}

pub(super) fn read(answer: &Answer) -> Result<Vec<Listed>, String> {
    if answer.status != 200 {
        return Err(format!("it answered with {}", answer.outline()));
    }
    let body: Body = serde_json::from_slice(&answer.body)
        .map_err(|error| format!("its answer is not a list of members: {error}"))?;
    if body.members.is_empty() {
        return Err("it has no members yet".into());
    }
    Ok(body.members)
}

pub(super) fn unreachable(failed: &[String]) -> Refusal {
    let refusal =
        Refusal::new("cannot join the cluster: no URL in -endpoints gave a usable answer");
    let refusal = failed.iter().fold(refusal, |refusal, cause| refusal.hint(cause.clone()));
    refusal.hint("set -endpoints to client URLs of running members, such as http://10.0.1.10:2379")
}

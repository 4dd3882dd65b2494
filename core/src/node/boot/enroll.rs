//! Adds this member to a running cluster (`quorate join`).
//!
//! Joining takes two steps that must match: the cluster adds the member, and the member starts with
//! the full member list. This module does both, given the client URL of any one member. The data
//! directory is not touched before the cluster knows the member. If a response is lost or this
//! start is interrupted, the next start finds the member in the cluster and resumes from there.
//!
//! `-replace` replaces a member that has lost its data. That member cannot return under its old ID,
//! because it has forgotten its votes and acknowledgements. So it is removed, and this process is
//! added as a new member. A removal is permanent, so the start first checks that the old member is
//! not still running on another directory.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::Deserialize;

use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::id::CallId;
use crate::base::secret::redact;
use crate::base::server_url::ServerUrl;
use crate::base::time::Duration;
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::Effects;
use crate::state::cluster::list::InitialCluster;

/// The request timeout: the time to commit a membership change, plus a margin.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The timeout of the check whether the member to be replaced is still running.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// After this many requests without a clear outcome, the next endpoint is tried.
const MAX_ATTEMPTS: u32 = 3;

/// The state of `quorate join`, until the cluster has added this member.
#[derive(Debug)]
pub(super) struct Enrollment {
    name: String,
    urls: Vec<Url>,
    /// The client URL that requests go to.
    endpoint: Url,
    /// The client URLs to try if `endpoint` fails.
    fallbacks: VecDeque<Url>,
    errors: Vec<String>,
    attempts: u32,
    call: CallId,
    /// Whether `-replace` is set.
    replaces: bool,
    step: EnrollStep,
}

#[derive(Debug)]
enum EnrollStep {
    Listing,
    /// Checks at its peer URL whether the member to be replaced is still running.
    Probing(ListedMember),
    Removing(ListedMember),
    /// Adds this member to the cluster of these members.
    Adding(Vec<ListedMember>),
}

/// A member as `/v2/members` lists it.
#[derive(Clone, Debug, Deserialize)]
struct ListedMember {
    id: String,
    #[serde(default)]
    name: String,
    #[serde(rename = "peerURLs", default)]
    peer_urls: Vec<String>,
}

impl Enrollment {
    /// Requests the member list from the first of `endpoints`. `name` and `urls` are the name and
    /// the peer URLs of this member.
    ///
    /// # Errors
    /// There are no endpoints.
    pub(super) fn begin(
        name: &str,
        urls: Vec<Url>,
        endpoints: Vec<Url>,
        replaces: bool,
        fx: &mut Effects<'_>,
    ) -> Result<Self, Refusal> {
        let mut fallbacks = VecDeque::from(endpoints);
        let endpoint = fallbacks.pop_front().ok_or_else(|| no_usable_endpoint(&[]))?;
        Ok(Self {
            name: name.into(),
            urls,
            call: fx.http(members_request(&endpoint, "")),
            endpoint,
            fallbacks,
            errors: Vec::new(),
            attempts: 0,
            replaces,
            step: EnrollStep::Listing,
        })
    }

    /// Handles the result of an HTTP call. Returns the full member list once this member is added.
    ///
    /// # Errors
    /// This member cannot be added.
    pub(super) fn handle_response(
        &mut self,
        call: CallId,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<Option<InitialCluster>, Refusal> {
        if call != self.call {
            return Ok(None);
        }
        match core::mem::replace(&mut self.step, EnrollStep::Listing) {
            EnrollStep::Listing => match result.and_then(|response| parse_members(&response)) {
                Ok(members) => return self.handle_list(members, fx),
                Err(cause) => self.try_next_endpoint(&cause, fx)?,
            },
            // Any response to the probe means that the old member is running.
            EnrollStep::Probing(old) if result.is_ok() => return Err(still_running(&old)),
            EnrollStep::Probing(old) => self.remove(old, fx),
            EnrollStep::Removing(old) => match result {
                Ok(response) if [204, 404, 410].contains(&response.status) => {
                    self.attempts = 0;
                    self.list_members(fx);
                }
                Ok(response) if is_rejection(&response) => {
                    let action = format!("remove member {}", old.id);
                    return Err(self.request_refusal(&action, &response));
                }
                unclear => self.retry(unclear, fx)?,
            },
            EnrollStep::Adding(members) => match result {
                Ok(response) if response.status == 201 => {
                    return self.initial_cluster(&members).map(Some);
                }
                Ok(response)
                    if is_rejection(&response) || response.header("x-quorate-cause").is_some() =>
                {
                    return Err(self.request_refusal("add this member", &response));
                }
                unclear => self.retry(unclear, fx)?,
            },
        }
        Ok(None)
    }

    fn list_members(&mut self, fx: &mut Effects<'_>) {
        self.call = fx.http(members_request(&self.endpoint, ""));
    }

    /// Lists the members again, because a change without a clear outcome may still take effect.
    fn retry(
        &mut self,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Refusal> {
        if self.attempts < MAX_ATTEMPTS {
            self.list_members(fx);
            return Ok(());
        }
        let cause = match result {
            Ok(response) => format!("it answered with {}", response.summary()),
            Err(cause) => cause,
        };
        self.try_next_endpoint(&cause, fx)
    }

    fn try_next_endpoint(&mut self, cause: &str, fx: &mut Effects<'_>) -> Result<(), Refusal> {
        self.errors.push(format!("{}: {cause}", self.endpoint.without_userinfo()));
        self.endpoint =
            self.fallbacks.pop_front().ok_or_else(|| no_usable_endpoint(&self.errors))?;
        self.attempts = 0;
        self.list_members(fx);
        Ok(())
    }

    fn handle_list(
        &mut self,
        members: Vec<ListedMember>,
        fx: &mut Effects<'_>,
    ) -> Result<Option<InitialCluster>, Refusal> {
        if let Some(local) = members.iter().find(|member| self.has_local_urls(member)) {
            if local.name.is_empty() {
                return self.initial_cluster(&members).map(Some);
            }
            if !self.replaces {
                return Err(self.already_started(local));
            }
            let url = self.urls.first().map(|url| format!("{url}/members")).unwrap_or_default();
            self.call = fx.http(Call::get(url, TlsRole::Peer, PROBE_TIMEOUT));
            self.step = EnrollStep::Probing(local.clone());
            return Ok(None);
        }
        if let Some(other) = members.iter().find(|member| member.name == self.name) {
            return Err(Refusal::new(format!("the name {} is taken", self.name))
                .hint(format!(
                    "member {} at {} has this name",
                    other.id,
                    redact(&other.peer_urls.join(","))
                ))
                .hint("give this member another -name"));
        }
        self.attempts += 1;
        let urls: Vec<String> =
            self.urls.iter().map(|url| format!("\"{}\"", url.as_str())).collect();
        let body = Bytes::from(format!("{{\"peerURLs\":[{}]}}", urls.join(",")));
        let mut request =
            Call { method: Method::Post, body, ..members_request(&self.endpoint, "") };
        request.headers.push(("Content-Type".into(), "application/json".into()));
        self.call = fx.http(request);
        self.step = EnrollStep::Adding(members);
        Ok(None)
    }

    fn remove(&mut self, old: ListedMember, fx: &mut Effects<'_>) {
        self.attempts += 1;
        let request = members_request(&self.endpoint, &format!("/{}", old.id));
        self.call = fx.http(Call { method: Method::Delete, ..request });
        self.step = EnrollStep::Removing(old);
    }

    /// The full member list, including this member. Peers are listed by ID, because their names
    /// may be missing or not unique.
    fn initial_cluster(&self, members: &[ListedMember]) -> Result<InitialCluster, Refusal> {
        let others = members.iter().filter(|member| !self.has_local_urls(member));
        let others = others
            .flat_map(|member| member.peer_urls.iter().map(|url| format!("{}={url}", member.id)));
        let local = self.urls.iter().map(|url| format!("{}={}", self.name, url.as_str()));
        let pairs: Vec<String> = others.chain(local).collect();
        InitialCluster::parse(&pairs.join(","))
    }

    fn has_local_urls(&self, member: &ListedMember) -> bool {
        let is_listed = |url: &Url| member.peer_urls.iter().any(|other| other == url.as_str());
        member.peer_urls.len() == self.urls.len() && self.urls.iter().all(is_listed)
    }

    fn already_started(&self, local: &ListedMember) -> Refusal {
        let ListedMember { id, name, peer_urls } = local;
        Refusal::new(format!("member {id} has already been bootstrapped"))
            .hint(format!(
                "{} lists it as {name} at {}",
                self.endpoint.without_userinfo(),
                redact(&peer_urls.join(","))
            ))
            .hint("if its data is in another directory, start it with that -data-dir")
            .hint(format!(
                "if its data is lost, add -replace, or remove the member first: DELETE \
                 /v2/members/{id}"
            ))
    }

    fn request_refusal(&self, action: &str, response: &CallResponse) -> Refusal {
        let cause = match response.header("x-quorate-cause") {
            Some(cause) => cause.into(),
            None => response.summary(),
        };
        let refusal = Refusal::new(format!(
            "{} refused to {action}: {cause}",
            self.endpoint.without_userinfo()
        ));
        match response.status {
            401 | 403 => refusal.hint(
                "only root may change the member list: put its name and password into each URL of \
                 -endpoints, before the host",
            ),
            409 => refusal.hint(format!(
                "another member already has one of {}; /v2/members shows which one",
                self.urls.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
            )),
            _ => refusal.hint("nothing was changed; fix the cause and start this member again"),
        }
    }
}

/// Builds a GET request for `/v2/members{path}`, with the credentials in the endpoint's URL.
fn members_request(endpoint: &Url, path: &str) -> Call {
    let url = endpoint.join("/v2/members") + path;
    let mut call = Call::get(url, TlsRole::Client, TIMEOUT);
    let credentials =
        ServerUrl::parse(endpoint.as_str()).ok().and_then(|(address, _)| address.credentials);
    call.headers.extend(credentials.map(|value| ("Authorization".into(), value)));
    call
}

fn parse_members(response: &CallResponse) -> Result<Vec<ListedMember>, String> {
    #[derive(Deserialize)]
    struct Body {
        members: Vec<ListedMember>,
    }
    if response.status != 200 {
        return Err(format!("it answered with {}", response.summary()));
    }
    let body: Body = serde_json::from_slice(&response.body)
        .map_err(|error| format!("its answer is not a list of members: {error}"))?;
    if body.members.is_empty() {
        return Err("it has no members yet".into());
    }
    Ok(body.members)
}

/// Whether the cluster has definitely rejected the request. After a 408, the outcome is unknown.
fn is_rejection(response: &CallResponse) -> bool {
    (400..500).contains(&response.status) && response.status != 408
}

fn still_running(old: &ListedMember) -> Refusal {
    let urls = old.peer_urls.join(",");
    Refusal::new(format!("member {} is running: it answers at {}", old.id, redact(&urls)))
        .hint("only a member that has stopped can be replaced; nothing was changed")
        .hint("check whether another process on this machine uses these URLs")
}

fn no_usable_endpoint(errors: &[String]) -> Refusal {
    let refusal =
        Refusal::new("cannot join the cluster: no URL in -endpoints gave a usable answer");
    let refusal = errors.iter().fold(refusal, Refusal::hint);
    refusal.hint("set -endpoints to client URLs of running members, such as http://10.0.1.10:2379")
}

#[cfg(test)]
mod tests;

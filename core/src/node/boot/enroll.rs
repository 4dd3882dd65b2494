//! Adds this member to a running cluster (`quorate join`).
//!
//! Joining takes two steps that must match: the cluster adds the member, and the member starts with
//! the list of all. Here both are done, and the client URL of any one member is enough. The data
//! directory is not touched before the cluster knows the member. If an answer is lost, or this
//! start is cut off, the next one finds the member on the list and goes on from there.

mod member_list;
mod replace;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse, Method};
use crate::base::id::CallId;
use crate::base::secret::redact;
use crate::base::time::Duration;
use crate::base::url::Url;
use crate::interface::{Effects, Output};
use crate::node::boot::StageResult;
use crate::state::cluster::list::InitialCluster;
use member_list::{ListedMember, list_members, members_request, no_usable_endpoint, parse_members};

/// How long a member may take to answer: the time to agree on a change, and some more.
const TIMEOUT: Duration = Duration::from_secs(15);

/// After this many requests without a clear outcome, another member is asked.
const MAX_ATTEMPTS: u32 = 3;

/// A member that is being added.
#[derive(Debug)]
pub(super) struct Enrollment {
    name: String,
    urls: Vec<Url>,
    /// The client URL of the member that is asked.
    endpoint: Url,
    /// The client URLs to try if it does not answer.
    fallbacks: VecDeque<Url>,
    errors: Vec<String>,
    attempts: u32,
    call: CallId,
    /// Whether it replaces the member that was here before and has lost its data.
    replaces: bool,
    step: EnrollStep,
}

#[derive(Debug)]
enum EnrollStep {
    /// Asks for the members.
    Listing,
    /// Checks whether the lost member is running after all, at its peer URL.
    Probing(ListedMember),
    /// Has the cluster remove the lost member.
    Removing(ListedMember),
    /// Has the cluster add this member to those.
    Adding(Vec<ListedMember>),
}

impl Enrollment {
    /// Asks the first of `endpoints` for its members. This member is called `name`, and the others
    /// reach it at `urls`. If it `replaces`, the member that was there before is removed.
    ///
    /// # Errors
    /// There are no endpoints.
    pub(super) fn begin(
        name: &str,
        urls: Vec<Url>,
        endpoints: Vec<Url>,
        replaces: bool,
        fx: &mut Effects<'_>,
    ) -> Result<Box<Self>, Refusal> {
        let mut fallbacks = VecDeque::from(endpoints);
        let endpoint = fallbacks.pop_front().ok_or_else(|| no_usable_endpoint(&[]))?;
        let call = list_members(&endpoint, fx);
        let (errors, attempts, step) = (Vec::new(), 0, EnrollStep::Listing);
        let name = name.into();
        Ok(Box::new(Self {
            name,
            urls,
            endpoint,
            fallbacks,
            errors,
            attempts,
            call,
            replaces,
            step,
        }))
    }

    /// An HTTP call has ended.
    ///
    /// # Errors
    /// This member cannot be added.
    pub(super) fn handle_response(
        mut self: Box<Self>,
        call: CallId,
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, InitialCluster>, Refusal> {
        if call != self.call {
            return Ok(StageResult::Waiting(self));
        }
        match core::mem::replace(&mut self.step, EnrollStep::Listing) {
            EnrollStep::Listing => match result.and_then(|response| parse_members(&response)) {
                Ok(members) => self.handle_list(members, fx),
                Err(cause) => self.try_next_endpoint(&cause, fx),
            },
            EnrollStep::Probing(local) => self.handle_probe(local, &result, fx),
            EnrollStep::Removing(local) => self.handle_remove(&local, result, fx),
            EnrollStep::Adding(members) => self.handle_add(&members, result, fx),
        }
    }

    fn try_next_endpoint(
        mut self: Box<Self>,
        cause: &str,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, InitialCluster>, Refusal> {
        self.errors.push(format!("{}: {cause}", self.endpoint.without_userinfo()));
        self.endpoint =
            self.fallbacks.pop_front().ok_or_else(|| no_usable_endpoint(&self.errors))?;
        self.attempts = 0;
        self.call = list_members(&self.endpoint, fx);
        Ok(StageResult::Waiting(self))
    }

    fn handle_list(
        mut self: Box<Self>,
        members: Vec<ListedMember>,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, InitialCluster>, Refusal> {
        if let Some(local) = members.iter().find(|member| self.has_local_urls(member)) {
            if local.name.is_empty() {
                return self.initial_cluster(&members);
            }
            if self.replaces {
                return Ok(self.probe(local.clone(), fx));
            }
            return Err(self.already_started(local));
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
        let body = format!("{{\"peerURLs\":[{}]}}", urls.join(","));
        let (method, body) = (Method::Post, Bytes::from(body));
        let mut request = Call { method, body, ..members_request(&self.endpoint, "") };
        request.headers.push(("Content-Type".into(), "application/json".into()));
        self.call = fx.next_call();
        fx.out.push(Output::Http { call: self.call, request });
        self.step = EnrollStep::Adding(members);
        Ok(StageResult::Waiting(self))
    }

    /// The request to add this member has ended. Without a clear answer it may still take effect,
    /// so the members are asked for again.
    fn handle_add(
        mut self: Box<Self>,
        members: &[ListedMember],
        result: Result<CallResponse, String>,
        fx: &mut Effects<'_>,
    ) -> Result<StageResult<Box<Self>, InitialCluster>, Refusal> {
        let cause = match result {
            Ok(response) if response.status == 201 => return self.initial_cluster(members),
            Ok(response) if (400..500).contains(&response.status) && response.status != 408 => {
                return Err(self.add_refusal(&response));
            }
            Ok(response) if response.header("x-quorate-cause").is_some() => {
                return Err(self.add_refusal(&response));
            }
            Ok(response) => format!("it answered with {}", response.outline()),
            Err(cause) => cause,
        };
        if self.attempts >= MAX_ATTEMPTS {
            return self.try_next_endpoint(&cause, fx);
        }
        self.call = list_members(&self.endpoint, fx);
        Ok(StageResult::Waiting(self))
    }

    /// The list of all members, with this one. The others stand under their IDs, because their
    /// names may be the same, or missing.
    fn initial_cluster(
        &self,
        members: &[ListedMember],
    ) -> Result<StageResult<Box<Self>, InitialCluster>, Refusal> {
        let others = members.iter().filter(|member| !self.has_local_urls(member));
        let others = others
            .flat_map(|member| member.peer_urls.iter().map(|url| format!("{}={url}", member.id)));
        let local = self.urls.iter().map(|url| format!("{}={}", self.name, url.as_str()));
        let pairs: Vec<String> = others.chain(local).collect();
        InitialCluster::parse(&pairs.join(",")).map(StageResult::Done)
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

    fn add_refusal(&self, response: &CallResponse) -> Refusal {
        self.request_refusal("add this member", response)
    }

    /// The cluster has refused a request.
    fn request_refusal(&self, action: &str, response: &CallResponse) -> Refusal {
        let cause = match response.header("x-quorate-cause") {
            Some(cause) => cause.into(),
            None => response.outline(),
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

#[cfg(test)]
mod tests;

//! Adds this member to a running cluster (`quorate join`).
//!
//! Joining takes two steps that must match: the cluster adds the member, and the member starts with
//! the list of all. Here both are done, and the client URL of any one member is enough. The data
//! directory is not touched before the cluster knows the member. If an answer is lost, or this
//! start is cut off, the next one finds the member on the list and goes on from there.

mod listed;
mod replace;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use bytes::Bytes;

use crate::base::error::Refusal;
use crate::base::http::{Answer, Call, Method};
use crate::base::id::CallId;
use crate::base::secret::redact;
use crate::base::time::Duration;
use crate::base::url::Url;
use crate::boot::Part;
use crate::cluster::list::InitialCluster;
use crate::interface::{Effects, Output};
use listed::{Listed, ask, read, request, unreachable};

/// How long a member may take to answer: the time to agree on a change, and some more.
const TIMEOUT: Duration = Duration::from_secs(15);

/// After this many requests without a clear outcome, another member is asked.
const TRIES: u32 = 3;

/// A member that is being added.
#[derive(Debug)]
pub(super) struct Enroll {
    name: String,
    urls: Vec<Url>,
    /// The client URL of the member that is asked.
    endpoint: Url,
    /// The client URLs to try if it does not answer.
    others: VecDeque<Url>,
    failed: Vec<String>,
    tries: u32,
    call: CallId,
    /// Whether it replaces the member that was here before and has lost its data.
    replaces: bool,
    step: Step,
}

#[derive(Debug)]
enum Step {
    /// Asks for the members.
    Asking,
    /// Checks whether the lost member is running after all, at its peer URL.
    Looking(Listed),
    /// Has the cluster remove the lost member.
    Removing(Listed),
    /// Has the cluster add this member to those.
    Adding(Vec<Listed>),
}

impl Enroll {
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
        let mut others = VecDeque::from(endpoints);
        let endpoint = others.pop_front().ok_or_else(|| unreachable(&[]))?;
        let call = ask(&endpoint, fx);
        let (failed, tries, step) = (Vec::new(), 0, Step::Asking);
        let name = name.into();
        Ok(Box::new(Self { name, urls, endpoint, others, failed, tries, call, replaces, step }))
    }

    /// An HTTP call has ended.
    ///
    /// # Errors
    /// This member cannot be added.
    pub(super) fn answered(
        mut self: Box<Self>,
        call: CallId,
        result: Result<Answer, String>,
        fx: &mut Effects<'_>,
    ) -> Result<Part<Box<Self>, InitialCluster>, Refusal> {
        if call != self.call {
            return Ok(Part::Waiting(self));
        }
        match core::mem::replace(&mut self.step, Step::Asking) {
            Step::Asking => match result.and_then(|answer| read(&answer)) {
                Ok(members) => self.listed(members, fx),
                Err(cause) => self.ask_another(&cause, fx),
            },
            Step::Looking(own) => self.looked(own, &result, fx),
            Step::Removing(own) => self.removed(&own, result, fx),
            Step::Adding(members) => self.added(&members, result, fx),
        }
    }

    fn ask_another(
        mut self: Box<Self>,
        cause: &str,
        fx: &mut Effects<'_>,
    ) -> Result<Part<Box<Self>, InitialCluster>, Refusal> {
        self.failed.push(format!("{}: {cause}", self.endpoint.without_user()));
        self.endpoint = self.others.pop_front().ok_or_else(|| unreachable(&self.failed))?;
        self.tries = 0;
        self.call = ask(&self.endpoint, fx);
        Ok(Part::Waiting(self))
    }

    fn listed(
        mut self: Box<Self>,
        members: Vec<Listed>,
        fx: &mut Effects<'_>,
    ) -> Result<Part<Box<Self>, InitialCluster>, Refusal> {
        if let Some(own) = members.iter().find(|member| self.is_at(member)) {
            if own.name.is_empty() {
                return self.list(&members);
            }
            if self.replaces {
                return Ok(self.look(own.clone(), fx));
            }
            return Err(self.is_started(own));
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
        self.tries += 1;
        let urls: Vec<String> =
            self.urls.iter().map(|url| format!("\"{}\"", url.as_str())).collect();
        let body = format!("{{\"peerURLs\":[{}]}}", urls.join(","));
        let (method, body) = (Method::Post, Bytes::from(body));
        let mut request = Call { method, body, ..request(&self.endpoint, "") };
        request.headers.push(("Content-Type".into(), "application/json".into()));
        self.call = fx.call();
        fx.out.push(Output::Http { call: self.call, request });
        self.step = Step::Adding(members);
        Ok(Part::Waiting(self))
    }

    /// The request to add this member has ended. Without a clear answer it may still take effect,
    /// so the members are asked for again.
    fn added(
        mut self: Box<Self>,
        members: &[Listed],
        result: Result<Answer, String>,
        fx: &mut Effects<'_>,
    ) -> Result<Part<Box<Self>, InitialCluster>, Refusal> {
        let cause = match result {
            Ok(answer) if answer.status == 201 => return self.list(members),
            Ok(answer) if (400..500).contains(&answer.status) && answer.status != 408 => {
                return Err(self.refused(&answer));
            }
            Ok(answer) if answer.header("x-quorate-cause").is_some() => {
                return Err(self.refused(&answer));
            }
            Ok(answer) => format!("it answered with {}", answer.outline()),
            Err(cause) => cause,
        };
        if self.tries >= TRIES {
            return self.ask_another(&cause, fx);
        }
        self.call = ask(&self.endpoint, fx);
        Ok(Part::Waiting(self))
    }

    /// The list of all members, with this one. The others stand under their IDs, because their
    /// names may be the same, or missing.
    fn list(&self, members: &[Listed]) -> Result<Part<Box<Self>, InitialCluster>, Refusal> {
        let others = members.iter().filter(|member| !self.is_at(member));
        let others = others
            .flat_map(|member| member.peer_urls.iter().map(|url| format!("{}={url}", member.id)));
        let own = self.urls.iter().map(|url| format!("{}={}", self.name, url.as_str()));
        let pairs: Vec<String> = others.chain(own).collect();
        InitialCluster::parse(&pairs.join(",")).map(Part::Done)
    }

    fn is_at(&self, member: &Listed) -> bool {
        let is_there = |url: &Url| member.peer_urls.iter().any(|other| other == url.as_str());
        member.peer_urls.len() == self.urls.len() && self.urls.iter().all(is_there)
    }

    fn is_started(&self, own: &Listed) -> Refusal {
        let Listed { id, name, peer_urls } = own;
        Refusal::new(format!("member {id} has already been bootstrapped"))
            .hint(format!(
                "{} lists it as {name} at {}",
                self.endpoint.without_user(),
                redact(&peer_urls.join(","))
            ))
            .hint("if its data is in another directory, start it with that -data-dir")
            .hint(format!(
                "if its data is lost, add -replace, or remove the member first: DELETE \
                 /v2/members/{id}"
            ))
    }

    fn refused(&self, answer: &Answer) -> Refusal {
        self.declined("add this member", answer)
    }

    /// The cluster has refused a request.
    fn declined(&self, what: &str, answer: &Answer) -> Refusal {
        let cause = match answer.header("x-quorate-cause") {
            Some(cause) => cause.into(),
            None => answer.outline(),
        };
        let refusal =
            Refusal::new(format!("{} refused to {what}: {cause}", self.endpoint.without_user()));
        match answer.status {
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

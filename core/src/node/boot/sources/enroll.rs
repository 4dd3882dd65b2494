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
//! not still running on another directory. A learner that only a client may promote is replaced by
//! such a learner, because the cluster would otherwise gain a voter.
//!
//! The old member is the one with this member's peer URLs or name: SRV records list host names where
//! the flags may have addresses. Without a match, `-replace` refuses, because an addition would leave
//! the lost member among the voters. SRV records let several members have one name, usually `default`.
//! Such a name identifies only the member whose peer URLs resolve to this member's.
//!
//! Among etcd 3.5 to 3.7, this member adds itself as a learner. The replica promotes it later.

mod api;

use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::list_check::HostLookups;
use crate::base::command_line::quote;
use crate::base::dns::DnsResult;
use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::CallId;
use crate::base::secret::redact;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::base::url::Url;
use crate::interface::Effects;
use crate::state::cluster::list::InitialCluster;
use crate::state::cluster::version::{FIRST_UNSUPPORTED, Version};
use api::{ApiError, EnrollRejection, ExistingMember, MembersApi};

const ETCD_3_5: Version = Version::new(3, 5, 0);
const ETCD_3_6: Version = Version::new(3, 6, 0);

/// The pause before a change is repeated in the v3 API. etcd refuses changes until all its voters
/// have been connected for five seconds.
const V3_RETRY_DELAY: Duration = Duration::from_secs(4);

/// The timeout of the check whether the member to be replaced is still running.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// After this many requests without a clear outcome, the next endpoint is tried.
const MAX_ATTEMPTS: u32 = 3;

/// The state of `quorate join`, until the cluster has added this member.
#[derive(Debug)]
pub(crate) struct Enrollment {
    name: String,
    urls: Vec<Url>,
    /// The client URL that requests go to.
    endpoint: Url,
    /// The client URLs to try if `endpoint` fails.
    fallbacks: VecDeque<Url>,
    /// The version of `endpoint`, without the patch, and its API.
    version: Option<Version>,
    api: MembersApi,
    errors: Vec<String>,
    attempts: u32,
    call: CallId,
    replacement: Replacement,
    /// Whether the replaced member was a permanent learner. Only the v3 API can add one.
    stays_learner: bool,
    /// The addresses of the members with this member's name, once a list has shown several.
    namesakes: Option<HostLookups>,
    step: EnrollStep,
}

/// The progress of `-replace`, which removes at most one member.
#[derive(Debug)]
enum Replacement {
    /// The flag is not set.
    Off,
    /// No removal was requested yet.
    Searching,
    /// The removal of the member with this ID was requested.
    Requested(String),
    /// The cluster no longer lists the member with this ID.
    Removed(String),
}

#[derive(Debug)]
enum EnrollStep {
    AskingVersion,
    LoggingIn,
    /// Lists the members again at this time.
    Pausing(Instant),
    Listing,
    /// Waits for the addresses of the namesakes, and then lists the members again.
    Resolving,
    /// Checks whether the member to be replaced is still running, at its peer URL with this index.
    Probing(ExistingMember, usize),
    /// Checks whether the endpoint is still connected to that member.
    CheckingLink(ExistingMember),
    Removing(ExistingMember),
    /// Adds this member to the cluster of these members.
    Adding(Vec<ExistingMember>),
}

impl Enrollment {
    /// Sends the first request to the first of `endpoints`. `name` and `urls` are the name and
    /// the peer URLs of this member.
    ///
    /// # Errors
    /// There are no endpoints.
    pub(crate) fn begin(
        name: &str,
        urls: Vec<Url>,
        endpoints: Vec<Url>,
        replaces: bool,
        fx: &mut Effects<'_>,
    ) -> Result<Self, Failure> {
        let mut fallbacks = VecDeque::from(endpoints);
        let endpoint = fallbacks.pop_front().ok_or_else(|| no_usable_endpoint(&[]))?;
        Ok(Self {
            name: name.into(),
            urls,
            call: fx.http(api::get(&endpoint, "/version")),
            endpoint,
            fallbacks,
            version: None,
            api: MembersApi::V2,
            errors: Vec::new(),
            attempts: 0,
            replacement: if replaces { Replacement::Searching } else { Replacement::Off },
            stays_learner: false,
            namesakes: None,
            step: EnrollStep::AskingVersion,
        })
    }

    pub(crate) const fn deadline(&self) -> Option<Instant> {
        if let EnrollStep::Pausing(until) = self.step { Some(until) } else { None }
    }

    pub(crate) fn wake(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.deadline().is_some_and(|until| until <= now) {
            self.list_members(fx);
        }
    }

    /// Handles the result of a DNS lookup.
    pub(crate) fn handle_dns(&mut self, call: CallId, answer: DnsResult, fx: &mut Effects<'_>) {
        if let (EnrollStep::Resolving, Some(lookups)) = (&self.step, &mut self.namesakes) {
            lookups.handle_dns(call, answer);
            if lookups.is_done() {
                self.list_members(fx);
            }
        }
    }

    /// Handles the result of an HTTP call. Returns the full member list once this member is added.
    ///
    /// # Errors
    /// This member cannot be added.
    pub(crate) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, CallError>,
        fx: &mut Effects<'_>,
    ) -> Result<Option<InitialCluster>, Failure> {
        if call != self.call {
            return Ok(None);
        }
        match core::mem::replace(&mut self.step, EnrollStep::Listing) {
            EnrollStep::AskingVersion => match result {
                Ok(response) => self.handle_version(api::server_version(&response), fx)?,
                Err(error) => self.try_next_endpoint(&error.message, fx)?,
            },
            EnrollStep::LoggingIn => match self.api.handle_login(result) {
                Ok(()) => self.call = fx.http(self.api.list(&self.endpoint)),
                Err(failure) => self.handle_read_failure("log in", failure, fx)?,
            },
            EnrollStep::Listing if result.as_ref().is_ok_and(|it| self.needs_v3(it)) => {
                self.api = MembersApi::V3(None);
                self.list_members(fx);
            }
            EnrollStep::Listing => match self.api.members(result.clone()) {
                Ok(members) if self.namesakes.is_none() && self.is_name_shared(&members) => {
                    self.resolve_namesakes(&members, fx);
                }
                // This precedes the removal, so a login that the v3 API refuses changes nothing.
                Ok(_) if self.replaces_permanent_learner(&result) => {
                    self.stays_learner = true;
                    self.api = MembersApi::V3(None);
                    self.list_members(fx);
                }
                Ok(members) => return self.handle_list(members, fx),
                Err(failure) => self.handle_read_failure("list the members", failure, fx)?,
            },
            // Any response to the probe means that the old member is running.
            EnrollStep::Probing(old, _) if result.is_ok() => return Err(still_running(&old)),
            EnrollStep::Probing(old, index) => self.probe(old, index + 1, fx),
            EnrollStep::CheckingLink(old) => match result {
                Ok(vars) if api::is_in_contact(&vars, &old.id) => {
                    return Err(self.still_connected(&old));
                }
                Ok(_) => self.remove(old, fx),
                Err(error) => self.try_next_endpoint(&error.message, fx)?,
            },
            EnrollStep::Removing(old) => match self.api.body(result, 204) {
                Ok(_) | Err(ApiError::Rejected(EnrollRejection::NotFound, _)) => {
                    self.attempts = 0;
                    self.list_members(fx);
                }
                Err(failure) => {
                    self.retry(now, &format!("remove member {}", old.id), failure, fx)?;
                }
            },
            EnrollStep::Adding(members) => match self.api.body(result, 201) {
                Ok(_) => return self.initial_cluster(&members).map(Some),
                Err(failure) => self.retry(now, "add this member", failure, fx)?,
            },
            waiting @ (EnrollStep::Pausing(_) | EnrollStep::Resolving) => self.step = waiting,
        }
        Ok(None)
    }

    fn handle_version(
        &mut self,
        version: Option<Version>,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        self.version = version.map(Version::without_patch);
        if let Some(version) = version.filter(|version| *version >= FIRST_UNSUPPORTED) {
            let endpoint = self.endpoint.without_userinfo();
            return Err(Refusal::new(format!(
                "{endpoint} runs etcd {version}, but Quorate runs only beside releases up to 3.7"
            ))
            .hint("nothing was changed; stop all members, and move each with 'quorate import'")
            .into());
        }
        // etcd 3.5 may serve the v2 API too, which would add a voter.
        let adds_learner = self.version == Some(ETCD_3_5) || self.stays_learner;
        self.api = if adds_learner { MembersApi::V3(None) } else { MembersApi::V2 };
        self.list_members(fx);
        Ok(())
    }

    /// Whether a v2 list comes from etcd 3.6 or a migrating member. Both report version 3.6, like
    /// any other member of Quorate.
    fn needs_v3(&self, list: &CallResponse) -> bool {
        let lacks_v2 = list.status == 404 && self.version >= Some(ETCD_3_6);
        matches!(self.api, MembersApi::V2)
            && (lacks_v2 || list.header("x-quorate-migrating").is_some())
    }

    /// Whether a v2 list names the member that is being replaced as a permanent learner.
    fn replaces_permanent_learner(&self, list: &Result<CallResponse, CallError>) -> bool {
        let Ok(Some(ids)) = list.as_ref().map(|it| it.header("x-quorate-permanent-learners"))
        else {
            return false;
        };
        let members = self.api.members(list.clone()).unwrap_or_default();
        let is_replaced = |member: &&ExistingMember| self.is_replaced(member);
        members.iter().filter(is_replaced).any(|old| ids.split(',').any(|id| id == old.id))
    }

    fn list_members(&mut self, fx: &mut Effects<'_>) {
        let (step, request) = match self.api.login(&self.endpoint) {
            Some(login) => (EnrollStep::LoggingIn, login),
            None => (EnrollStep::Listing, self.api.list(&self.endpoint)),
        };
        (self.step, self.call) = (step, fx.http(request));
    }

    fn handle_read_failure(
        &mut self,
        action: &str,
        failure: ApiError,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match (failure, &self.api) {
            (
                ApiError::Rejected(kind @ EnrollRejection::Unauthorized, cause),
                MembersApi::V3(_),
            ) => Err(self.request_refusal(action, kind, &cause)),
            (ApiError::Rejected(_, cause), _) => {
                self.try_next_endpoint(&format!("unexpected response: {cause}"), fx)
            }
            (ApiError::StaleToken(_), _) if self.attempts < MAX_ATTEMPTS => {
                self.attempts += 1;
                self.list_members(fx);
                Ok(())
            }
            (ApiError::Unclear(cause) | ApiError::StaleToken(cause), _) => {
                self.try_next_endpoint(&cause, fx)
            }
        }
    }

    /// Lists the members again, because a change without a clear outcome may still take effect.
    fn retry(
        &mut self,
        now: Instant,
        action: &str,
        failure: ApiError,
        fx: &mut Effects<'_>,
    ) -> Result<(), Failure> {
        match (failure, &self.api) {
            (ApiError::Rejected(kind, cause), _) => {
                return Err(self.request_refusal(action, kind, &cause));
            }
            (ApiError::Unclear(cause) | ApiError::StaleToken(cause), _)
                if self.attempts >= MAX_ATTEMPTS =>
            {
                self.try_next_endpoint(&cause, fx)?;
            }
            (_, MembersApi::V2) => self.list_members(fx),
            (_, MembersApi::V3(_)) => self.step = EnrollStep::Pausing(now + V3_RETRY_DELAY),
        }
        Ok(())
    }

    fn try_next_endpoint(&mut self, cause: &str, fx: &mut Effects<'_>) -> Result<(), Failure> {
        self.errors.push(format!("{}: {cause}", self.endpoint.without_userinfo()));
        self.endpoint =
            self.fallbacks.pop_front().ok_or_else(|| no_usable_endpoint(&self.errors))?;
        self.attempts = 0;
        self.step = EnrollStep::AskingVersion;
        self.call = fx.http(api::get(&self.endpoint, "/version"));
        Ok(())
    }

    fn handle_list(
        &mut self,
        members: Vec<ExistingMember>,
        fx: &mut Effects<'_>,
    ) -> Result<Option<InitialCluster>, Failure> {
        if let Some(old) = self.find_replaced(&members)? {
            self.probe(old, 0, fx);
            return Ok(None);
        }
        if let Replacement::Requested(id) = &self.replacement {
            self.replacement = Replacement::Removed(id.clone());
        }
        if let Some(local) = members.iter().find(|member| self.has_local_urls(member)) {
            if local.name.is_empty() {
                return self.initial_cluster(&members).map(Some);
            }
            return Err(self.already_started(local));
        }
        if matches!(self.replacement, Replacement::Searching) {
            return Err(self.nothing_to_replace(&members).into());
        }
        if let Some(other) = members.iter().find(|member| self.is_identified_by_name(member)) {
            return Err(Refusal::new(format!("the name {} is taken", self.name))
                .hint(format!(
                    "member {} at {} has this name",
                    other.id,
                    redact(&other.peer_urls.join(","))
                ))
                .hint("if this process takes its place, because its data is lost, add -replace")
                .hint("only for an additional member, set a different -name")
                .with_kind(FailureKind::Enrollment));
        }
        self.attempts += 1;
        self.call = fx.http(self.api.add(&self.endpoint, &self.urls));
        self.step = EnrollStep::Adding(members);
        Ok(None)
    }

    fn is_name_shared(&self, members: &[ExistingMember]) -> bool {
        members.iter().filter(|member| member.name == self.name).count() > 1
    }

    fn resolve_namesakes(&mut self, members: &[ExistingMember], fx: &mut Effects<'_>) {
        let namesakes = members.iter().filter(|member| member.name == self.name);
        let hosts = namesakes
            .filter_map(|member| Some(list_of(member)?.hosts_to_resolve(&member.id, &self.urls)));
        let lookups = HostLookups::begin(BTreeSet::from_iter(hosts.flatten()), fx);
        self.step = EnrollStep::Resolving;
        if self.namesakes.insert(lookups).is_done() {
            self.list_members(fx);
        }
    }

    /// Whether `member` has this member's name, and also its address if that name is shared.
    fn is_identified_by_name(&self, member: &ExistingMember) -> bool {
        let has_local_address = |lookups: &HostLookups| {
            list_of(member).is_some_and(|list| {
                list.advertised_matches(&member.id, &self.urls, &lookups.resolved).is_ok()
            })
        };
        member.name == self.name && self.namesakes.as_ref().is_none_or(has_local_address)
    }

    /// Whether `-replace` has yet to remove this member. One without a name has never started, so it
    /// has lost nothing.
    fn is_replaced(&self, member: &ExistingMember) -> bool {
        match &self.replacement {
            Replacement::Off => false,
            Replacement::Searching => {
                !member.name.is_empty()
                    && (self.is_identified_by_name(member) || self.has_local_urls(member))
            }
            // An endpoint that lags may still list a removed member.
            Replacement::Requested(id) | Replacement::Removed(id) => member.id == *id,
        }
    }

    fn find_replaced(&self, members: &[ExistingMember]) -> Result<Option<ExistingMember>, Refusal> {
        let mut candidates = members.iter().filter(|member| self.is_replaced(member));
        match (candidates.next(), candidates.next()) {
            (Some(one), Some(other)) => Err(Refusal::new("-replace matches more than one member")
                .hint(self.compare_with([one, other]))
                .hint("nothing was changed; correct -name or -initial-advertise-peer-urls")
                .hint("or remove the lost one with quorate member remove, and omit -replace")),
            (old, _) => Ok(old.cloned()),
        }
    }

    /// Probes the old member's peer URL with this index. After the last one, it moves on to the removal.
    fn probe(&mut self, old: ExistingMember, index: usize, fx: &mut Effects<'_>) {
        if let Some(url) = old.peer_urls.get(index) {
            let url = Url::parse(url).map_or_else(|_| url.clone(), |url| url.join("/members"));
            self.call = fx.http(Call::get(url, TlsRole::Peer, PROBE_TIMEOUT));
            self.step = EnrollStep::Probing(old, index);
        } else if self.has_local_urls(&old) {
            self.remove(old, fx);
        } else {
            // It may run on another machine, which a firewall, DNS or a certificate hides from here.
            self.call = fx.http(api::get(&self.endpoint, "/debug/vars"));
            self.step = EnrollStep::CheckingLink(old);
        }
    }

    fn remove(&mut self, old: ExistingMember, fx: &mut Effects<'_>) {
        self.replacement = Replacement::Requested(old.id.clone());
        self.attempts += 1;
        self.call = fx.http(self.api.remove(&self.endpoint, &old.id));
        self.step = EnrollStep::Removing(old);
    }

    /// The full member list, including this member. Peers are listed by ID, because their names
    /// may be missing or not unique.
    fn initial_cluster(&self, members: &[ExistingMember]) -> Result<InitialCluster, Failure> {
        let others = members.iter().filter(|member| !self.has_local_urls(member));
        let others = others
            .flat_map(|member| member.peer_urls.iter().map(|url| format!("{}={url}", member.id)));
        let local = self.urls.iter().map(|url| format!("{}={}", self.name, url.as_str()));
        let pairs: Vec<String> = others.chain(local).collect();
        Ok(InitialCluster::parse(&pairs.join(","))?)
    }

    fn has_local_urls(&self, member: &ExistingMember) -> bool {
        let is_listed = |url: &Url| member.peer_urls.iter().any(|other| other == url.as_str());
        member.peer_urls.len() == self.urls.len() && self.urls.iter().all(is_listed)
    }

    /// Describes this member's flags beside the `listed` members.
    fn compare_with<'a>(&self, listed: impl IntoIterator<Item = &'a ExistingMember>) -> String {
        let urls = Vec::from_iter(self.urls.iter().map(Url::without_userinfo)).join(",");
        let listed = listed.into_iter().map(|ExistingMember { id, name, peer_urls }| {
            format!("{name:?} ({id}) at {}", redact(&peer_urls.join(",")))
        });
        let listed = Vec::from_iter(listed).join(", ");
        format!("the flags give {:?} at {urls}; the cluster lists {listed}", self.name)
    }

    fn nothing_to_replace(&self, members: &[ExistingMember]) -> Refusal {
        Refusal::new("-replace matches no member")
            .hint(self.compare_with(members))
            .hint("nothing was changed; if the lost member is listed, use its usual flags")
            .hint("if it is removed already, as after an interrupted replacement, omit -replace")
            .hint("on a new address, first run quorate member remove ID, and omit -replace")
    }

    fn still_connected(&self, old: &ExistingMember) -> Failure {
        let endpoint = self.endpoint.without_userinfo();
        Refusal::new(format!("member {} is running: {endpoint} is in contact with it", old.id))
            .hint(self.compare_with([old]))
            .hint("only a member that has stopped can be replaced; nothing was changed")
            .hint("if it has just stopped, try again in a few seconds")
            .with_kind(FailureKind::Enrollment)
    }

    fn already_started(&self, local: &ExistingMember) -> Failure {
        let ExistingMember { id, name, peer_urls } = local;
        let endpoint = self.endpoint.without_userinfo();
        let removal = match self.api {
            MembersApi::V2 => {
                format!("curl -X DELETE {}", quote(&format!("{endpoint}/v2/members/{id}")))
            }
            MembersApi::V3(_) => {
                format!("quorate member remove {id} --endpoints={}", quote(&endpoint))
            }
        };
        Refusal::new(format!("member {id} has already been bootstrapped"))
            .hint(format!("{endpoint} lists it as {name} at {}", redact(&peer_urls.join(","))))
            .hint("if its data is in another directory, start it with that -data-dir")
            .hint(format!(
                "if its data is lost, add -replace, or remove the member first: {removal}"
            ))
            .with_kind(FailureKind::AlreadyBootstrapped)
    }

    fn request_refusal(&self, action: &str, rejection: EnrollRejection, cause: &str) -> Failure {
        let refusal = Refusal::new(format!(
            "{} refused to {action}: {cause}",
            self.endpoint.without_userinfo()
        ))
        .with_kind(FailureKind::Enrollment);
        match rejection {
            EnrollRejection::Unauthorized => refusal
                .hint(
                    "only root may change the member list: put its name and password into each URL \
                     of -endpoints, before the host, or into -user",
                )
                .hint(
                    "with client certificates, set root's certificate in -client-cert-file and \
                     -client-key-file",
                ),
            EnrollRejection::UrlTaken => refusal.hint(format!(
                "another member already has one of {}; the member list shows which one",
                self.urls.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
            )),
            EnrollRejection::NotFound | EnrollRejection::Other => match &self.replacement {
                Replacement::Removed(id) => refusal.hint(format!(
                    "member {id} is removed; fix the cause and start this member without -replace"
                )),
                _ => refusal.hint("nothing was changed; fix the cause and start this member again"),
            },
        }
    }
}

/// A list of only this member, under its ID.
fn list_of(member: &ExistingMember) -> Option<InitialCluster> {
    let pairs = member.peer_urls.iter().map(|url| format!("{}={url}", member.id));
    InitialCluster::parse(&Vec::from_iter(pairs).join(",")).ok()
}

fn still_running(old: &ExistingMember) -> Failure {
    let urls = old.peer_urls.join(",");
    Refusal::new(format!("member {} is running: it responds at {}", old.id, redact(&urls)))
        .hint("only a member that has stopped can be replaced; nothing was changed")
        .hint("check whether another process on this machine uses these URLs")
        .with_kind(FailureKind::Enrollment)
}

fn no_usable_endpoint(errors: &[String]) -> Failure {
    let refusal =
        Refusal::new("cannot join the cluster: no URL in -endpoints returned a usable response")
            .with_kind(FailureKind::Enrollment);
    let refusal = errors.iter().fold(refusal, |refusal, error| refusal.hint(error.as_str()));
    refusal.hint("set -endpoints to client URLs of running members, such as http://10.0.1.10:2379")
}

#[cfg(test)]
mod tests;

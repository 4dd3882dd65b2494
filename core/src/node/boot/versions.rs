//! Checks that this binary supports the version of the cluster that it joins.
//!
//! As in etcd, all members are queried, and those that do not respond are ignored. A cluster
//! decides its version soon after its first election, so the queries are retried for that long. A
//! cluster that still has no version may have lost its quorum early, and may need this member to
//! regain it. Then the members' own versions are checked: the cluster would pick the lowest.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::Deserialize;

use crate::base::error::Refusal;
use crate::base::http::{Call, CallResponse};
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::interface::Effects;
use crate::state::cluster::version::{DEFAULT_VERSION, NOT_DECIDED, Version, VersionProfile};

const TIMEOUT: Duration = Duration::from_secs(5);

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How long to wait for the cluster to decide its version.
const DECISION_TIMEOUT: Duration = Duration::from_secs(15);

/// The range of cluster versions that this binary can join.
const MIN_VERSION: Version = VersionProfile::V2_3.min_cluster;
const MAX_VERSION: Version = VersionProfile::V3_4.cluster;

/// The requests for the version, and their results so far.
#[derive(Debug)]
pub(super) struct VersionCheck {
    urls: Vec<String>,
    calls: BTreeMap<CallId, String>,
    decided: Vec<(String, Version)>,
    /// The server versions of the members that report no cluster version.
    undecided: Vec<(String, Version)>,
    errors: Vec<String>,
    due: Option<Instant>,
    give_up_at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VersionStatus {
    Waiting,
    Compatible,
}

impl VersionCheck {
    pub(super) fn new<'a>(members: impl Iterator<Item = &'a Member>, now: Instant) -> Self {
        Self {
            urls: members
                .filter_map(|m| m.peer_urls.first())
                .map(|u| format!("{u}/version"))
                .collect(),
            calls: BTreeMap::new(),
            decided: Vec::new(),
            undecided: Vec::new(),
            errors: Vec::new(),
            due: Some(now),
            give_up_at: now + DECISION_TIMEOUT,
        }
    }

    /// Sends the requests, if they are due.
    pub(super) fn poll(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.due.is_some_and(|due| due <= now) {
            self.due = None;
            self.errors.clear();
            self.undecided.clear();
            let request = |url: &String| Call::get(url.clone(), TlsRole::Peer, TIMEOUT);
            self.calls = self.urls.iter().map(|url| (fx.http(request(url)), url.clone())).collect();
        }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.due
    }

    /// Handles the result of an HTTP call.
    ///
    /// # Errors
    /// The cluster version is unsupported, or no member has reported a version in time.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, String>,
    ) -> Result<VersionStatus, Refusal> {
        let Some(url) = self.calls.remove(&call) else { return Ok(VersionStatus::Waiting) };
        match result.and_then(|response| parse_versions(&response)) {
            Ok(VersionResponse { server, .. }) if server.incompatibility().is_some() => {
                let cause = server.incompatibility().unwrap_or_default();
                return Err(incompatible().hint(format!("{url}: {cause}")));
            }
            // After an import from etcd 3.5, a member reports cluster version 3.5 until a leader
            // lowers it. A cluster's effective version never exceeds that of a member.
            Ok(VersionResponse { cluster: Some(version), server }) => {
                let mut effective = version.min(server.without_patch());
                if planted!(KeepImportedVersion) {
                    effective = version;
                }
                self.decided.push((url, effective));
            }
            Ok(VersionResponse { cluster: None, server }) => self.undecided.push((url, server)),
            Err(cause) => self.errors.push(format!("{url}: {cause}")),
        }
        if !self.calls.is_empty() {
            return Ok(VersionStatus::Waiting);
        }
        let is_supported = |version: Version| version >= MIN_VERSION && version <= MAX_VERSION;
        if let Some((url, version)) =
            self.decided.iter().find(|(_, version)| !is_supported(*version))
        {
            return Err(incompatible().hint(format!("{url} reports {version}")));
        }
        if !self.decided.is_empty() {
            return Ok(VersionStatus::Compatible);
        }
        if now >= self.give_up_at {
            let is_too_old = |(_, server): &&(String, Version)| *server < MIN_VERSION;
            if let Some((url, server)) = self.undecided.iter().find(is_too_old) {
                return Err(incompatible().hint(format!(
                    "{url} has no cluster version yet, and its server version is {server}"
                )));
            }
            if !self.undecided.is_empty() {
                return Ok(VersionStatus::Compatible);
            }
            let causes = core::mem::take(&mut self.errors);
            return Err(causes.into_iter().fold(incompatible(), Refusal::hint));
        }
        self.due = Some(now + RETRY_INTERVAL);
        Ok(VersionStatus::Waiting)
    }
}

fn incompatible() -> Refusal {
    Refusal::new("incompatible with current running cluster")
        .hint(format!("this member can join clusters of version {MIN_VERSION} to {MAX_VERSION}"))
}

/// The body of `/version`.
struct VersionResponse {
    /// The version of the cluster, if one was decided.
    cluster: Option<Version>,
    /// The version of the member itself.
    server: Version,
}

/// The server version in a `/version` response. `None` for etcd 2.0, which reports none.
///
/// # Errors
/// The response has no valid version.
pub(crate) fn server_version(response: &CallResponse) -> Result<Option<Version>, String> {
    parse_versions(response)
        .map(|versions| Some(versions.server).filter(|server| *server != DEFAULT_VERSION))
}

fn parse_versions(response: &CallResponse) -> Result<VersionResponse, String> {
    #[derive(Deserialize)]
    struct Body {
        etcdserver: String,
        etcdcluster: String,
    }
    match response.status {
        200 => {}
        // etcd 2.0 does not report its version.
        404 => {
            return Ok(VersionResponse { cluster: Some(DEFAULT_VERSION), server: DEFAULT_VERSION });
        }
        status => return Err(format!("it answered with status {status}")),
    }
    let body: Body = serde_json::from_slice(&response.body).map_err(|error| format!("{error}"))?;
    let server = Version::parse(&body.etcdserver)
        .ok_or_else(|| format!("its version {:?} is invalid", body.etcdserver))?;
    let cluster = Version::parse(&body.etcdcluster).map(Version::without_patch);
    match cluster {
        None if body.etcdcluster != NOT_DECIDED => {
            Err(format!("its cluster version {:?} is invalid", body.etcdcluster))
        }
        cluster => Ok(VersionResponse { cluster, server }),
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::base::disk::DiskOps;
    use crate::base::id::MemberId;
    use crate::base::url::Url;

    /// The result for a cluster whose only other member always responds with `body`.
    fn run_check(body: &'static str) -> Result<VersionStatus, Refusal> {
        let member = Member {
            id: MemberId(1),
            name: String::new(),
            peer_urls: vec![Url::parse("http://h:1").unwrap()],
            client_urls: Vec::new(),
            learner: false,
        };
        let mut ops = DiskOps::default();
        let mut calls = 0;
        let mut out = Vec::new();
        let mut now = Instant::default();
        let mut versions = VersionCheck::new(core::iter::once(&member), now);
        loop {
            versions.poll(now, &mut Effects::new(&mut ops, &mut calls, &mut out));
            let headers = Vec::new();
            let body = bytes::Bytes::from_static(body.as_bytes());
            let response = CallResponse { status: 200, headers, body };
            match versions.handle_response(now, CallId(calls), Ok(response)) {
                Ok(VersionStatus::Waiting) => now = versions.deadline().expect("a retry is due"),
                end => return end,
            }
        }
    }

    #[test]
    fn cluster_version_3_5_is_refused_only_from_server_3_5() {
        assert_eq!(
            run_check(r#"{"etcdserver":"3.4.45","etcdcluster":"3.5.0"}"#),
            Ok(VersionStatus::Compatible)
        );
        assert!(run_check(r#"{"etcdserver":"3.5.30","etcdcluster":"3.5.0"}"#).is_err());
    }

    #[test]
    fn undecided_cluster_is_checked_by_server_versions() {
        let check = |body| run_check(body).map_err(|refusal| refusal.message);
        assert_eq!(
            check(r#"{"etcdserver":"3.4.23","etcdcluster":"3.4.0"}"#),
            Ok(VersionStatus::Compatible)
        );
        assert_eq!(
            check(r#"{"etcdserver":"3.4.23","etcdcluster":"not_decided"}"#),
            Ok(VersionStatus::Compatible)
        );
        assert!(check(r#"{"etcdserver":"1.0.0","etcdcluster":"not_decided"}"#).is_err());
        assert!(check(r#"{"etcdserver":"3.6.0","etcdcluster":"3.6.0"}"#).is_err());
        assert!(check(r#"{"etcdserver":"3.4.23","etcdcluster":"new"}"#).is_err());
        let newer = run_check(r#"{"etcdserver":"3.6.2","etcdcluster":"3.4.0"}"#).unwrap_err();
        assert!(newer.hints.iter().any(|hint| hint.contains("etcd 3.6.2")), "{newer:?}");
    }
}

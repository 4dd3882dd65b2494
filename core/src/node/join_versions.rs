//! Checks that this binary supports the version of the cluster that it joins.
//!
//! As in etcd, all members are queried, and those that do not respond are ignored. A cluster
//! decides its version soon after its first election, so the queries are retried for that long. A
//! cluster that still has no version may have lost its quorum early, and may need this member to
//! regain it. Then the members' own versions are checked: the cluster would pick the lowest.
//!
//! A member that joins etcd 3.5 to 3.7 takes part in a migration, and so does a founder that starts
//! after them. It must know that before its log shows it, because an etcd 3.5 leader lowers the
//! cluster version to that of any member.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::Deserialize;

use crate::base::error::Refusal;
use crate::base::failure::{Failure, FailureKind};
use crate::base::http::call_error::CallError;
use crate::base::http::{Call, CallResponse};
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};
use crate::base::tls::TlsRole;
use crate::interface::Effects;
use crate::peer::poll::PeerPoll;
use crate::state::cluster::version::{DEFAULT_VERSION, NOT_DECIDED, Version, VersionProfile};

const TIMEOUT: Duration = Duration::from_secs(5);

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How long to wait for the cluster to decide its version.
const DECISION_TIMEOUT: Duration = Duration::from_secs(15);

/// The range of cluster versions that this binary can join.
const MIN_VERSION: Version = VersionProfile::V2_3.min_cluster;
const MAX_VERSION: Version = VersionProfile::V3_7.cluster;

/// From this version on, joining is a migration.
const MIN_MIGRATION_VERSION: Version = VersionProfile::V3_5.cluster;

/// The requests for the version, and their results so far.
#[derive(Debug)]
pub(super) struct VersionCheck {
    /// The URLs of each member, by its position in the list. All are asked, and the first response counts.
    poll: PeerPoll<usize, Vec<String>, String>,
    decided: Vec<(String, Version)>,
    /// The server versions of the members that have responded.
    servers: Vec<(String, Version)>,
    errors: Vec<String>,
    give_up_at: Instant,
    /// See [`Self::for_founder`].
    is_founder: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VersionStatus {
    Waiting,
    Compatible,
}

impl VersionCheck {
    pub(super) fn new<'a>(members: impl Iterator<Item = &'a Member>, now: Instant) -> Self {
        let urls = members
            .map(|member| member.peer_urls.iter().map(|url| format!("{url}/version")).collect());
        let mut poll = PeerPoll::new(RETRY_INTERVAL, urls.enumerate());
        poll.schedule_round_at(now);
        Self {
            poll,
            decided: Vec::new(),
            servers: Vec::new(),
            errors: Vec::new(),
            give_up_at: now + DECISION_TIMEOUT,
            is_founder: false,
        }
    }

    /// Makes this the check of a founder that starts after etcd members. Their cluster may need this
    /// member for its first election, so the check waits only for the members' own versions.
    pub(super) const fn for_founder(mut self) -> Self {
        self.is_founder = true;
        self
    }

    /// Sends the requests, if they are due.
    pub(super) fn poll(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.poll.take_due_round(now) {
            self.errors.clear();
            self.servers.clear();
            let mut ask = |url: &String| {
                (fx.http(Call::get(url.clone(), TlsRole::Peer, TIMEOUT)), url.clone())
            };
            self.poll.ask_all(|_, urls| Vec::from_iter(urls.iter().map(&mut ask)));
        }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.poll.next_round()
    }

    /// Handles the result of an HTTP call.
    ///
    /// # Errors
    /// The cluster version is unsupported, or no member has reported a version in time.
    pub(super) fn handle_response(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<CallResponse, CallError>,
    ) -> Result<VersionStatus, Failure> {
        let Some((peer, url)) = self.poll.finish(call) else { return Ok(VersionStatus::Waiting) };
        let versions =
            result.map_err(|error| error.message).and_then(|response| parse_versions(&response));
        if versions.is_ok() {
            self.poll.abandon(&peer, |_| true);
        }
        match versions {
            // After an import from etcd 3.5, a member reports cluster version 3.5 until a leader
            // lowers it. A cluster's effective version never exceeds that of a member.
            Ok(VersionResponse { cluster: Some(version), server }) => {
                let effective = version.min(server.without_patch());
                plant!(KeepImportedVersion, let effective = version);
                self.decided.push((url.clone(), effective));
                self.servers.push((url, server));
            }
            Ok(VersionResponse { cluster: None, server }) => self.servers.push((url, server)),
            Err(_) if self.poll.is_asking(&peer, |_| true) => {}
            Err(cause) => self.errors.push(format!("{url}: {cause}")),
        }
        if self.poll.is_waiting() {
            return Ok(VersionStatus::Waiting);
        }
        self.check_servers()?;
        let max_version = MAX_VERSION;
        plant!(KeepImportedVersion, let max_version = VersionProfile::V3_4.cluster);
        let is_supported = |version: Version| version >= MIN_VERSION && version <= max_version;
        if let Some((url, version)) =
            self.decided.iter().find(|(_, version)| !is_supported(*version))
        {
            let failure = incompatible().with_kind(FailureKind::UnsupportedClusterVersion);
            return Err(failure.hint(format!("{url} reports {version}")));
        }
        let is_complete = match self.is_founder {
            true => self.errors.is_empty() || now >= self.give_up_at,
            false => !self.decided.is_empty(),
        };
        if is_complete {
            return Ok(VersionStatus::Compatible);
        }
        if now >= self.give_up_at {
            let is_too_old = |(_, server): &&(String, Version)| *server < MIN_VERSION;
            if let Some((url, server)) = self.servers.iter().find(is_too_old) {
                return Err(incompatible().hint(format!(
                    "{url} has no cluster version yet, and its server version is {server}"
                )));
            }
            if !self.servers.is_empty() {
                return Ok(VersionStatus::Compatible);
            }
            let causes = core::mem::take(&mut self.errors);
            return Err(causes.into_iter().fold(incompatible(), Failure::hint));
        }
        self.poll.schedule_round(now);
        Ok(VersionStatus::Waiting)
    }

    /// The cluster version, if joining this cluster is a migration.
    ///
    /// A young cluster may still have version 3.0, although no member is older than 3.5. It cannot
    /// raise its version until this member responds.
    pub(super) fn migration_version(&self) -> Option<Version> {
        let is_recent = |(_, server): &(String, Version)| *server >= MIN_MIGRATION_VERSION;
        let all_are_recent = self.errors.is_empty() && self.servers.iter().all(is_recent);
        let agreed = self.decided.iter().map(|(_, version)| *version).max();
        match agreed {
            Some(agreed) if agreed >= MIN_MIGRATION_VERSION => Some(agreed),
            _ if all_are_recent && !self.servers.is_empty() => Some(MIN_MIGRATION_VERSION),
            _ => None,
        }
    }

    /// Refuses an etcd that is too new. A member that reports an old version may be a booting one.
    fn check_servers(&self) -> Result<(), Failure> {
        let incompatibility = match self.migration_version() {
            Some(_) => Version::migration_incompatibility,
            None => Version::incompatibility,
        };
        let mut recent = self.servers.iter().filter(|(_, server)| *server >= MIN_MIGRATION_VERSION);
        let found = recent.find_map(|(url, server)| Some((url, incompatibility(*server)?)));
        found.map_or(Ok(()), |(url, cause)| Err(incompatible().hint(format!("{url}: {cause}"))))
    }
}

fn incompatible() -> Failure {
    Refusal::new("incompatible with current running cluster")
        .hint(format!("this member can join clusters of version {MIN_VERSION} to {MAX_VERSION}"))
        .with_kind(FailureKind::IncompatiblePeers)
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
        status => return Err(format!("unexpected status {status}")),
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

    /// The migration version of a cluster whose other members always respond with `bodies`.
    fn run_check(bodies: &[&'static str]) -> Result<Option<Version>, Refusal> {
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
        let mut versions = VersionCheck::new(bodies.iter().map(|_| &member), now);
        loop {
            versions.poll(now, &mut Effects::new(&mut ops, &mut calls, &mut out));
            for (call, body) in (calls + 1 - bodies.len() as u64..).zip(bodies) {
                let body = bytes::Bytes::from_static(body.as_bytes());
                let response = CallResponse { status: 200, headers: Vec::new(), body };
                let status = versions.handle_response(now, CallId(call), Ok(response));
                if status.map_err(Failure::into_refusal)? == VersionStatus::Compatible {
                    return Ok(versions.migration_version());
                }
            }
            now = versions.deadline().expect("a retry is due");
        }
    }

    #[test]
    fn member_responds_at_its_second_url_while_the_first_is_silent_or_refuses() {
        let peer_urls = ["http://a:1", "http://b:1"].map(|url| Url::parse(url).unwrap()).into();
        let (name, client_urls) = Default::default();
        let member = Member { id: MemberId(1), name, peer_urls, client_urls, learner: false };
        for refuses in [false, true] {
            let (mut ops, mut calls, mut out, now) = Default::default();
            let mut versions = VersionCheck::new([&member].into_iter(), now);
            versions.poll(now, &mut Effects::new(&mut ops, &mut calls, &mut out));
            if refuses {
                let status = versions.handle_response(now, CallId(1), Err("refused".into()));
                assert_eq!(status, Ok(VersionStatus::Waiting));
            }
            let body = r#"{"etcdserver":"3.5.30","etcdcluster":"3.0.0"}"#.into();
            let response = CallResponse { status: 200, headers: Vec::new(), body };
            let status = versions.handle_response(now, CallId(2), Ok(response));
            assert_eq!(status, Ok(VersionStatus::Compatible));
            assert_eq!(versions.migration_version(), Some(MIN_MIGRATION_VERSION));
        }
    }

    const ETCD_3_5: &str = r#"{"etcdserver":"3.5.30","etcdcluster":"3.5.0"}"#;
    const BOOTING: &str = r#"{"etcdserver":"3.4.45","etcdcluster":"not_decided"}"#;

    #[test]
    fn joining_etcd_3_5_or_3_6_is_a_migration() {
        let minor = |bodies: &[_]| run_check(bodies).unwrap().map(|version| version.minor);
        assert_eq!(minor(&[ETCD_3_5]), Some(5));
        assert_eq!(minor(&[BOOTING, ETCD_3_5]), Some(5));
        assert_eq!(minor(&[r#"{"etcdserver":"3.6.6","etcdcluster":"3.6.0"}"#]), Some(6));
        assert_eq!(minor(&[r#"{"etcdserver":"3.6.6","etcdcluster":"3.5.0"}"#, ETCD_3_5]), Some(5));
        let young = r#"{"etcdserver":"3.5.30","etcdcluster":"3.0.0"}"#;
        assert_eq!(minor(&[young]), Some(5));
        assert_eq!(minor(&[young, r#"{"etcdserver":"3.4.23","etcdcluster":"3.0.0"}"#]), None);
        let imported = r#"{"etcdserver":"3.4.45","etcdcluster":"3.5.0"}"#;
        assert_eq!(minor(&[imported]), None);
    }

    #[test]
    fn unsupported_etcd_is_refused_by_name() {
        let hints = |bodies: &[_]| run_check(bodies).unwrap_err().hints.join("\n");
        for cluster in [
            r#"{"etcdserver":"3.8.1","etcdcluster":"3.8.0"}"#,
            r#"{"etcdserver":"3.8.1","etcdcluster":"3.7.0"}"#,
        ] {
            let hints = hints(&[cluster]);
            assert!(hints.contains("etcd 3.8.1") && hints.contains("quorate import"), "{hints}");
        }
        let beside_v2 = [
            r#"{"etcdserver":"3.6.2","etcdcluster":"3.4.0"}"#,
            r#"{"etcdserver":"3.4.45","etcdcluster":"3.4.0"}"#,
        ];
        assert!(hints(&beside_v2).contains("etcd 3.6.2"));
    }

    #[test]
    fn undecided_cluster_is_checked_by_server_versions() {
        assert_eq!(run_check(&[r#"{"etcdserver":"3.4.23","etcdcluster":"3.4.0"}"#]), Ok(None));
        assert_eq!(run_check(&[BOOTING]), Ok(None));
        assert!(run_check(&[r#"{"etcdserver":"1.0.0","etcdcluster":"not_decided"}"#]).is_err());
        assert!(run_check(&[r#"{"etcdserver":"3.4.23","etcdcluster":"new"}"#]).is_err());
    }
}

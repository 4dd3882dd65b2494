//! Checks by the version of a running cluster whether this program can join it.
//!
//! As in etcd, every member is asked, and those that do not answer do not count. A cluster decides
//! its version within moments of its first election, so for that long the members are asked again.
//! A cluster that still has no version may have lost its quorum before, and may need just this
//! member to regain it. Then the versions of its members count, because it would decide on the
//! lowest of them.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::Deserialize;

use super::join::get;
use crate::base::error::Refusal;
use crate::base::http::Answer;
use crate::base::id::CallId;
use crate::base::member::Member;
use crate::base::time::{Duration, Instant};
use crate::cluster::version::{NOT_DECIDED, Personality, UNSAID, Version};
use crate::interface::Effects;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The pause before the members are asked again.
const AGAIN: Duration = Duration::from_millis(500);

/// How long they are asked again.
const PATIENCE: Duration = Duration::from_secs(15);

/// The versions of the clusters that this program joins.
const LOWEST: Version = Personality::V2_3.min_cluster;
const HIGHEST: Version = Personality::V3_4.cluster;

/// The requests for the version, and their results so far.
#[derive(Debug)]
pub(super) struct Versions {
    urls: Vec<String>,
    calls: BTreeMap<CallId, String>,
    decided: Vec<(String, Version)>,
    /// The versions of the members themselves, where the cluster has decided none.
    undecided: Vec<(String, Version)>,
    failed: Vec<String>,
    due: Option<Instant>,
    until: Instant,
}

/// The result so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asked {
    /// There is none yet.
    Waiting,
    /// This program can join the cluster.
    Fits,
}

impl Versions {
    /// Asks these members, from `now` on.
    pub(super) fn new<'a>(members: impl Iterator<Item = &'a Member>, now: Instant) -> Self {
        Self {
            urls: members
                .filter_map(|m| m.peer_urls.first())
                .map(|u| format!("{u}/version"))
                .collect(),
            calls: BTreeMap::new(),
            decided: Vec::new(),
            undecided: Vec::new(),
            failed: Vec::new(),
            due: Some(now),
            until: now + PATIENCE,
        }
    }

    /// Asks, if that is due.
    pub(super) fn ask(&mut self, now: Instant, fx: &mut Effects<'_>) {
        if self.due.is_some_and(|due| due <= now) {
            self.due = None;
            self.failed.clear();
            self.undecided.clear();
            self.calls = self.urls.iter().map(|url| (get(url, TIMEOUT, fx), url.clone())).collect();
        }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.due
    }

    /// An HTTP call has ended.
    ///
    /// # Errors
    /// The cluster has a version that this program does not know, or none for too long.
    pub(super) fn answered(
        &mut self,
        now: Instant,
        call: CallId,
        result: Result<Answer, String>,
    ) -> Result<Asked, Refusal> {
        let Some(url) = self.calls.remove(&call) else { return Ok(Asked::Waiting) };
        match result.and_then(|answer| said(&answer)) {
            Ok(VersionAnswer { server, .. }) if server.unfit().is_some() => {
                let cause = server.unfit().unwrap_or_default();
                return Err(incompatible().hint(format!("{url}: {cause}")));
            }
            // After an import from etcd 3.5, a member reports that version for its cluster until a
            // leader has lowered it. No cluster uses more than its members have.
            Ok(VersionAnswer { cluster: Some(version), server }) => {
                let most = if planted!(KeepImportedVersion) { version } else { server };
                self.decided.push((url, version.min(most.without_patch())));
            }
            Ok(VersionAnswer { cluster: None, server }) => self.undecided.push((url, server)),
            Err(cause) => self.failed.push(format!("{url}: {cause}")),
        }
        if !self.calls.is_empty() {
            return Ok(Asked::Waiting);
        }
        let fits = |version: Version| version >= LOWEST && version <= HIGHEST;
        if let Some((url, version)) = self.decided.iter().find(|(_, version)| !fits(*version)) {
            return Err(incompatible().hint(format!("{url} reports {version}")));
        }
        if !self.decided.is_empty() {
            return Ok(Asked::Fits);
        }
        if now >= self.until {
            let older = |(_, server): &&(String, Version)| *server < LOWEST;
            if let Some((url, server)) = self.undecided.iter().find(older) {
                return Err(incompatible().hint(format!(
                    "{url} has no cluster version yet, and its server version is {server}"
                )));
            }
            if !self.undecided.is_empty() {
                return Ok(Asked::Fits);
            }
            let causes = core::mem::take(&mut self.failed);
            return Err(causes.into_iter().fold(incompatible(), Refusal::hint));
        }
        self.due = Some(now + AGAIN);
        Ok(Asked::Waiting)
    }
}

fn incompatible() -> Refusal {
    Refusal::new("incompatible with current running cluster")
        .hint(format!("this member can join clusters of version {LOWEST} to {HIGHEST}"))
}

/// What a member answers.
struct VersionAnswer {
    /// The version of the cluster, if one was decided.
    cluster: Option<Version>,
    /// The version of the member itself.
    server: Version,
}

/// The version that a member reports for itself. `None` if it is of etcd 2.0, which does not tell.
///
/// # Errors
/// The answer has no version.
pub(crate) fn of_server(answer: &Answer) -> Result<Option<Version>, String> {
    said(answer).map(|said| Some(said.server).filter(|server| *server != UNSAID))
}

fn said(answer: &Answer) -> Result<VersionAnswer, String> {
    #[derive(Deserialize)]
    struct Body {
        etcdserver: String,
        etcdcluster: String,
    }
    match answer.status {
        200 => {}
        // etcd 2.0 does not tell its version.
        404 => return Ok(VersionAnswer { cluster: Some(UNSAID), server: UNSAID }),
        status => return Err(format!("it answered with status {status}")),
    }
    let body: Body = serde_json::from_slice(&answer.body).map_err(|error| format!("{error}"))?;
    let server = Version::parse(&body.etcdserver)
        .ok_or_else(|| format!("its version {:?} is invalid", body.etcdserver))?;
    let cluster = Version::parse(&body.etcdcluster).map(Version::without_patch);
    match cluster {
        None if body.etcdcluster != NOT_DECIDED => {
            Err(format!("its cluster version {:?} is invalid", body.etcdcluster))
        }
        cluster => Ok(VersionAnswer { cluster, server }),
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::base::disk::Script;
    use crate::base::id::MemberId;
    use crate::base::url::Url;

    /// The result for a cluster whose only other member always answers with this body.
    fn asks(body: &'static str) -> Result<Asked, Refusal> {
        let member = Member {
            id: MemberId(1),
            name: String::new(),
            peer_urls: vec![Url::parse("http://h:1").unwrap()],
            client_urls: Vec::new(),
            learner: false,
        };
        let (mut script, mut calls, mut out) = (Script::default(), 0, Vec::new());
        let mut now = Instant::default();
        let mut versions = Versions::new(core::iter::once(&member), now);
        loop {
            versions.ask(now, &mut Effects::new(&mut script, &mut calls, &mut out));
            let (headers, body) = (Vec::new(), bytes::Bytes::from_static(body.as_bytes()));
            let answer = Answer { status: 200, headers, body };
            match versions.answered(now, CallId(calls), Ok(answer)) {
                Ok(Asked::Waiting) => now = versions.deadline().expect("it asks again"),
                end => return end,
            }
        }
    }

    #[test]
    fn cluster_version_3_5_is_refused_only_from_a_member_of_3_5() {
        assert_eq!(asks(r#"{"etcdserver":"3.4.45","etcdcluster":"3.5.0"}"#), Ok(Asked::Fits));
        assert!(asks(r#"{"etcdserver":"3.5.30","etcdcluster":"3.5.0"}"#).is_err());
    }

    #[test]
    fn a_cluster_that_cannot_decide_is_judged_by_its_members() {
        let fits = |body| asks(body).map_err(|refusal| refusal.message);
        assert_eq!(fits(r#"{"etcdserver":"3.4.23","etcdcluster":"3.4.0"}"#), Ok(Asked::Fits));
        assert_eq!(fits(r#"{"etcdserver":"3.4.23","etcdcluster":"not_decided"}"#), Ok(Asked::Fits));
        assert!(fits(r#"{"etcdserver":"1.0.0","etcdcluster":"not_decided"}"#).is_err());
        assert!(fits(r#"{"etcdserver":"3.6.0","etcdcluster":"3.6.0"}"#).is_err());
        assert!(fits(r#"{"etcdserver":"3.4.23","etcdcluster":"new"}"#).is_err());
        let newer = asks(r#"{"etcdserver":"3.6.2","etcdcluster":"3.4.0"}"#).unwrap_err();
        assert!(newer.hints.iter().any(|hint| hint.contains("etcd 3.6.2")), "{newer:?}");
    }
}

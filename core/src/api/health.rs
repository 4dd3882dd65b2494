//! A member's [health verdict](HealthVerdict), and the probes `/health`, `/livez` and `/readyz`.
//!
//! Names and messages match current etcd releases. As there, a linearizable read tests whether the
//! member can serve: a member may know a leader that it cannot reach, or lag far behind it.

mod clock;
pub mod verdict;

use alloc::format;
use alloc::string::String;

use super::refuses_as_learner;
use crate::base::http::{Reply, reply};
use crate::base::json::JsonWriter;
use crate::interface::response::failure_message;
use crate::interface::{Response, View};
use crate::proto::maintenance::AlarmType;
pub use clock::ClockOffset;
pub(crate) use verdict::EXPIRY_WARNING_DAYS;
pub use verdict::{HealthProblem, HealthReport, HealthVerdict};

/// A request to `/health`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HealthQuery {
    /// Whether serializable reads are enough.
    serializable: bool,
    ignores_nospace: bool,
    ignores_corrupt: bool,
    /// Why the linearizable read has failed.
    read_error: Option<&'static str>,
}

impl HealthQuery {
    pub(crate) fn new(query: &str) -> Self {
        let excludes = |alarm: AlarmType| {
            query_values(query, "exclude").any(|excluded| excluded == alarm.name())
        };
        Self {
            serializable: query_values(query, "serializable").next() == Some("true"),
            ignores_nospace: excludes(AlarmType::Nospace),
            ignores_corrupt: excludes(AlarmType::Corrupt),
            read_error: None,
        }
    }

    /// Whether the reply depends on a linearizable read.
    pub(crate) fn needs_read(self, view: &View) -> bool {
        !self.serializable && can_read(view) && self.failure(view).is_none()
    }

    pub(crate) const fn after_read(self, response: &Response) -> Self {
        Self { read_error: read_error(response), ..self }
    }

    /// Renders the reply. A member is healthy if no problem blocks clients, and no read has failed.
    pub fn reply(self, view: &View) -> Reply {
        self.failure(view).map_or_else(healthy, |reason| unhealthy(&reason))
    }

    /// Returns why the member is unhealthy, if it is.
    fn failure(self, view: &View) -> Option<String> {
        if view.phase().is_draining() && !self.serializable {
            return Some("STOPPING".into());
        }
        let Some(problem) = HealthVerdict::of(view).problems().find(|it| self.fails_on(*it)) else {
            return self.read_error.map(|error| format!("RANGE ERROR:{error}"));
        };
        let reason = problem.name().replace('_', " ").to_ascii_uppercase();
        Some(match (problem, &view.status.corruption.out_of_service) {
            (HealthProblem::OutOfService, Some(cause)) => format!("{reason}: {cause}"),
            (HealthProblem::NoLeader, _) => format!("RAFT {reason}"),
            _ => reason,
        })
    }

    const fn fails_on(self, problem: HealthProblem) -> bool {
        match problem {
            HealthProblem::OutOfService => true,
            HealthProblem::AlarmCorrupt => !self.ignores_corrupt,
            HealthProblem::AlarmNospace => !self.ignores_nospace,
            HealthProblem::DiskFull if self.ignores_nospace => false,
            // Liveness probes use the serializable form. A restart repairs no disk, and may destroy
            // the last copy of a lost directory.
            _ => problem.blocks_clients() && !self.serializable,
        }
    }
}

/// Whether there is a leader to ask for a read index. In a mixed cluster with v2 data, the leader may
/// be etcd 2.3, which has none. Knowing a leader is then enough.
fn can_read(view: &View) -> bool {
    !HealthVerdict::of(view).has(HealthProblem::NoLeader) && view.mode().excludes_old_etcd()
}

const fn read_error(response: &Response) -> Option<&'static str> {
    match response {
        Response::Failed(failure) => Some(failure_message(failure)),
        _ => None,
    }
}

pub(crate) fn healthy() -> Reply {
    reply::text(200, r#"{"health":"true","reason":""}"#)
}

/// The reply of an unhealthy server.
pub(crate) fn unhealthy(reason: &str) -> Reply {
    let mut body = JsonWriter::default();
    body.object(|fields| {
        fields.plain_string("health", false);
        fields.plain_string("reason", reason);
    });
    reply::text_error(503, body.finish_line())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProbeCheck {
    DataCorruption,
    SerializableRead,
    LinearizableRead,
    NonLearner,
    Disk,
    PeerLinks,
}

const LIVEZ_CHECKS: [Option<ProbeCheck>; 6] =
    [Some(ProbeCheck::SerializableRead), None, None, None, None, None];

const READYZ_CHECKS: [Option<ProbeCheck>; 6] = [
    Some(ProbeCheck::DataCorruption),
    Some(ProbeCheck::SerializableRead),
    Some(ProbeCheck::LinearizableRead),
    Some(ProbeCheck::NonLearner),
    Some(ProbeCheck::Disk),
    Some(ProbeCheck::PeerLinks),
];

impl ProbeCheck {
    const fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
            Self::Disk => "disk",
            Self::PeerLinks => "peer_links",
        }
    }

    /// Returns why the check fails, if it does.
    fn failure<'a>(self, view: &'a View, read_error: Option<&'a str>) -> Option<&'a str> {
        let verdict = HealthVerdict::of(view);
        let out_of_service = view.status.corruption.out_of_service.as_deref();
        let (fails, reason) = match self {
            Self::DataCorruption if out_of_service.is_some() => return out_of_service,
            Self::SerializableRead if out_of_service.is_some() => {
                (true, "the member is out of service")
            }
            Self::DataCorruption => {
                (verdict.has(HealthProblem::AlarmCorrupt), "alarm activated: CORRUPT")
            }
            Self::SerializableRead if view.phase().is_draining() => {
                (true, "the member is stopping")
            }
            Self::SerializableRead => {
                (verdict.has(HealthProblem::Starting), "the member is still starting")
            }
            Self::LinearizableRead if read_error.is_some() => return read_error,
            Self::LinearizableRead if verdict.has(HealthProblem::DiskStalled) => {
                (true, "the disk is stalled")
            }
            Self::LinearizableRead => {
                (verdict.has(HealthProblem::NoLeader), "etcdserver: no leader")
            }
            Self::NonLearner => (refuses_as_learner(view), "not supported for learner"),
            // A rolling restart would stop the next member, which may be the only link of this one.
            Self::PeerLinks => (
                view.links().is_some_and(|links| links.is_connecting),
                "too few voters are connected in both directions",
            ),
            Self::Disk => return verdict.disk_fault().map(HealthProblem::name),
        };
        fails.then_some(reason)
    }
}

/// A request to `/livez` or `/readyz`, or to one of their checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// True for `/readyz`, false for `/livez`.
    readiness: bool,
    checks: [Option<ProbeCheck>; 6],
    /// Whether a successful reply lists the checks.
    verbose: bool,
    /// Why the linearizable read has failed.
    read_error: Option<&'static str>,
}

impl Probe {
    /// Returns the probe at `path`, if there is one.
    pub(crate) fn find(path: &[u8], query: &str) -> Option<Self> {
        let path = core::str::from_utf8(path).ok()?.strip_prefix('/')?;
        let (probe, check) =
            path.split_once('/').map_or((path, None), |(probe, check)| (probe, Some(check)));
        let (readiness, all) = match probe {
            "livez" => (false, LIVEZ_CHECKS),
            "readyz" => (true, READYZ_CHECKS),
            _ => return None,
        };
        let wanted = |wanted: &ProbeCheck| match check {
            Some(check) => wanted.name() == check,
            None => !query_values(query, "exclude").any(|excluded| excluded == wanted.name()),
        };
        let checks = all.map(|check| check.filter(wanted));
        let exists = check.is_none() || checks.iter().any(Option::is_some);
        let verbose = query_values(query, "verbose").next().is_some();
        exists.then_some(Self { readiness, checks, verbose, read_error: None })
    }

    /// Whether the reply depends on a linearizable read.
    pub(crate) fn needs_read(self, view: &View) -> bool {
        self.checks.contains(&Some(ProbeCheck::LinearizableRead))
            && can_read(view)
            && !view.is_out_of_service()
            && !view.phase().is_draining()
            && !HealthVerdict::of(view).has(HealthProblem::DiskStalled)
    }

    pub(crate) const fn after_read(self, response: &Response) -> Self {
        Self { read_error: read_error(response), ..self }
    }

    /// The name of the probe: `livez` or `readyz`.
    pub const fn name(self) -> &'static str {
        if self.readiness { "readyz" } else { "livez" }
    }

    /// Returns the name of each requested check, and why it fails, if it does.
    pub fn run(self, view: &View) -> impl Iterator<Item = (&'static str, Option<&str>)> {
        // A process that is waiting for its cluster is live: a restart would not help.
        let run = move |check: ProbeCheck| {
            let failure = if self.readiness { check.failure(view, self.read_error) } else { None };
            (check.name(), failure)
        };
        self.checks.into_iter().flatten().map(run)
    }

    /// Renders the reply, which lists the checks if any has failed.
    pub(crate) fn reply(self, view: &View) -> Reply {
        let mut checks = String::new();
        let mut failed = false;
        for (name, failure) in self.run(view) {
            failed |= failure.is_some();
            checks.push_str(&match failure {
                Some(reason) => format!("[-]{name} failed: {reason}\n"),
                // etcd lacks these checks, and a healthy member responds exactly as etcd does.
                None if [ProbeCheck::Disk.name(), ProbeCheck::PeerLinks.name()].contains(&name) => {
                    continue;
                }
                None => format!("[+]{name} ok\n"),
            });
        }
        if failed {
            return reply::text_error(503, checks + "\n");
        }
        if !self.verbose {
            checks.clear();
        }
        reply::text_error(200, checks + "ok\n")
    }
}

/// Returns the values of a query parameter, undecoded: no recognized value needs escaping.
fn query_values<'a>(query: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.filter(move |(other, _)| *other == name).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;
    use crate::api::v2::fixture::{text, view, with_cluster};
    use crate::base::fitness::{Fitness, Impairment};
    use crate::base::time::WallTime;
    use crate::interface::RequestFailure;
    use crate::interface::condition::CertificateSummary;
    use crate::interface::v3::NodeResponse;
    use crate::proto::health::ServingStatus;
    use crate::proto::maintenance::{AlarmAction, AlarmRequest};
    use crate::state::cluster::identity::Nonce;
    use crate::state::v3::alarms::Alarms;

    fn view_with_alarm(alarm: AlarmType) -> View {
        let mut alarms = Alarms::default();
        let action = AlarmAction::Activate.into();
        alarms.apply(&AlarmRequest { action, member_id: 7, alarm: alarm.into() });
        View { alarms: alarms.into(), ..view() }
    }

    #[test]
    fn health_requires_a_leader_and_no_alarm() {
        let leaderless = View { leader: None, ..view() };
        let full = view_with_alarm(AlarmType::Nospace);
        let damaged = view_with_alarm(AlarmType::Corrupt);
        for (view, query, reason) in [
            (&view(), "", None),
            (&leaderless, "", Some("RAFT NO LEADER")),
            (&leaderless, "serializable=false", Some("RAFT NO LEADER")),
            (&leaderless, "serializable=true", None),
            (&full, "", Some("ALARM NOSPACE")),
            (&full, "exclude=CORRUPT", Some("ALARM NOSPACE")),
            (&full, "exclude=CORRUPT&exclude=NOSPACE", None),
            (&damaged, "serializable=true", Some("ALARM CORRUPT")),
        ] {
            let reply = HealthQuery::new(query).reply(view);
            let wanted = match reason {
                None => (200, r#"{"health":"true","reason":""}"#.to_string()),
                Some(reason) => {
                    (503, format!("{{\"health\":\"false\",\"reason\":\"{reason}\"}}\n"))
                }
            };
            assert_eq!((reply.status, text(&reply).to_string()), wanted, "{query}");
        }
    }

    #[test]
    fn disk_fault_fails_readiness_but_not_liveness() {
        for (cause, reason) in [
            (Impairment::DiskStalled, "DISK STALLED"),
            (Impairment::DiskFull, "DISK FULL"),
            (Impairment::DirectoryLost, "DIRECTORY LOST"),
        ] {
            let mut view = view();
            view.status.fitness = Fitness::default().with(cause, true);
            assert_eq!(HealthQuery::new("").failure(&view).as_deref(), Some(reason));
            assert_eq!(HealthQuery::new("serializable=true").failure(&view), None);
            let status = |path: &str| Probe::find(path.as_bytes(), "").unwrap().reply(&view).status;
            assert_eq!(["/readyz", "/readyz/disk", "/livez"].map(status), [503, 503, 200]);
            assert_eq!(HealthVerdict::of(&view).serving_status(), ServingStatus::NotServing);
        }
    }

    #[test]
    fn certificate_is_a_problem_in_its_last_week_and_the_last_fifth_of_its_lifetime() {
        let certificate = |day: &str, lifetime_days: Option<u64>| CertificateSummary {
            ends: format!("1970-01-{day}T00:00:00Z"),
            lifetime_seconds: lifetime_days.map(|days| days * 86_400),
            ..Default::default()
        };
        let issuer = Some(certificate("05", Some(3_650)).into());
        for (certificate, is_problem) in [
            (certificate("08", None), true),
            (certificate("08", Some(365)), true),
            (certificate("09", Some(365)), false),
            (certificate("02", Some(1)), false),
            (certificate("02", Some(5)), true),
            (certificate("01", Some(0)), true),
            (CertificateSummary { issuer, ..certificate("02", Some(1)) }, true),
        ] {
            let certificates = [certificate];
            let report = HealthReport::new(&view(), &[].into(), &certificates, WallTime::default());
            let has_problem = report.problems.has(HealthProblem::CertificateExpiring);
            assert_eq!(has_problem, is_problem, "{certificates:?}");
        }
    }

    #[test]
    fn read_is_needed_only_if_it_can_change_the_reply() {
        let nonce = Some(Nonce::new(&[1; 32]));
        let pure = |view: &View| with_cluster(view, |cluster| cluster.nonce = nonce);
        let serving = pure(&view());
        let leaderless = View { leader: None, ..pure(&view()) };
        let full = pure(&view_with_alarm(AlarmType::Nospace));
        for (view, query, needs_read) in [
            (&serving, "", true),
            (&serving, "serializable=true", false),
            (&leaderless, "", false),
            (&full, "", false),
            (&full, "exclude=NOSPACE", true),
            (&view(), "", false),
        ] {
            assert_eq!(HealthQuery::new(query).needs_read(view), needs_read, "{query}");
        }
        for (view, path, query, needs_read) in [
            (&serving, "/readyz", "", true),
            (&serving, "/readyz/linearizable_read", "", true),
            (&serving, "/readyz", "exclude=linearizable_read", false),
            (&serving, "/livez", "", false),
            (&leaderless, "/readyz", "", false),
            (&view(), "/readyz", "", false),
        ] {
            let probe = Probe::find(path.as_bytes(), query).unwrap();
            assert_eq!(probe.needs_read(view), needs_read, "{path}?{query}");
        }
    }

    #[test]
    fn failed_read_fails_health_and_readiness() {
        let health = |read| HealthQuery::default().after_read(read).reply(&view());
        let ready = |read| Probe::find(b"/readyz", "").unwrap().after_read(read).reply(&view());
        let served = Response::V3(NodeResponse::Latest);
        assert_eq!((health(&served).status, ready(&served).status), (200, 200));
        let failed = Response::Failed(RequestFailure::TimedOut);
        assert_eq!((health(&failed).status, ready(&failed).status), (503, 503));
        assert!(text(&health(&failed)).contains("RANGE ERROR:etcdserver: request timed out"));
        let check = "[-]linearizable_read failed: etcdserver: request timed out\n";
        assert!(text(&ready(&failed)).contains(check));
    }

    #[test]
    fn probes_report_liveness_and_readiness() {
        let probe = |view: &View, path: &str, query| {
            let reply = Probe::find(path.as_bytes(), query).expect("a probe").reply(view);
            (reply.status, text(&reply).to_string())
        };
        let expect = |status, text: &str| (status, text.to_string());
        let all = "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n\
                   [+]non_learner ok\nok\n";
        let healthy_view = view();
        assert_eq!(probe(&healthy_view, "/readyz", ""), expect(200, "ok\n"));
        assert_eq!(probe(&healthy_view, "/readyz", "a=1&verbose"), expect(200, all));
        let one = expect(200, "[+]non_learner ok\nok\n");
        assert_eq!(probe(&healthy_view, "/readyz/non_learner", "verbose=1"), one);

        let leaderless = View { leader: None, ready: false, ..view() };
        let alive = expect(200, "[+]serializable_read ok\nok\n");
        assert_eq!(probe(&leaderless, "/livez", "verbose"), alive);
        let failed = "[-]linearizable_read failed: etcdserver: no leader\n\n";
        assert_eq!(probe(&leaderless, "/readyz/linearizable_read", ""), expect(503, failed));
        let rest = "exclude=linearizable_read&exclude=serializable_read&exclude=none";
        assert_eq!(probe(&leaderless, "/readyz", rest), expect(200, "ok\n"));
        assert_eq!(probe(&leaderless, "/readyz", "").0, 503);

        let damaged = view_with_alarm(AlarmType::Corrupt);
        assert_eq!(probe(&damaged, "/livez", ""), expect(200, "ok\n"));
        let failed = "[-]data_corruption failed: alarm activated: CORRUPT\n\n";
        assert_eq!(probe(&damaged, "/readyz/data_corruption", ""), expect(503, failed));
        let learner = with_cluster(&healthy_view, |cluster| {
            for member in cluster.members.values_mut() {
                member.learner = true;
            }
        });
        assert_eq!(probe(&learner, "/readyz/non_learner", "").0, 503);

        for unknown in ["/livez/linearizable_read", "/readyz/", "/readyzz", "/livez/a/b", "/x"] {
            assert_eq!(Probe::find(unknown.as_bytes(), ""), None, "{unknown}");
        }
    }
}

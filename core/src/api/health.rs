//! A member's health: `/health`, and the Kubernetes probes `/livez` and `/readyz`.
//!
//! Names and messages match current etcd releases. etcd reads a key to test whether it can serve.
//! Here it is enough that this member knows a leader, because a leader without a quorum steps down.

use alloc::format;
use alloc::string::String;

use super::is_learner;
use crate::api::v3::RpcError;
use crate::base::http::{Reply, reply};
use crate::base::json::JsonWriter;
pub use crate::compat::api::health::*;
use crate::interface::View;
use crate::proto::maintenance::AlarmType;

/// A request to `/health`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HealthQuery {
    /// Whether a member without a leader counts as healthy.
    serializable: bool,
    ignores_nospace: bool,
    ignores_corrupt: bool,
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
        }
    }

    /// Renders the reply. A member is healthy if it knows a leader and no alarm is active.
    pub fn reply(self, view: &View) -> Reply {
        if let Some(cause) = &view.corruption().out_of_service {
            return unhealthy(&format!("OUT OF SERVICE: {cause}"));
        }
        let ignored = |alarm| match alarm {
            AlarmType::Nospace => self.ignores_nospace,
            AlarmType::Corrupt => self.ignores_corrupt,
            AlarmType::None => false,
        };
        let mut alarms = view.alarms.iter().map(|raised| raised.alarm());
        match alarms.find(|alarm| !ignored(*alarm)) {
            Some(alarm) => unhealthy(&format!("ALARM {}", alarm.name())),
            None if !self.serializable && view.leader.is_none() => unhealthy("RAFT NO LEADER"),
            None => healthy(),
        }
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
}

const LIVEZ_CHECKS: [Option<ProbeCheck>; 4] =
    [Some(ProbeCheck::SerializableRead), None, None, None];

const READYZ_CHECKS: [Option<ProbeCheck>; 4] = [
    Some(ProbeCheck::DataCorruption),
    Some(ProbeCheck::SerializableRead),
    Some(ProbeCheck::LinearizableRead),
    Some(ProbeCheck::NonLearner),
];

impl ProbeCheck {
    const fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
        }
    }

    /// Returns why the check fails, if it does.
    fn failure(self, view: &View) -> Option<&str> {
        let out_of_service = view.corruption().out_of_service.as_deref();
        let (fails, reason) = match self {
            Self::DataCorruption if out_of_service.is_some() => return out_of_service,
            Self::SerializableRead if out_of_service.is_some() => {
                (true, "the member is out of service")
            }
            Self::DataCorruption => {
                (view.alarms.has(AlarmType::Corrupt), "alarm activated: CORRUPT")
            }
            Self::SerializableRead => (!view.ready, "the member is still starting"),
            Self::LinearizableRead => (view.leader.is_none(), RpcError::NoLeader.text()),
            Self::NonLearner => (is_learner(view), "not supported for learner"),
        };
        fails.then_some(reason)
    }
}

/// A request to `/livez` or `/readyz`, or to one of their checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// True for `/readyz`, false for `/livez`.
    readiness: bool,
    checks: [Option<ProbeCheck>; 4],
    /// Whether a successful reply lists the checks.
    verbose: bool,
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
        exists.then_some(Self { readiness, checks, verbose })
    }

    /// The name of the probe: `livez` or `readyz`.
    pub const fn name(self) -> &'static str {
        if self.readiness { "readyz" } else { "livez" }
    }

    /// Returns the name of each requested check, and why it fails, if it does.
    pub fn run(self, view: &View) -> impl Iterator<Item = (&'static str, Option<&str>)> {
        // A process that is waiting for its cluster is live: a restart would not help.
        let run =
            move |check: ProbeCheck| (check.name(), check.failure(view).filter(|_| self.readiness));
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
    use crate::proto::maintenance::{AlarmAction, AlarmRequest};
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

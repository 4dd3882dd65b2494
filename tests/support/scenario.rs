//! Recorded bootstrap command lines, and how each release of etcd reacted.

use serde_json::Value;

use super::refusal::ProcessExit;

const TRANSCRIPTS: &str = include_str!("../data/bootstrap-transcripts.json");
/// The release that Quorate is compared with.
const ETCD_RELEASE: &str = "2.3.8";

/// One recorded command line.
#[derive(Debug)]
pub(crate) struct BootstrapScenario {
    /// The group of recorded scenarios that it belongs to, such as `a_static` or `d_dns`.
    pub(crate) suite: String,
    pub(crate) title: String,
    pub(crate) args: Vec<String>,
    pub(crate) environment: Vec<(String, String)>,
    /// The outcome with [`ETCD_RELEASE`].
    pub(crate) etcd: StartOutcome,
}

/// The outcome of a start, reduced to the facts that etcd and Quorate can be compared on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StartOutcome {
    /// It exited with this status, and this line as the reason.
    Exited(i32, String),
    /// It is running, with the member and cluster IDs if it has logged them.
    Running(Option<(String, String)>),
}

/// All recordings.
pub(crate) fn recorded_scenarios() -> Vec<BootstrapScenario> {
    let all: Vec<Value> = serde_json::from_str(TRANSCRIPTS).expect("the recordings are JSON");
    all.iter().map(parse_scenario).collect()
}

fn parse_scenario(value: &Value) -> BootstrapScenario {
    let text = |value: &Value| value.as_str().expect("a JSON string").to_owned();
    let list = |value: &Value| -> Vec<String> {
        value.as_array().into_iter().flatten().map(text).collect()
    };
    let environment = value["env"].as_object().into_iter().flatten();
    let result = &value["results"][ETCD_RELEASE];
    let lines = list(&result["lines"]);
    BootstrapScenario {
        suite: text(&value["suite"]),
        title: text(&value["title"]),
        args: list(&value["args"]),
        environment: environment.map(|(name, value)| (name.clone(), text(value))).collect(),
        etcd: match result["exit"].as_i64() {
            Some(status) => {
                let status = i32::try_from(status).expect("an exit status");
                StartOutcome::Exited(status, etcd_reason(&lines))
            }
            None => StartOutcome::Running(parse_ids(lines.iter().map(String::as_str))),
        },
    }
}

/// The line in which etcd says why it exited, without the prefix of its log.
fn etcd_reason(lines: &[String]) -> String {
    let strip_prefix = |line: &str| {
        let line = match line.split_once(" | ") {
            Some((level, rest)) if level.len() == 1 => {
                rest.split_once(": ").map_or(rest, |(_, text)| text)
            }
            _ => line,
        };
        line.trim_end_matches(". See 'etcd --help'.").to_owned()
    };
    let find_level = |level: &str| lines.iter().find(|line| line.starts_with(level));
    let reason = find_level("C |").or_else(|| {
        // Errors in flags have their own log level, and advice follows them.
        find_level("E | etcdmain")
            .or_else(|| lines.iter().find(|line| line.contains("--initial-cluster must")))
    });
    strip_prefix(reason.or_else(|| lines.first()).map_or("", String::as_str))
}

/// Finds the member and cluster IDs in the log of etcd or Quorate. Quorate writes a member as
/// `NAME (ID)`.
pub(crate) fn parse_ids<'a>(lines: impl Iterator<Item = &'a str>) -> Option<(String, String)> {
    let word = |text: &str| text.split_whitespace().next().map(str::to_owned);
    for line in lines {
        for (before_member, before_cluster) in
            [("starting member ", " in cluster "), ("added local member ", " to cluster ")]
        {
            let member = line.split_once(before_member).map(|(_, rest)| rest);
            let member = member.and_then(|rest| match rest.split_once(" (") {
                Some((_, id)) => id.split_once(')').map(|(id, _)| id.to_owned()),
                None => word(rest),
            });
            let cluster = line.split_once(before_cluster).and_then(|(_, rest)| word(rest));
            if let (Some(member), Some(cluster)) = (member, cluster) {
                return Some((member, cluster));
            }
        }
    }
    None
}

impl StartOutcome {
    /// The outcome of a process of Quorate that has exited.
    pub(crate) fn of(exit: &ProcessExit) -> Self {
        let line = exit.output.lines().find_map(|line| line.strip_prefix("quorate: "));
        Self::Exited(exit.status.unwrap_or(-1), line.unwrap_or_default().to_owned())
    }

    /// Whether both outcomes are the same, as far as both are known.
    pub(crate) fn matches(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Running(Some(one)), Self::Running(Some(other))) => one == other,
            (Self::Running(_), Self::Running(_)) => true,
            (Self::Exited(0, _), Self::Exited(0, _)) => true,
            (Self::Exited(one, why), Self::Exited(other, reason)) => {
                one == other && why.trim_end_matches('.') == reason.trim_end_matches('.')
            }
            _ => false,
        }
    }
}

impl std::fmt::Display for StartOutcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Running(Some((member, cluster))) => {
                write!(f, "runs as {member} in {cluster}")
            }
            Self::Running(None) => write!(f, "runs"),
            Self::Exited(status, reason) if reason.is_empty() => write!(f, "exit {status}"),
            Self::Exited(status, reason) => write!(f, "exit {status}: `{reason}`"),
        }
    }
}

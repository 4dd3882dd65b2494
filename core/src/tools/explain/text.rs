//! Formats the findings of `quorate explain` as text.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{DnsLookup, Findings, PeerReport, StartDecision, StricterRule};
use crate::base::command_line::quote;
use crate::base::decision::Decision;

impl Findings {
    /// The findings as lines of text. The first line states the decision.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::from([self.headline()]);
        lines.extend((!self.reason.is_empty()).then(|| format!("  because {}", self.reason)));
        lines.extend(self.hints.iter().map(|hint| format!("  hint: {hint}")));
        if let Some(url) = &self.status_url {
            let command = format!("quorate status --endpoints {}", quote(url));
            let lead = if self.is_running {
                "this member runs, so the prediction is for its next start. See its state with"
            } else {
                "if this member already runs, see what it waits for with"
            };
            lines.push(format!("{lead}: {command}"));
        }
        if !self.member.is_empty() {
            lines.push(format!("member {} of cluster {}", self.member, self.cluster));
        }
        if !self.data.is_empty() {
            lines.push(format!("data directory {}: {}", self.data_dir, self.data));
        }
        let stricter = self.stricter.iter().flat_map(StricterRule::lines);
        section("rules that are stricter than in 0.9.6", stricter, &mut lines);
        section("DNS", self.lookups.iter().map(DnsLookup::line), &mut lines);
        let registered = self.registered.iter().cloned();
        section("registered with the discovery service", registered, &mut lines);
        section("other members", self.peers.iter().flat_map(PeerReport::lines), &mut lines);
        lines
    }

    fn headline(&self) -> String {
        let name = if self.name.is_empty() { "this member" } else { &self.name };
        let action = match self.decision {
            Some(StartDecision::Restart) if self.observed.takes_over => {
                match (self.observed.migrates, self.observed.is_beside_etcd) {
                    (_, true) => "take over etcd's data, once etcd is stopped",
                    (true, _) => "take over etcd's data",
                    _ => "take over the restored data",
                }
            }
            Some(StartDecision::Restart) => "restart with its existing data",
            Some(StartDecision::Form) if self.observed.decision == Some(Decision::StartLate) => {
                "start in the cluster that its peers have formed"
            }
            Some(StartDecision::Form) => "form a new cluster",
            Some(StartDecision::Join) => "join a running cluster",
            Some(StartDecision::Register) => "register with the discovery service",
            Some(StartDecision::Proxy) => "run as a proxy",
            Some(StartDecision::Force) => "force a new single-member cluster",
            Some(StartDecision::Wait) | None => "wait",
            Some(StartDecision::Refuse) => {
                return format!("{name} would refuse to start: {}", self.refusal);
            }
        };
        format!("{name} would {action}")
    }
}

fn section(heading: &str, content: impl Iterator<Item = String>, lines: &mut Vec<String>) {
    let content: Vec<String> = content.map(|line| format!("  {line}")).collect();
    if !content.is_empty() {
        lines.push(format!("{heading}:"));
        lines.extend(content);
    }
}

impl StricterRule {
    fn lines(&self) -> [String; 3] {
        let doubt = match self.is_certain {
            true => "",
            false => " (unknown: this depends on other servers, or on data that could not be read)",
        };
        [
            format!("{}{doubt}", self.rule),
            format!("  locks out: {}", self.locks_out),
            format!("  remedy: {}", self.remedy),
        ]
    }
}

impl DnsLookup {
    fn line(&self) -> String {
        let found =
            if self.problem.is_empty() { self.records.join(", ") } else { self.problem.clone() };
        format!("{}: {found}", self.name)
    }
}

impl PeerReport {
    fn lines(&self) -> Vec<String> {
        let Self { name, url, problem, version, cluster, members, certificate, .. } = self;
        let mut lines = Vec::from([format!("{name} at {url}")]);
        if !problem.is_empty() {
            lines.push(format!("  {problem}"));
        }
        if !cluster.is_empty() {
            // On the peer port, Quorate reports the version of the protocol, not its own.
            let program =
                if self.is_quorate { "Quorate".into() } else { format!("etcd {version}") };
            let state = if self.is_forming { "waits to form" } else { "runs in" };
            lines.push(format!("  {program}, {state} cluster {cluster}"));
            lines.push(format!("  members: {}", members.join(", ")));
        }
        if !certificate.is_empty() {
            lines.push(format!("  certificate: {certificate}"));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_protocol_is_not_shown_as_the_version_of_quorate() {
        let (version, cluster) = ("3.4.45".into(), "1f".into());
        let etcd = PeerReport { version, cluster, ..PeerReport::default() };
        assert_eq!(etcd.lines()[1], "  etcd 3.4.45, runs in cluster 1f");
        let quorate = PeerReport { is_quorate: true, ..etcd };
        assert_eq!(quorate.lines()[1], "  Quorate, runs in cluster 1f");
    }
}

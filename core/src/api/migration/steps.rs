//! The members of a cluster that moves from etcd to Quorate, and the operator's next step.

use alloc::format;
use alloc::string::String;

use serde::{Deserialize, Serialize};

/// The server that a member runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Software {
    /// etcd.
    Etcd,
    /// Quorate.
    Quorate,
    /// Neither the member nor a peer has said it.
    #[default]
    Unknown,
}

impl Software {
    /// The name for people.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::Quorate => "Quorate",
            Self::Unknown => "unknown",
        }
    }
}

/// The last comparison in which a Quorate member's hash of the keys matched a peer's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct ReportedMatch {
    /// The time, in RFC 3339.
    pub at: String,
    /// The revision up to which both hashed the keys.
    pub revision: i64,
    /// The peer's ID, in hex.
    pub peer: String,
}

/// A member of a cluster that migrates, or is about to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct MigratingMember {
    /// The member ID, in hex.
    pub id: String,
    /// The name, or the ID of a member without one.
    pub name: String,
    /// The server that it runs.
    pub software: Software,
    /// The release of that server; empty if it is unknown.
    pub version: String,
    /// Whether it is the leader.
    pub is_leader: bool,
    /// Whether it has no vote.
    pub is_learner: bool,
    /// Whether it has responded.
    pub responds: bool,
    /// The last match of its hash since its start. Only Quorate members compare hashes.
    pub hash_match: Option<ReportedMatch>,
}

/// What the operator does next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct NextStep {
    /// The step in words, without a final period.
    pub action: String,
    /// The command for a POSIX shell; empty if there is none.
    pub command: String,
}

impl NextStep {
    pub(crate) fn new(action: impl Into<String>, command: impl Into<String>) -> Self {
        Self { action: action.into(), command: command.into() }
    }
}

/// How far a migration has come, named after what it needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage<'a> {
    Restart(&'a MigratingMember),
    AwaitMatch(&'a MigratingMember),
    Promote(&'a MigratingMember),
    /// Remove this etcd member, whose successor has joined.
    Remove(&'a MigratingMember),
    /// Put Quorate in the place of this etcd member.
    Replace(&'a MigratingMember),
    Finish,
}

impl<'a> Stage<'a> {
    /// Changes one member at a time. The etcd member named `preferred` goes next; otherwise the
    /// leader goes last, which saves elections.
    pub(crate) fn of(members: &'a [MigratingMember], preferred: Option<&str>) -> Self {
        let running = |software| members.iter().filter(move |member| member.software == software);
        if let Some(member) = members.iter().find(|member| !member.responds) {
            return Self::Restart(member);
        }
        let next = running(Software::Etcd)
            .min_by_key(|member| (preferred != Some(member.name.as_str()), member.is_leader));
        let has_etcd_voter = running(Software::Etcd).any(|member| !member.is_learner);
        let unproven = running(Software::Quorate).find(|member| member.hash_match.is_none());
        if let Some(member) = unproven.filter(|_| has_etcd_voter) {
            return Self::AwaitMatch(member);
        }
        if let Some(member) = members.iter().find(|member| member.is_learner) {
            return Self::Promote(member);
        }
        let has_extra_voter =
            members.len().is_multiple_of(2) && running(Software::Quorate).next().is_some();
        match next {
            Some(member) if has_extra_voter => Self::Remove(member),
            Some(member) => Self::Replace(member),
            None => Self::Finish,
        }
    }

    /// Describes the step. `flags` connect a client to the cluster, and begin with a blank.
    pub(crate) fn next_step(self, flags: &str) -> NextStep {
        let status = format!("quorate status{flags}");
        match self {
            Self::Restart(MigratingMember { name, .. }) => {
                NextStep::new(format!("bring {name} back before you change another member"), status)
            }
            Self::AwaitMatch(MigratingMember { name, .. }) => NextStep::new(
                format!("wait until {name} has caught up, and its hash has matched etcd's"),
                status,
            ),
            Self::Promote(MigratingMember { name, id, .. }) => NextStep::new(
                format!("promote the learner {name}"),
                format!("quorate member promote {id}{flags}"),
            ),
            Self::Remove(MigratingMember { name, id, .. }) => NextStep::new(
                format!("if a Quorate member has joined to replace {name}, remove {name}"),
                format!("quorate member remove {id}{flags}"),
            ),
            Self::Replace(MigratingMember { name, .. }) => NextStep::new(
                format!(
                    "replace etcd by Quorate on {name}; the check prints the command. To return to etcd, see quorate migrate back"
                ),
                format!("quorate migrate check{flags}"),
            ),
            Self::Finish => NextStep::new(
                "all members run Quorate; once you no longer need the way back to etcd, close it",
                format!("quorate migrate finish{flags}"),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;
    use alloc::vec::Vec;

    use super::*;

    /// Each word is a member: `e`tcd or `q`uorate, then `L`eader, `l`earner, `d`own or `u`nmatched.
    fn command(cluster: &str, preferred: Option<&str>) -> String {
        let member = |(number, word): (usize, &str)| MigratingMember {
            id: number.to_string(),
            name: format!("m{number}"),
            software: if word.starts_with('e') { Software::Etcd } else { Software::Quorate },
            is_leader: word.contains('L'),
            is_learner: word.contains('l'),
            responds: !word.contains('d'),
            hash_match: (!word.contains('u')).then(ReportedMatch::default),
            ..MigratingMember::default()
        };
        let members: Vec<_> = cluster.split(' ').enumerate().map(member).collect();
        let NextStep { action, command } = Stage::of(&members, preferred).next_step(" -x");
        format!("{action}: {command}")
    }

    #[test]
    fn next_step_changes_one_member_at_a_time() {
        for (cluster, expected) in [
            ("eL e e", "Quorate on m1;"),
            ("eL q q", "Quorate on m0;"),
            ("eL qd e", "bring m1 back"),
            ("eL qu e", "wait until m1"),
            ("eL e e qlu", "wait until m3"),
            ("eL e e ql", "quorate member promote 3 -x"),
            ("eL e e q", "quorate member remove 1 -x"),
            ("eL e", "Quorate on m1;"),
            ("qLu qu qu el", "member promote 3"),
            ("qLu qu qu", "quorate migrate finish -x"),
        ] {
            assert!(command(cluster, None).contains(expected), "{}", command(cluster, None));
        }
    }

    #[test]
    fn preferred_member_goes_next_if_it_runs_etcd() {
        assert!(command("eL e q", Some("m0")).contains("on m0;"));
        assert!(command("eL e q", Some("m2")).contains("on m1;"));
    }
}

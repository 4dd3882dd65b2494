//! Chooses the way in which a cluster moves, and writes the command for the next step.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Serialize;
use serde_json::json;

use super::observation::{Observation, ObservedMember};
use super::settings::EtcdSettings;
use crate::api::diagnosis::Finding;
use crate::api::migration::{MigratingMember, NextStep, Software, Stage};
use crate::base::command_line::{quote, words};
use crate::config::Container;
use crate::state::cluster::version::Version;

/// The flag with which Quorate starts on the data directory of an etcd member.
const IN_PLACE_FLAG: &str = "--migrate-from-etcd";
pub(super) const KUBEADM_MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";

/// Whether a cluster can move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Readiness {
    /// All members run etcd, and the move can begin.
    Ready,
    /// The move has begun, and can continue. The way back is open.
    Migrating,
    /// All members run Quorate, and the way back is closed.
    Finished,
    /// A finding must be resolved first.
    Blocked,
}

/// A way to move a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum MigrationPath {
    /// Restart each member as Quorate, on its data directory.
    InPlace,
    /// Add a Quorate member, then remove an etcd member.
    AddMembers,
    /// Stop all members, and import their data.
    Import,
}

impl MigrationPath {
    /// The way in a few words.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::InPlace => "restart one member at a time as Quorate, on its data directory",
            Self::AddMembers => {
                "add a Quorate member with quorate join, then remove an etcd member"
            }
            Self::Import => "stop all members, and import their data",
        }
    }
}

/// What the suggested commands need to know.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CommandOptions {
    /// The flags with which a client reaches the cluster. They must not contain passwords.
    pub connection_flags: Vec<String>,
    /// The container image of Quorate.
    pub image: String,
}

/// The kind of move that the members' versions allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MigrationRoute {
    /// Quorate runs beside etcd 3.5 to 3.7.
    Live,
    /// Quorate runs beside etcd 3.4, as long as there is no v3 data.
    V2Only,
    /// Quorate cannot run beside this release.
    Unsupported(Version),
    /// All members run Quorate, and etcd may return.
    Unfinished,
    Finished,
}

impl MigrationRoute {
    pub(super) fn of(observation: &Observation, members: &[MigratingMember]) -> Self {
        let versions = || observation.members.iter().filter_map(ObservedMember::etcd_version);
        let is_supported = |version: &Version| version.migration_incompatibility().is_none();
        let is_3_4 = |version: Version| (version.major, version.minor) == (3, 4);
        let may_migrate = |it: &ObservedMember| it.migration().is_some() || it.hides_its_state();
        let runs = |software| members.iter().any(|member| member.software == software);
        match versions().find(|version| !is_supported(version)) {
            Some(_) if versions().all(is_3_4) && !observation.has_v3_data() => Self::V2Only,
            Some(version) => Self::Unsupported(version),
            None if runs(Software::Etcd) || !runs(Software::Quorate) => Self::Live,
            None if observation.members.iter().any(may_migrate) => Self::Unfinished,
            None if runs(Software::Unknown)
                && observation.members.iter().any(|it| it.is_mixed_v2) =>
            {
                Self::V2Only
            }
            None => Self::Finished,
        }
    }

    pub(super) const fn has_etcd(self) -> bool {
        !matches!(self, Self::Unfinished | Self::Finished)
    }

    pub(super) fn readiness(self, members: &[MigratingMember], is_blocked: bool) -> Readiness {
        match self {
            Self::Finished => Readiness::Finished,
            _ if is_blocked => Readiness::Blocked,
            _ if count_quorate(members) > 0 => Readiness::Migrating,
            _ => Readiness::Ready,
        }
    }

    pub(super) fn ways(self) -> Vec<MigrationPath> {
        use MigrationPath::{AddMembers, Import, InPlace};
        match self {
            Self::Live => Vec::from([InPlace, AddMembers, Import]),
            Self::V2Only => Vec::from([AddMembers, Import]),
            Self::Unsupported(_) => Vec::from([Import]),
            Self::Unfinished | Self::Finished => Vec::new(),
        }
    }

    pub(super) fn headline(self, readiness: Readiness, members: &[MigratingMember]) -> String {
        let (moved, all) = (count_quorate(members), members.len());
        let progress = format!("Quorate runs on {moved} of {all} members");
        match (readiness, self) {
            (Readiness::Finished, _) => {
                "All members run Quorate, and the way back to etcd is closed".into()
            }
            (_, Self::Unsupported(_)) => "The cluster cannot move without downtime as it is".into(),
            (Readiness::Blocked, _) if moved > 0 => {
                format!("{progress}. The move cannot continue yet")
            }
            (Readiness::Blocked, _) => "The cluster cannot move yet".into(),
            (Readiness::Migrating, _) => format!("{progress}. The way back to etcd is open"),
            (Readiness::Ready, Self::V2Only) => {
                "The cluster can move without downtime, as long as clients use only the v2 API"
                    .into()
            }
            (Readiness::Ready, _) if all < 3 => {
                "The cluster can move, and back. With fewer than three members, only quorate join \
                 avoids downtime"
                    .into()
            }
            (Readiness::Ready, _) => "The cluster can move without downtime, and back".into(),
        }
    }
}

fn count_quorate(members: &[MigratingMember]) -> usize {
    members.iter().filter(|member| member.software == Software::Quorate).count()
}

/// What the next step depends on.
pub(super) struct Plan<'a> {
    pub(super) members: &'a [MigratingMember],
    pub(super) settings: &'a [EtcdSettings],
    pub(super) options: &'a CommandOptions,
}

impl Plan<'_> {
    pub(super) fn next_step(
        &self,
        route: MigrationRoute,
        obstacle: Option<&Finding>,
    ) -> Option<NextStep> {
        let flags = words(&self.options.connection_flags);
        let given = self.settings.iter().find(|settings| settings.reporter.is_none());
        let stage = Stage::of(self.members, given.and_then(EtcdSettings::member));
        Some(match (route, obstacle, stage) {
            (MigrationRoute::Finished, ..) => return None,
            (MigrationRoute::Unsupported(_), Some(obstacle), _) => NextStep::new(
                format!("{}. To import, run this on each machine", obstacle.remedy),
                "quorate import -from ETCD_DATA_DIR -data-dir NEW_DATA_DIR",
            ),
            (_, Some(_), _) => NextStep::new(
                "resolve the errors, then check again",
                format!("quorate migrate check{flags}"),
            ),
            (MigrationRoute::V2Only, _, Stage::Remove(_)) => stage.next_step(&flags),
            (MigrationRoute::V2Only, ..) => NextStep::new(
                "add a Quorate member, then remove an etcd member; etcd needs --enable-v2",
                "quorate join -endpoints ETCD_URL -name NAME -listen-peer-urls PEER_URL \
                 -initial-advertise-peer-urls PEER_URL -listen-client-urls CLIENT_URL \
                 -advertise-client-urls CLIENT_URL",
            ),
            (_, _, Stage::Replace(member)) => self.replace(&member.name),
            _ => stage.next_step(&flags),
        })
    }

    /// The step that restarts an etcd member as Quorate.
    fn replace(&self, name: &str) -> NextStep {
        let outage = match self.members.len() {
            ..=2 => ". The cluster has no quorum until it is back; quorate join avoids that",
            _ => "",
        };
        let is_own = |settings: &&EtcdSettings| match settings.member() {
            Some(member) => member == name,
            None => self.members.len() == 1,
        };
        // The kubelet would restart an etcd that the operator stops by hand.
        let own = self.settings.iter().find(is_own);
        let Some(settings) = own.filter(|it| it.pod.is_some() || !it.is_of_kubeadm()) else {
            let flags = words(&self.options.connection_flags);
            let is_kubeadm = self.settings.iter().any(EtcdSettings::is_of_kubeadm);
            let manifest =
                if is_kubeadm { format!(" --manifest={KUBEADM_MANIFEST}") } else { String::new() };
            return NextStep::new(
                format!("run this check on the machine of {name}, with its settings"),
                format!("quorate migrate check{flags}{manifest}"),
            );
        };
        let etcd = || self.members.iter().filter(|member| member.software == Software::Etcd);
        let followers =
            Vec::from_iter(etcd().filter(|it| !it.is_leader).map(|it| it.name.as_str()));
        let order = match etcd().any(|it| it.name == name && it.is_leader) && !followers.is_empty()
        {
            true => {
                format!("{name} leads, so move it last, after {}. Then ", followers.join(" and "))
            }
            false => String::new(),
        };
        match &settings.pod {
            Some((path, container)) => NextStep::new(
                format!(
                    "{order}on the machine of {name}, import the image {}. Then let the pod run it, and \
                     keep the old manifest for the way back{outage}",
                    self.options.image
                ),
                patch_manifest(path, container, &self.options.image),
            ),
            None => NextStep::new(
                format!(
                    "{order}stop etcd on {name}, and start Quorate there as the same user, in the same \
                     directory and environment{outage}"
                ),
                format!("quorate {IN_PLACE_FLAG}{}", words(&settings.flags)),
            ),
        }
    }
}

/// The kubelet reads every file in the directory of the manifest, so both copies stay outside it.
fn patch_manifest(path: &str, container: &Container, image: &str) -> String {
    let index = container.index;
    let change = |op: &str, field: &str, value| json!({"op": op, "path": format!("/spec/containers/{index}/{field}"), "value": value});
    let mut patch = json!([
        // A second run fails here, before it overwrites the copy of the original.
        change("test", "command/0", json!(container.words.first())),
        change("add", "image", json!(image)),
        change("replace", "command/0", json!("quorate")),
        change("add", "command/1", json!(IN_PLACE_FLAG)),
    ]);
    // The image has its own user, but etcd's files and keys belong to the user of etcd's image.
    if let (Some(patch), false) = (patch.as_array_mut(), container.has_user) {
        patch.push(match container.has_security_context {
            true => change("add", "securityContext/runAsUser", json!(0)),
            false => change("add", "securityContext", json!({"runAsUser": 0})),
        });
    }
    let (path, patch) = (quote(path), quote(&patch.to_string()));
    format!(
        "kubectl patch --local -f {path} --type json -o yaml -p {patch} > ~/quorate.yaml && cp \
         {path} ~/etcd.yaml.orig && cp ~/quorate.yaml {path}"
    )
}

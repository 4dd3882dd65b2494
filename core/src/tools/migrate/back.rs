//! The judgement of `quorate migrate back`: whether a member can return to etcd, which steps are
//! left, and the command that starts etcd.
//!
//! The member is removed, added again, and its files are set aside, in this order. So Quorate's
//! files keep etcd from starting until the cluster expects it, and a second run finds what is left.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde_json::json;

use super::checks::health;
use super::observation::{Observation, ObservedMember};
use super::plan::{KUBEADM_MANIFEST, MigrationRoute};
use super::settings::EtcdSettings;
use crate::api::migration::{NextStep, Software};
use crate::base::command_line::{quote, words};
use crate::base::error::Refusal;
use crate::base::id::{LogOwner, MemberId};
use crate::base::migration::{ETCD_DEFAULT_QUOTA, sufficient_quota};
use crate::config::{ValueSource, variable_name};
use crate::state::cluster::version::Version;
use crate::storage::wal::segment_owner;

/// The prefixes of the flags with which etcd would not join.
const DROPPED_FLAGS: [&str; 5] =
    ["migrate-from-etcd", "force-new-cluster", "discovery", "proxy", "config-file"];

/// What the caller has found on this machine.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct LocalMember {
    /// Whether a process has locked the data directory.
    pub is_running: bool,
    /// What [`EtcdSettings::program`] prints for `--version`, if it could be run.
    pub version_output: Option<String>,
    owner: Option<LogOwner>,
}

impl LocalMember {
    /// Reads the first bytes of a file of the log. Returns whether Quorate has written it.
    pub fn read_segment(&mut self, start: &[u8]) -> bool {
        self.owner = segment_owner(start);
        self.owner.is_some()
    }

    /// The member to which the log belongs.
    pub fn id(&self) -> Option<MemberId> {
        self.owner.map(|owner| owner.member)
    }
}

/// The steps that are left until etcd can start.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReturnPlan {
    /// The member to remove.
    pub remove: Option<MemberId>,
    /// The peer URLs of the voter to add. The other voters are a quorum without it.
    pub add: Option<Vec<String>>,
    /// How to start etcd.
    pub next_step: NextStep,
}

impl ReturnPlan {
    /// Plans the return of the member that has these settings. Returns `None` if it runs etcd.
    ///
    /// # Errors
    /// The return is impossible or unsafe, or this is the wrong machine.
    pub fn of(
        observation: &Observation,
        settings: &EtcdSettings,
        local: &LocalMember,
    ) -> Result<Option<Self>, Refusal> {
        let name = settings.value("name");
        let urls = settings.value("initial-advertise-peer-urls");
        let urls: Vec<String> = urls.split(',').map(|url| url.trim().into()).collect();
        let has_url =
            |it: &&ObservedMember| it.listed.peer_ur_ls.iter().any(|url| urls.contains(url));
        let (own, others): (Vec<_>, Vec<_>) = observation.members.iter().partition(has_url);
        let own = own.first().copied();
        if own.is_some_and(|own| own.software() == Software::Etcd) {
            return Ok(None);
        }
        let (version, bytes) = check_cluster(observation, &others)?;
        let remove = own.filter(|own| Some(MemberId(own.listed.id)) == local.id());
        let is_added = remove.is_none() && own.is_some_and(|own| own.listed.name.is_empty());
        let is_at_home = match local.owner {
            None => is_added,
            Some(LogOwner { member, cluster }) => {
                let mut headers = others.iter().flat_map(|it| &it.status).flat_map(|it| &it.header);
                headers.all(|header| header.cluster_id == cluster.0)
                    && others.iter().all(|it| it.listed.id != member.0 && it.listed.name != name)
                    && (own.is_none() || is_added || remove.is_some())
            }
        };
        if !is_at_home {
            let found =
                local.id().map_or_else(|| "no data of Quorate".into(), |id| format!("member {id}"));
            let (dir, urls) = (settings.data_dirs().join(" or "), urls.join(","));
            return Err(Refusal::new(format!(
                "{dir} has {found}, not this cluster's member {name} at {urls}"
            ))
            .hint("run this on the member's machine, with its user, directory and settings"));
        }
        if let Some(learner) = remove.filter(|own| own.listed.is_learner) {
            return Err(Refusal::new(format!(
                "{name} is a learner, which has replaced no etcd member"
            ))
            .hint(format!("remove it: quorate member remove {}", MemberId(learner.listed.id))));
        }
        check_program(settings, local, version)?;
        if local.is_running || own.is_some_and(|own| own.status.is_ok()) {
            let endpoints: Vec<_> =
                others.iter().flat_map(|it| it.listed.client_ur_ls.clone()).collect();
            return Err(Refusal::new(format!("{name} can return to etcd, but Quorate still runs there")).hint(format!(
                "stop its service, or move its manifest away; then run this again with: --endpoints={}",
                quote(&endpoints.join(","))
            )));
        }
        let peers = others.iter().map(|it| (&it.listed.name, &it.listed.peer_ur_ls));
        let list = peers
            .chain([(&name, &urls)])
            .flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")));
        let mut changes = Vec::from([
            ("initial-cluster", list.collect::<Vec<_>>().join(",")),
            ("initial-cluster-state", "existing".into()),
        ]);
        let mut action = format!(
            "start etcd {}.{} here, with exactly these settings",
            version.major, version.minor
        );
        let quota = match settings.values.given_quota() {
            0 => ETCD_DEFAULT_QUOTA,
            given => u64::try_from(given).unwrap_or(u64::MAX),
        };
        if bytes > quota / 2 {
            changes.push(("quota-backend-bytes", sufficient_quota(bytes).to_string()));
            action += ". The store needs a higher quota than etcd had: keep that for later starts";
        }
        Ok(Some(Self {
            remove: remove.map(|own| MemberId(own.listed.id)),
            add: (!is_added).then_some(urls),
            next_step: NextStep::new(action, start_command(settings, &changes)),
        }))
    }
}

/// Checks that the `others` can serve alone. Returns the cluster version and the size of the store.
fn check_cluster(
    observation: &Observation,
    others: &[&ObservedMember],
) -> Result<(Version, u64), Refusal> {
    if MigrationRoute::of(observation, &observation.migrating_members()) == MigrationRoute::Finished
    {
        return Err(Refusal::new("the way back to etcd is closed")
            .hint("save a snapshot with etcdctl, and restore it into a new cluster of etcd"));
    }
    if let Some(finding) = others.iter().copied().find_map(health) {
        return Err(Refusal::new(finding.what).hint(finding.remedy));
    }
    let statuses = others.iter().filter(|it| !it.listed.is_learner).flat_map(|it| &it.status);
    let version = statuses.clone().filter_map(|status| Version::parse(&status.version)).min();
    let Some(version) = version.filter(|_| statuses.clone().count() >= 2) else {
        return Err(Refusal::new("the cluster needs two other voters while a member returns")
            .hint("add etcd on another machine, promote it, and remove Quorate last: quorate member add NAME --learner --peer-urls PEER_URL"));
    };
    let bytes = statuses.map(|status| status.db_size_in_use.unsigned_abs()).max().unwrap_or(0);
    Ok((version.without_patch(), bytes))
}

/// An older etcd exits when it joins, and a newer one upgrades the cluster.
fn check_program(
    settings: &EtcdSettings,
    local: &LocalMember,
    cluster: Version,
) -> Result<(), Refusal> {
    let program = settings.program.as_deref().unwrap_or("etcd");
    let output = local.version_output.as_deref().unwrap_or_default();
    if program.ends_with("quorate") || output.starts_with("quorate") {
        return Err(Refusal::new(format!("these settings start Quorate: {program}"))
            .hint("pass etcd's command line, or its saved manifest: --manifest ~/etcd.yaml.orig"));
    }
    let found =
        output.lines().find_map(|line| Version::parse(line.strip_prefix("etcd Version: ")?));
    match found.filter(|found| found.without_patch() != cluster) {
        Some(found) => Err(Refusal::new(format!(
            "{program} has version {found}, but the cluster has {cluster}"
        ))
        .hint("install that minor version, or begin the command line after -- with its path")),
        None => Ok(()),
    }
}

fn start_command(settings: &EtcdSettings, changes: &[(&str, String)]) -> String {
    let is_replaced = |name: &str| {
        DROPPED_FLAGS.iter().any(|prefix| name.starts_with(prefix))
            || changes.iter().any(|(changed, _)| *changed == name)
    };
    // etcd exits if a flag shadows a variable, and ignores all flags beside a configuration file.
    let (mut unset, mut flags) = (Vec::new(), Vec::new());
    let mut has_file = false;
    for (name, given) in settings.values.iter() {
        has_file |= matches!(given.source, ValueSource::File { .. });
        match (given.source, is_replaced(name)) {
            (ValueSource::Environment, true) => unset.push(variable_name(name)),
            (ValueSource::Environment, _) | (_, true) => {}
            _ if given.text.is_empty() => {}
            _ => flags.push(format!("--{name}={}", given.text)),
        }
    }
    let changes = changes.iter().map(|(name, value)| format!("--{name}={value}"));
    let mut line = Vec::from([settings.program.clone().unwrap_or_else(|| "etcd".into())]);
    line.extend(flags);
    let Some((path, container)) = &settings.pod else {
        line.extend(changes);
        let prefix = match unset.as_slice() {
            _ if has_file => "env -i PATH=\"$PATH\"".into(),
            [] => String::new(),
            names => format!("env -u {}", names.join(" -u ")),
        };
        return (prefix + &words(&line)).trim_start().into();
    };
    // The settings lack the flags whose values the kubelet fills in.
    for (before, word) in container.words.iter().zip(container.words.iter().skip(1)) {
        if word.contains("$(") {
            line.push(if word.starts_with('-') {
                word.clone()
            } else {
                format!("{before}={word}")
            });
        }
    }
    line.extend(changes);
    let set = |field: &str, value| json!({"op": "add", "path": format!("/spec/containers/{}/{field}", container.index), "value": value});
    let mut patch = Vec::from([set("command", json!(line)), set("args", json!([]))]);
    patch.extend(unset.iter().map(|name| set("env/-", json!({"name": name, "value": ""}))));
    format!(
        "kubectl patch --local -f {} --type json -o yaml -p {} > ~/etcd.yaml.back && cp \
         ~/etcd.yaml.back {KUBEADM_MANIFEST}",
        quote(path),
        quote(&json!(patch).to_string())
    )
}

impl EtcdSettings {
    /// The binary of etcd; `None` if it is in the image of a pod.
    pub fn program(&self) -> Option<&str> {
        self.pod.is_none().then(|| self.program.as_deref().unwrap_or("etcd"))
    }

    /// The directories in which Quorate may have run with these settings.
    pub fn data_dirs(&self) -> Vec<String> {
        [self.values.data_dir()].into_iter().chain(self.values.etcd_dir()).collect()
    }

    /// `--wal-dir`, if it is set.
    pub fn wal_dir(&self) -> Option<&str> {
        self.values.non_empty("wal-dir")
    }

    fn value(&self, flag: &str) -> String {
        self.values.effective(flag).0
    }
}

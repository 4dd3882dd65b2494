//! A cluster with v3 data that begins as etcd 3.5 to 3.7, and whose members are then replaced.
//!
//! Members are named by their *slot*, the number that [`Cluster`] derives ports and directories
//! from. There is one slot more than initial members, and a removed member's slot is used again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::binary;
use super::cluster::{Cluster, clean_command, name};
use super::v3_client::{V3Client, number};
use super::wait::WAIT_TIMEOUT;

/// Makes members of both kinds send snapshots instead of the log after a few hundred entries.
pub(crate) const FREQUENT_SNAPSHOTS: [&str; 2] =
    ["--snapshot-count=200", "--experimental-snapshot-catchup-entries=50"];

/// The program that a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Etcd,
    Quorate,
}

#[derive(Debug)]
struct Member {
    kind: Kind,
    /// The flags that follow those of the cluster at each start.
    flags: Vec<String>,
}

/// The members, and an administrator's client.
#[derive(Debug)]
pub(crate) struct MixedCluster {
    /// The processes. Use it to kill or stop members, and [`Self::restart`] to start them again.
    pub(crate) cluster: Cluster,
    /// Logs in as `root` once auth is enabled.
    pub(crate) root: V3Client,
    /// The limit of each wait. Raise it for a large store.
    pub(crate) timeout: Duration,
    /// Additional flags for the members that are added from now on.
    pub(crate) joining_flags: Vec<String>,
    etcd: PathBuf,
    /// etcd 3.7 has removed them.
    has_experimental_flags: bool,
    members: BTreeMap<usize, Member>,
}

impl MixedCluster {
    /// Starts `size` members of etcd. `flags` are for all members, present and future.
    pub(crate) fn start(etcd: &Path, size: usize, flags: &[&str]) -> Self {
        Self::start_on(Cluster::new(size + 1).with_flags(flags), etcd)
    }

    /// Starts etcd in all slots of `cluster` but the last.
    pub(crate) fn start_on(cluster: Cluster, etcd: &Path) -> Self {
        let slots: Vec<usize> = (0..cluster.size() - 1).collect();
        let flags = vec![format!("--initial-cluster={}", cluster.peer_list(&slots))];
        let member = |slot: &usize| (*slot, Member { kind: Kind::Etcd, flags: flags.clone() });
        let version = clean_command(etcd).arg("--version").output().expect("etcd starts").stdout;
        let mut mixed = Self {
            has_experimental_flags: !version.starts_with(b"etcd Version: 3.7"),
            root: V3Client::new(cluster.client.clone(), "root"),
            cluster: cluster.with_flags(&["--bcrypt-cost=4"]),
            timeout: WAIT_TIMEOUT,
            joining_flags: Vec::new(),
            etcd: etcd.to_owned(),
            members: slots.iter().map(member).collect(),
        };
        for slot in slots {
            mixed.restart(slot);
        }
        mixed.await_all();
        mixed.await_stored_version();
        mixed
    }

    /// A takeover needs the cluster version in the database. etcd serves before it has decided
    /// that version, and commits its database only periodically, or to defragment it.
    fn await_stored_version(&mut self) {
        for slot in self.running() {
            self.wait_for("the cluster has its version", |mixed| {
                let response = mixed.cluster.client.get(&mixed.cluster.url(slot, "/version"));
                let body = response.map_err(|error| format!("{error:?}"))?.body;
                let is_provisional = body.contains("not_decided") || body.contains("3.0.0");
                if is_provisional { Err(body) } else { Ok(()) }
            });
            self.call(slot, "maintenance/defragment", &json!({}));
        }
    }

    /// The slots of the members, whether they run or not.
    pub(crate) fn slots(&self) -> Vec<usize> {
        self.members.keys().copied().collect()
    }

    /// The slots of the members of one kind.
    pub(crate) fn slots_of(&self, kind: Kind) -> Vec<usize> {
        self.slots().into_iter().filter(|slot| self.kind(*slot) == kind).collect()
    }

    pub(crate) fn kind(&self, slot: usize) -> Kind {
        self.members[&slot].kind
    }

    /// The client URL of a slot.
    pub(crate) fn url(&self, slot: usize) -> String {
        self.cluster.url(slot, "")
    }

    /// Calls `poll` until it succeeds.
    ///
    /// # Panics
    /// With its last error after the timeout, or if a member exits meanwhile.
    pub(crate) fn wait_for<T>(
        &mut self,
        condition: &str,
        mut poll: impl FnMut(&Self) -> Result<T, String>,
    ) -> T {
        let deadline = Instant::now() + self.timeout;
        loop {
            self.assert_running();
            match poll(self) {
                Ok(value) => return value,
                Err(error) => assert!(
                    Instant::now() < deadline,
                    "waited in vain for: {condition}; the last error: {error}"
                ),
            }
            sleep(Duration::from_millis(50));
        }
    }

    /// Checks that no member has exited by itself.
    pub(crate) fn assert_running(&mut self) {
        for slot in self.cluster.running() {
            let kind = self.members.get(&slot).map(|member| member.kind);
            let is_running = self.cluster.process(slot).is_running();
            assert!(is_running || kind.is_none(), "{} ({kind:?}) has exited", name(slot));
        }
    }

    /// Sends one request as `root` to a path below `/v3/`.
    pub(crate) fn try_call(&self, slot: usize, path: &str, body: &Value) -> Result<Value, String> {
        self.root.call(&self.url(slot), path, &body.to_string())
    }

    /// Like [`Self::try_call`], but retries until the request succeeds.
    pub(crate) fn call(&mut self, slot: usize, path: &str, body: &Value) -> Value {
        let condition = format!("{} serves {path} {body}", name(slot));
        self.wait_for(&condition, |mixed| mixed.try_call(slot, path, body))
    }

    /// Waits until a voter serves a linearizable read. Returns its revision.
    pub(crate) fn await_member(&mut self, slot: usize) -> u64 {
        number(&self.call(slot, "kv/range", &json!({"key": "AA=="}))["header"]["revision"])
    }

    /// Waits until all running members serve linearizable reads.
    pub(crate) fn await_all(&mut self) {
        for slot in self.running() {
            self.await_member(slot);
        }
    }

    /// Enables auth, with the user `root` and the password `root`.
    pub(crate) fn enable_auth(&mut self) {
        let via = self.running()[0];
        self.call(via, "auth/user/add", &json!({"name": "root", "password": "root"}));
        self.call(via, "auth/user/grant", &json!({"user": "root", "role": "root"}));
        self.call(via, "auth/enable", &json!({}));
    }

    /// The command line of a member, for a program of this kind.
    pub(crate) fn command(&self, slot: usize, kind: Kind) -> Command {
        let program = if kind == Kind::Etcd { self.etcd.clone() } else { binary() };
        let mut command = self.cluster.command_for(&program, slot);
        command.args(&self.members[&slot].flags);
        if self.has_experimental_flags { command } else { with_stable_flags(&command) }
    }

    /// Starts a member that is not running, without waiting for it.
    pub(crate) fn restart(&mut self, slot: usize) {
        self.cluster.start_with(slot, self.command(slot, self.kind(slot)));
    }

    /// Stops etcd unless it is down, and starts Quorate on its directory, without waiting for it.
    pub(crate) fn take_over(&mut self, slot: usize) {
        if self.cluster.is_running(slot) {
            self.cluster.terminate(slot);
        }
        let member = self.members.get_mut(&slot).expect("the slot has a member");
        member.kind = Kind::Quorate;
        member.flags.push("--migrate-from-etcd".to_owned());
        self.restart(slot);
    }

    /// Adds a learner as `etcdctl member add --learner` does, and starts it. Returns its slot.
    pub(crate) fn add_learner(&mut self, kind: Kind) -> usize {
        self.add_member(kind, true)
    }

    /// Adds a voter as `etcdctl member add` does, and waits until it serves. Returns its slot.
    pub(crate) fn add_voter(&mut self, kind: Kind) -> usize {
        let slot = self.add_member(kind, false);
        self.await_member(slot);
        slot
    }

    /// Adds a learner, and promotes it. Returns its slot.
    pub(crate) fn add(&mut self, kind: Kind) -> usize {
        let slot = self.add_learner(kind);
        self.promote(slot);
        slot
    }

    /// Runs `quorate join` with additional `flags`, and waits until the member votes. Returns its
    /// slot.
    pub(crate) fn join(&mut self, flags: &[&str]) -> usize {
        let slot = self.free_slot();
        let mut command = Command::new(binary());
        command.args(["join", "-endpoints", &self.url(self.running()[0])]).args(flags);
        command.args(self.cluster.command(slot).get_args());
        self.cluster.start_with(slot, command);
        self.members.insert(slot, Member { kind: Kind::Quorate, flags: Vec::new() });
        self.await_member(slot);
        slot
    }

    /// Promotes a learner once it has caught up, and waits until it serves.
    pub(crate) fn promote(&mut self, slot: usize) {
        let id = self.id(slot);
        self.change_members(slot, "promote", &json!({"ID": id}), |member| {
            member.is_some_and(|member| member["isLearner"] != true)
        });
        self.await_member(slot);
    }

    /// Removes a member, and deletes its directory. A leader first hands over its leadership.
    pub(crate) fn remove(&mut self, slot: usize) {
        let id = self.id(slot);
        if self.leader() == slot {
            self.move_leader(self.other_than(slot));
        }
        self.members.remove(&slot);
        self.change_members(slot, "remove", &json!({"ID": id}), |member| member.is_none());
        if self.cluster.is_running(slot) {
            self.cluster.kill(slot);
        }
        fs::remove_dir_all(self.cluster.data_dir(slot)).expect("the member had a directory");
    }

    /// The ID of a member, in decimal as in the JSON gateway.
    pub(crate) fn id(&mut self, slot: usize) -> Value {
        self.wait_for("the member is listed", |mixed| {
            let member = mixed.listed(slot)?;
            member.map(|member| member["ID"].clone()).ok_or_else(|| "it is not".to_owned())
        })
    }

    /// The slot of the leader.
    pub(crate) fn leader(&mut self) -> usize {
        self.wait_for("there is a leader", Self::try_leader)
    }

    /// Makes a voter the leader.
    pub(crate) fn move_leader(&mut self, to: usize) {
        let request = json!({"targetID": self.id(to)});
        self.wait_for("the leader changes", |mixed| {
            let leader = mixed.try_leader()?;
            if leader == to {
                return Ok(());
            }
            mixed.try_call(leader, "maintenance/transfer-leadership", &request)?;
            Err(format!("{} led", name(leader)))
        });
    }

    /// Checks that all running members have the same keys, leases, users and roles, and no alarm.
    /// Leases come and go meanwhile, so each member is read between two reads of the first.
    pub(crate) fn assert_equal(&mut self) {
        self.assert_equal_hashes();
        let slots = self.running();
        for &slot in &slots[1..] {
            self.wait_for("all members have the same leases and users", |mixed| {
                let read = |slot| mixed.leases_and_users(slot);
                let (before, other, after) = (read(slots[0])?, read(slot)?, read(slots[0])?);
                if (&before & &after).is_subset(&other) && other.is_subset(&(&before | &after)) {
                    return Ok(());
                }
                Err(format!("{}: {before:?}\n{}: {other:?}", name(slots[0]), name(slot)))
            });
        }
    }

    /// Checks that all running members have the same history of keys, and no alarm.
    pub(crate) fn assert_equal_hashes(&mut self) {
        let slots = self.running();
        // etcd continues to hash after a timeout, and applies no write meanwhile. So never ask again.
        let client = self.root.with_timeout(self.timeout);
        let hashes = self.wait_for("all members hash the same revisions", |mixed| {
            let read = |slot: &usize| mixed.try_call(*slot, "kv/range", &json!({"key": "AA=="}));
            let reads = slots.iter().map(read).collect::<Result<Vec<_>, _>>()?;
            let request = json!({"revision": reads[0]["header"]["revision"]}).to_string();
            let hash =
                |slot: &usize| client.call(&mixed.url(*slot), "maintenance/hashkv", &request);
            let hashes = slots.iter().map(hash).collect::<Result<Vec<_>, _>>()?;
            let compacted = |hash: &Value| number(&hash["compact_revision"]);
            let is_comparable = hashes.iter().all(|it| compacted(it) == compacted(&hashes[0]));
            if is_comparable { Ok(hashes) } else { Err(format!("{hashes:?}")) }
        });
        let is_equal = hashes.iter().all(|hash| hash["hash"] == hashes[0]["hash"]);
        assert!(is_equal, "the hashes of {slots:?} differ: {hashes:#?}");
        let alarms = self.call(slots[0], "maintenance/alarm", &json!({"action": "GET"}));
        assert!(alarms["alarms"].as_array().is_none_or(Vec::is_empty), "{alarms}");
    }

    fn leases_and_users(&self, slot: usize) -> Result<BTreeSet<String>, String> {
        self.try_call(slot, "kv/range", &json!({"key": "AA=="}))?;
        let list = |path: &str, body: Value, field: &str| {
            let response = self.try_call(slot, path, &body)?;
            let mut items = response[field].as_array().cloned().unwrap_or_default();
            items.sort_by_key(Value::to_string);
            Ok::<_, String>(items)
        };
        let auth = self.try_call(slot, "auth/status", &json!({}))?;
        let mut state = vec![json!([auth["enabled"] == true, auth["authRevision"]])];
        state.extend(list("lease/leases", json!({}), "leases")?);
        for user in list("auth/user/list", json!({}), "users")? {
            state.push(json!([user, list("auth/user/get", json!({"name": user}), "roles")?]));
        }
        for role in list("auth/role/list", json!({}), "roles")? {
            state.push(json!([
                "role",
                role,
                list("auth/role/get", json!({"role": role}), "perm")?
            ]));
        }
        Ok(state.iter().map(Value::to_string).collect())
    }

    /// The slots of the members that run.
    pub(crate) fn running(&self) -> Vec<usize> {
        self.slots().into_iter().filter(|slot| self.cluster.is_running(*slot)).collect()
    }

    fn other_than(&self, slot: usize) -> usize {
        self.running().into_iter().find(|other| *other != slot).unwrap_or(slot)
    }

    fn free_slot(&self) -> usize {
        let is_free = |slot: &usize| !self.members.contains_key(slot);
        (0..self.cluster.size()).find(is_free).expect("a free slot")
    }

    fn add_member(&mut self, kind: Kind, is_learner: bool) -> usize {
        let slot = self.free_slot();
        let request = json!({"peerURLs": [self.cluster.peer_url(slot)], "isLearner": is_learner});
        self.change_members(slot, "add", &request, |member| member.is_some());
        let list = self.cluster.peer_list(&[self.slots(), vec![slot]].concat());
        let flags =
            [format!("--initial-cluster={list}"), "--initial-cluster-state=existing".into()];
        self.members
            .insert(slot, Member { kind, flags: [&flags[..], &self.joining_flags].concat() });
        self.restart(slot);
        slot
    }

    /// Repeats a change of the member in `slot` until all other members list it as `is_done` wants.
    fn change_members(
        &mut self,
        slot: usize,
        change: &str,
        request: &Value,
        is_done: impl Fn(Option<&Value>) -> bool,
    ) {
        let path = format!("cluster/member/{change}");
        let others: Vec<usize> = self.running().into_iter().filter(|it| *it != slot).collect();
        // With auth on, etcd before 3.5.28 promotes only if the leader itself is asked.
        let mut in_turn = others.iter().copied().cycle();
        self.wait_for(&format!("{path} {request}"), |mixed| {
            let via = in_turn.next().unwrap_or(slot);
            if !is_done(mixed.listed_at(via, slot)?.as_ref()) {
                mixed.try_call(via, &path, request)?;
            }
            for &other in &others {
                if !is_done(mixed.listed_at(other, slot)?.as_ref()) {
                    return Err(format!("{} has not applied it", name(other)));
                }
            }
            Ok(())
        });
    }

    fn listed(&self, slot: usize) -> Result<Option<Value>, String> {
        self.listed_at(self.other_than(slot), slot)
    }

    /// The record of the member in `slot`, as the member in `via` has it.
    fn listed_at(&self, via: usize, slot: usize) -> Result<Option<Value>, String> {
        let list = self.try_call(via, "cluster/member/list", &json!({}))?;
        let mut members = list["members"].as_array().into_iter().flatten();
        Ok(members.find(|member| member["peerURLs"][0] == self.cluster.peer_url(slot)).cloned())
    }

    fn try_leader(&self) -> Result<usize, String> {
        let leads = |slot: &usize| {
            let status = self.try_call(*slot, "maintenance/status", &json!({}));
            status.is_ok_and(|status| status["leader"] == status["header"]["member_id"])
        };
        self.running().into_iter().find(leads).ok_or_else(|| "no member leads".to_owned())
    }
}

/// Replaces the `--experimental-` flags by their successors.
fn with_stable_flags(original: &Command) -> Command {
    let mut command = clean_command(original.get_program());
    let mut gates = Vec::new();
    for word in original.get_args().map(|word| word.to_string_lossy()) {
        match &*word {
            "--experimental-initial-corrupt-check=true" => gates.push("InitialCorruptCheck=true"),
            "--experimental-compact-hash-check-enabled=true" => gates.push("CompactHashCheck=true"),
            _ => _ = command.arg(word.replace("--experimental-", "--")),
        }
    }
    command.args((!gates.is_empty()).then(|| format!("--feature-gates={}", gates.join(","))));
    command
}

//! The `admission` oracle: members allow exactly the v3 calls that the users, the alarms and their
//! own limits allow, and respond as a model does.
//!
//! The model applies the committed log. Each published view must match it. The outcome of a call
//! must follow from an entry that was committed during the call, or from a view that was published
//! then. The oracle runs only with tenants, who are then the only v3 clients.

mod calls;
mod space;
mod state;
mod tokens;
mod users;

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_core::Config;
use quorate_core::api::v3::{RpcError, RpcResponse, V3Settings};
use quorate_core::base::id::MemberId;
use quorate_core::base::time::Duration;
use quorate_core::interface::View;
use quorate_core::proto::auth::{EmptyRequest, RoleRequest, UserRequest};
use quorate_core::proto::log::{Proposal, RequestHeader};
use quorate_core::proto::maintenance::{AlarmAction, AlarmType};
use quorate_core::raft::EntryKind;
use quorate_core::state::cluster::Cluster;
use quorate_core::state::entry::request::EntryRequest;
use space::{Limits, Space};
use state::State;
use users::Users;

use super::Violation;
use crate::environment::machine::Machine;
use crate::options::Options;
use crate::oracles::raise::RaiseFollower;

const NAME: &str = "admission";

#[derive(Debug, Default)]
pub(crate) struct Admission {
    /// Empty if the oracle is off.
    hosts: Vec<Host>,
    /// Whether a member may regard a session as expired that the log has not removed.
    sessions_expire: bool,
    /// Whether no member may serve before the log has enabled auth.
    forms_with_auth: bool,
    /// The last index that the model has applied.
    index: u64,
    /// The v3 entries up to that index.
    entries: Vec<Entry>,
    raises: RaiseFollower,
    /// The members that have ever used more than 90 % of a limit.
    were_full: BTreeSet<u64>,
}

/// A committed v3 entry, and what the model has made of it.
#[derive(Debug)]
struct Entry {
    index: u64,
    /// The true time at which the entry was known to be committed.
    committed: u64,
    caller: RequestHeader,
    proposal: Proposal,
    result: Result<RpcResponse, RpcError>,
    before: State,
    after: State,
}

#[derive(Debug, Default)]
struct Host {
    settings: V3Settings,
    limits: Limits,
    /// The views of all processes on the host, in order.
    views: Vec<Published>,
    /// The users with which the process was last compared.
    compared: Option<Arc<Users>>,
    stream: Option<tokens::OpenStream>,
    ages: tokens::SessionAges,
}

/// What calls can learn from one view.
#[derive(Debug)]
struct Published {
    /// The true time at which the view was replaced, or its process ended.
    until: u64,
    member: MemberId,
    cluster_id: u64,
    term: u64,
    leader: Option<MemberId>,
    last_index: u64,
    applied: u64,
    cluster: Arc<Cluster>,
    settings: V3Settings,
    /// The size of the store, and the size at which the member reports it as full.
    bytes: u64,
    size_limit: Option<u64>,
    space: Space,
    state: State,
}

/// Whether a member has proposed an entry on its own initiative.
pub(super) fn is_internal(header: &RequestHeader) -> bool {
    header.username == "root" && header.auth_revision == u64::MAX
}

impl Admission {
    pub(super) fn new(options: &Options) -> Self {
        let hosts = if options.v3_tenants > 0 { options.hosts() } else { 0 };
        Self {
            hosts: (0..hosts).map(|_| Host::default()).collect(),
            sessions_expire: options.v3_session_s + options.jump_mean_ms > 0
                || options.skew_ms > 10_000,
            forms_with_auth: options.root_password > 0,
            ..Self::default()
        }
    }

    /// Records the configuration of a process that is about to start.
    pub(crate) fn on_config(&mut self, node: usize, config: &Config) {
        if let Some(host) = self.hosts.get_mut(node) {
            (host.settings, host.compared, host.stream) = (V3Settings::of(config), None, None);
            host.ages = tokens::SessionAges::default();
            host.limits = Limits::of(config);
        }
    }

    /// Whether the process on a host has no `-quota-backend-bytes`. False if the oracle is off.
    pub(crate) fn has_default_quota(&self, node: usize) -> bool {
        self.hosts.get(node).is_some_and(|host| host.limits.is_default)
    }

    /// Records that a disk operation of a member has failed.
    pub(in crate::oracles) fn on_disk_error(&mut self, node: usize) {
        let Some(host) = self.hosts.get_mut(node) else { return };
        let latest = host.views.last_mut().filter(|view| view.until == u64::MAX);
        host.limits.on_disk_error(latest.map(|view| &mut view.space));
        let full = host.views.last().filter(|view| !view.space.has_room());
        self.were_full.extend(full.map(|view| view.member.0));
    }

    /// Records that the last view of a host is no longer served.
    pub(in crate::oracles) fn end_view(&mut self, node: usize, now: u64) {
        if let Some(last) = self.hosts.get_mut(node).and_then(|host| host.views.last_mut()) {
            last.until = last.until.min(now);
        }
    }

    /// Applies the entries up to `last`, which a member knows to be committed.
    ///
    /// # Errors
    /// If no member should have proposed one of them.
    pub(in crate::oracles) fn on_commit<M: Machine>(
        &mut self,
        last: u64,
        machine: &M,
        now: u64,
    ) -> Result<(), Violation> {
        while !self.hosts.is_empty() && self.index < last {
            let index = self.index + 1;
            let fail = |detail: &str| Violation::global(NAME, detail.to_owned()).at(index);
            let Some(entry) = machine.entry(index) else {
                // Only a member that has halted at once could have shown it. The model ends here.
                self.hosts.clear();
                break;
            };
            self.index = index;
            if let Some(raise) = self.raises.on_entry(entry) {
                let before = self.state_at(index);
                let (mut after, revision) =
                    (before.clone(), raise(before.keys.as_image().revision().unsigned_abs()));
                after.keys.raise_to(revision.cast_signed());
                // No call has this entry, so it stands as one that clients cannot send.
                let (caller, proposal) =
                    (RequestHeader::default(), Proposal::LeaseCheckpoint(Default::default()));
                let result = Err(RpcError::PermissionDenied);
                self.entries.push(Entry {
                    index,
                    committed: now,
                    caller,
                    proposal,
                    result,
                    before,
                    after,
                });
            }
            let data = (entry.kind == EntryKind::Normal).then_some(&entry.data);
            let Some(Ok(EntryRequest::V3(request))) = data.map(EntryRequest::decode) else {
                continue;
            };
            let caller = request.header.unwrap_or_default();
            let Some(mut proposal) = request.proposal else { continue };
            state::recover_password(&mut proposal).map_err(fail)?;
            if let Proposal::Alarm(alarm) = &proposal
                && is_internal(&caller)
                && (alarm.action(), alarm.alarm()) == (AlarmAction::Activate, AlarmType::Nospace)
                && !self.were_full.contains(&alarm.member_id)
            {
                return Err(fail("NOSPACE is raised for a member that has always had room"));
            }
            let before = self.state_at(index);
            let mut after = before.clone();
            let result = after.apply(index, &caller, &proposal);
            if matches!(proposal, Proposal::Sessions(_))
                && !self.removes_only_idle(&self.state_at(index).users, &after.users, now)
            {
                return Err(fail("a session is removed before its TTL has elapsed"));
            }
            self.entries.push(Entry {
                index,
                committed: now,
                caller,
                proposal,
                result,
                before,
                after,
            });
        }
        Ok(())
    }

    fn state_at(&self, index: u64) -> State {
        let applied = self.entries.partition_point(|entry| entry.index <= index);
        self.entries[..applied].last().map(|entry| entry.after.clone()).unwrap_or_default()
    }

    /// Checks a view that a member publishes.
    ///
    /// # Errors
    /// If it differs from the model at its index.
    pub(in crate::oracles) fn on_publish(
        &mut self,
        node: usize,
        view: &View,
        now: u64,
    ) -> Result<(), Violation> {
        if view.applied > self.index {
            self.hosts.clear();
        }
        let Some(member) = view.member.filter(|_| !self.hosts.is_empty()) else { return Ok(()) };
        let enables_auth = |it: &Entry| {
            it.index <= view.applied
                && matches!(it.proposal, Proposal::AuthEnable(_))
                && it.result.is_ok()
        };
        if self.forms_with_auth && view.ready && !self.entries.iter().any(enables_auth) {
            let detail = "it serves clients before auth is enabled".to_owned();
            return Err(Violation::safety(NAME, node, detail).at(view.applied));
        }
        self.end_view(node, now);
        let state = self.state_at(view.applied);
        let host = &mut self.hosts[node];
        let space = host.limits.measure(view, state.keys.as_image());
        if !space.has_room() || host.limits.is_near_quota(view) {
            self.were_full.insert(member.0);
        }
        let was_full = self.were_full.contains(&member.0);
        let verdict =
            host.compare(view, &state).and_then(|()| host.limits.check(view, &space, was_full));
        host.views.push(Published {
            until: u64::MAX,
            member,
            cluster_id: view.cluster_id.unwrap_or_default().0,
            term: view.term,
            leader: view.leader,
            last_index: view.stamp.raft_index,
            applied: view.applied,
            cluster: view.cluster.clone(),
            settings: host.settings,
            bytes: view.bytes(),
            size_limit: view.size_limit(host.settings.quota),
            space,
            state,
        });
        verdict.map_err(|detail| Violation::safety(NAME, node, detail).at(view.applied))
    }

    /// Describes an automatic alarm that the member of a healthy host should have disarmed.
    pub(crate) fn overdue_alarm(&self, node: usize) -> Option<String> {
        let view = self.hosts.get(node)?.views.last()?;
        let is_automatic = view.state.alarms.get(&(view.member.0, AlarmType::Nospace.into()))?;
        (*is_automatic && view.space.has_room())
            .then(|| format!("node {node} has room, but has not disarmed its alarm"))
    }
}

impl Host {
    fn compare(&mut self, view: &View, model: &State) -> Result<(), String> {
        let keys = [&view.keys, model.keys.as_image()]
            .map(|keys| (keys.revision(), keys.compacted(), keys.leases().count()));
        if keys[0] != keys[1] {
            return Err(format!("revisions and lease count are {:?}, not {:?}", keys[0], keys[1]));
        }
        if !view.alarms.iter().eq(model.alarms()) {
            return Err(format!("the alarms are {:?}, not {:?}", view.alarms, model.alarms));
        }
        let users = &model.users;
        let compared = self.compared.replace(users.clone());
        let is_same = view.users.version() == (users.enabled, users.revision())
            && (compared.is_some_and(|it| Arc::ptr_eq(&it, users)) || has_users(view, users));
        if is_same { Ok(()) } else { Err(format!("{:?} does not match {users:?}", view.users)) }
    }
}

/// Whether a view has the users, the roles and the oldest session of the model.
fn has_users(view: &View, model: &Users) -> bool {
    let has = |query, found: Option<RpcResponse>| model.query(&query).ok() == found;
    let expiry = view.users.next_session_expiry(Duration::from_secs(1));
    expiry.map(|time| time.unix_nanos() - users::lifetime(1)) == model.oldest_renewal()
        && has(Proposal::UserList(EmptyRequest {}), Some(view.users.users().into()))
        && has(Proposal::RoleList(EmptyRequest {}), Some(view.users.roles().into()))
        && model.user_names().map(|name| UserRequest { name: name.clone() }).all(|get| {
            let found = view.users.user(&get).ok().map(Into::into);
            has(Proposal::UserGet(get), found)
        })
        && model.role_names().map(|role| RoleRequest { role: role.clone() }).all(|get| {
            let found = view.users.role(&get).ok().map(Into::into);
            has(Proposal::RoleGet(get), found)
        })
}

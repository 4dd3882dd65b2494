//! etcd's members and cluster version (`etcdserver/api/membership`).

use quorate_core::api::v3::{GrpcCode, Status};
use quorate_core::base::id::MemberId;
use quorate_core::base::member::Member;
use quorate_core::raft::MemberChange;
use quorate_core::state::cluster::Cluster;
use quorate_core::state::cluster::json::{Attributes, ConfChangeContext, RaftAttributes};
use quorate_core::state::cluster::record::{
    MEMBERS_DIR, REMOVED_DIR, VERSION_KEY, attributes_path, raft_attributes_path,
};
use quorate_core::state::entry::conf_change::{ConfChange, ConfChangeKind};
use quorate_core::state::v2::store::{Store, Ttl};

use super::Fatal;

/// The default of `--max-learners`, and the fixed limit of 3.5.
const MAX_LEARNERS: usize = 1;

/// The members, and their copy in the v2 store.
#[derive(Clone, Debug)]
pub(crate) struct Membership {
    pub(crate) cluster: Cluster,
    pub(super) store: Store,
}

impl Membership {
    /// Builds a new v2 store for these members, as etcd 3.6 does for each snapshot.
    pub(super) fn new(cluster: &Cluster) -> Self {
        let mut membership = Self { cluster: cluster.clone(), store: Store::new() };
        for member in cluster.iter() {
            membership.save_raft_attributes(member);
            let Member { name, client_urls, .. } = member.clone();
            membership.set(&attributes_path(member.id), &Attributes { name, client_urls }.encode());
        }
        for id in &cluster.removed {
            membership.set(&format!("{REMOVED_DIR}/{id}"), "");
        }
        if let Some(version) = &cluster.version {
            membership.set(VERSION_KEY, version);
        }
        membership
    }

    pub(super) fn set_version(&mut self, version: String) {
        self.set(VERSION_KEY, &version);
        self.cluster.version = Some(version);
    }

    pub(super) fn publish(&mut self, id: MemberId, attributes: Attributes) -> Result<(), Fatal> {
        if self.cluster.removed.contains(&id) {
            return Ok(());
        }
        self.set(&attributes_path(id), &attributes.encode());
        let member = self.cluster.members.get_mut(&id);
        let member = member.ok_or_else(|| Fatal(format!("the unknown member {id} publishes")))?;
        Attributes { name: member.name, client_urls: member.client_urls } = attributes;
        Ok(())
    }

    /// Validates and applies a change. The inner error means that etcd refuses it.
    pub(super) fn change(
        &mut self,
        change: &ConfChange,
    ) -> Result<Result<Option<MemberChange>, Status>, Fatal> {
        let refuse = |cause: &'static str| Ok(Err(Status::new(GrpcCode::NotFound, cause)));
        let id = change.node;
        if self.cluster.removed.contains(&id) {
            return refuse("member was removed");
        }
        let existing = self.cluster.members.get(&id).cloned();
        if change.kind == ConfChangeKind::RemoveNode {
            if existing.is_none() {
                return refuse("member not found");
            }
            self.remove(id);
            return Ok(Ok(Some(MemberChange::Remove(id))));
        }
        let ConfChangeContext { member: given, promote } =
            ConfChangeContext::decode(&change.context).map_err(Fatal::new)?;
        let given_id = given.id;
        let others = || self.cluster.iter().filter(|member| member.id != id);
        let is_url_taken =
            others().any(|other| other.peer_urls.iter().any(|url| given.peer_urls.contains(url)));
        let learners = others().filter(|other| other.learner).count();
        let is_update = change.kind == ConfChangeKind::UpdateNode;
        let member = match existing {
            None if is_update || promote => return refuse("member not found"),
            Some(old) if promote && !old.learner => return refuse("can only promote a learner"),
            Some(old) if promote => Member { learner: false, ..old },
            _ if is_url_taken => return refuse("peer URLs already exist"),
            Some(old) if is_update => Member { peer_urls: given.peer_urls, ..old },
            Some(_) => return refuse("member ID already exists"),
            None if given.learner && learners >= MAX_LEARNERS => {
                return refuse("too many learners");
            }
            None => given,
        };
        if given_id != id {
            return Err(Fatal(format!("a change of member {id} has the record of {given_id}")));
        }
        self.save_raft_attributes(&member);
        self.cluster.members.insert(id, member);
        Ok(Ok(match change.kind {
            ConfChangeKind::AddNode => Some(MemberChange::AddVoter(id)),
            ConfChangeKind::AddLearner => Some(MemberChange::AddLearner(id)),
            ConfChangeKind::UpdateNode | ConfChangeKind::RemoveNode => None,
        }))
    }

    fn remove(&mut self, id: MemberId) {
        self.cluster.members.remove(&id);
        self.cluster.removed.insert(id);
        let (dir, recursive) = (true, true);
        let deleted = self.store.delete(&format!("{MEMBERS_DIR}/{id}"), dir, recursive);
        deleted.expect("every member has a directory");
        self.set(&format!("{REMOVED_DIR}/{id}"), "");
    }

    fn save_raft_attributes(&mut self, member: &Member) {
        let path = raft_attributes_path(member.id);
        let peer_urls = member.peer_urls.clone();
        let record = RaftAttributes { peer_urls, learner: member.learner }.encode();
        // Unlike a set, an update keeps the index at which the key was created.
        let recursive = false;
        if self.store.as_image().read(&path, recursive).is_ok() {
            self.store.update(&path, record.as_bytes(), Ttl::default()).expect("the key exists");
        } else {
            self.set(&path, &record);
        }
    }

    fn set(&mut self, path: &str, value: &str) {
        self.store.set(path, Some(value.as_bytes()), Ttl::default()).expect("the path is a file");
    }
}

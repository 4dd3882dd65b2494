use alloc::format;
use alloc::vec;
use alloc::vec::Vec;

use super::*;
use crate::base::id::MemberId;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::proto::auth::EmptyRequest;
use crate::proto::log::{LoginRequest, RequestHeader};
use crate::proto::maintenance::AlarmRequest;
use crate::state::cluster::change::ConfChangeError;
use crate::state::cluster::json::{Attributes, ConfChangeContext};
use crate::state::cluster::mode::ClusterMode::{Migrating, Mixed, Pure, Restored};
use crate::state::cluster::record::attributes_path;
use crate::state::entry::conf_change::{ConfChange, ConfChangeKind};
use crate::state::machine::ClusterRecord;
use crate::state::machine::fixture::*;
use crate::state::v2::store::{Store, StoreImage};
use crate::state::v3::auth::{Users, UsersImage};

const ANONYMOUS: RequestHeader = RequestHeader::ANONYMOUS;

fn change(state: &mut TestState, kind: ConfChangeKind, id: u64) -> Result<(), ConfChangeError> {
    let peer_urls = vec![Url::parse(&format!("http://n{id}:2380")).unwrap()];
    let learner = kind == ConfChangeKind::AddLearner;
    let member =
        Member { id: MemberId(id), name: "".into(), peer_urls, client_urls: vec![], learner };
    let context = ConfChangeContext { member, promote: false }.encode().into();
    match state.state.apply_conf_change(&ConfChange { id: 1, kind, node: MemberId(id), context }) {
        Applied::ConfChange { result, .. } => result.map(drop),
        other => panic!("{other:?}"),
    }
}

#[test]
fn migration_begins_at_version_3_5_or_the_first_v3_write() {
    assert_eq!(TestState::with_version("3.4.0").state.mode(), Mixed);
    assert_eq!(TestState::with_version("3.5.0").state.mode(), Migrating);
    let mut state = TestState::empty();
    state.must(Proposal::Put(put("a")));
    assert_eq!((state.state.mode(), state.revision()), (Migrating, 2));
    let mut state = TestState::empty();
    state.apply_data(ClusterEntry::Version("3.0.0".into()).encode(1), false);
    assert_eq!(state.state.mode(), Migrating);
    assert_eq!(state.finished().state.mode(), Pure);
}

#[test]
fn v3_read_does_not_begin_the_migration() {
    let mut state = TestState::with_version("3.4.0");
    state.apply(ANONYMOUS, Proposal::Alarm(AlarmRequest::default()), false);
    state.apply(ANONYMOUS, Proposal::UserList(EmptyRequest {}), false);
    state.apply_data(ClusterEntry::Read.encode(1), false);
    assert_eq!(state.state.mode(), Mixed);
}

#[test]
fn imported_or_finished_cluster_does_not_migrate() {
    let mut imported = TestState::empty();
    imported.state.enable_v3();
    let finished = TestState::with_version("3.6.0").finished();
    for (mut state, expected) in [(imported, Restored), (finished, Pure)] {
        state.apply_data(ClusterEntry::Version("3.6.0".into()).encode(1), false);
        state.apply_data(ClusterEntry::Downgrade(Some("3.5.0".into())).encode(1), false);
        state.must(Proposal::Put(put("a")));
        assert_eq!(state.state.mode(), expected);
    }
}

#[test]
fn entries_of_3_6_write_the_records_of_the_v2_store() {
    let mut state = TestState::empty();
    change(&mut state, ConfChangeKind::AddNode, 1).unwrap();
    let mut record = |entry: ClusterEntry| match state.apply_data(entry.encode(7), false) {
        Applied::V2 { id: 7, record, .. } => record,
        _ => None,
    };
    let attributes = Attributes { name: "a".into(), client_urls: vec!["http://a:1".into()] };
    let publish = |id| ClusterEntry::Attributes(MemberId(id), attributes.clone());
    assert_eq!(record(publish(1)), Some(ClusterRecord::Attributes(MemberId(1))));
    assert_eq!(record(publish(2)), None);
    let version = Some(ClusterRecord::ClusterVersion("3.6.0".into()));
    assert_eq!(record(ClusterEntry::Version("3.6.0".into())), version);
    let store = state.state.store.as_image();
    let (stored, _) = store.file(&attributes_path(MemberId(1))).unwrap();
    assert_eq!(stored, br#"{"name":"a","clientURLs":["http://a:1"]}"#);
}

#[test]
fn downgrade_is_kept_in_snapshots_until_it_ends() {
    let mut state = TestState::with_version("3.6.0");
    let index = state.state.store.as_image().index();
    for target in [Some("3.5.0"), None] {
        state.apply_data(ClusterEntry::Downgrade(target.map(Into::into)).encode(1), false);
        let image = StoreImage::decode(&state.state.store.image().encode()).unwrap();
        assert_eq!((image.downgrade_target(), image.index()), (target, index));
        assert!(image.is_migrating());
    }
}

#[test]
fn migrating_cluster_has_one_learner_which_an_update_keeps() {
    let mut state = TestState::with_version("3.5.0");
    change(&mut state, ConfChangeKind::AddNode, 1).unwrap();
    change(&mut state, ConfChangeKind::AddLearner, 2).unwrap();
    change(&mut state, ConfChangeKind::UpdateNode, 2).unwrap();
    let second = change(&mut state, ConfChangeKind::AddLearner, 3);
    assert_eq!(second, Err(ConfChangeError::TooManyLearners));
    let learners: Vec<_> = state.state.cluster.iter().map(|member| member.learner).collect();
    assert_eq!(learners, [false, true]);
}

/// One member has applied the whole log, and the other has loaded a snapshot of etcd 3.6.
#[test]
fn members_are_equal_after_the_migration_however_they_got_their_state() {
    let mut replayed = TestState::with_version("3.6.0").with_auth();
    let login = LoginRequest { name: "ann".into(), simple_token: "x".into(), ..Default::default() };
    replayed.must(Proposal::Authenticate(login));
    let users = replayed.state.users.image();
    let records: [Vec<_>; 2] = [users.user_records().collect(), users.role_records().collect()];
    let [user_records, role_records] =
        records.each_ref().map(|records| records.iter().map(|(_, record)| &record[..]));
    let users = UsersImage::from_etcd_records(true, users.revision(), user_records, role_records);
    let mut loaded = replayed.clone();
    loaded.state.users = Users::from_image(users.unwrap());
    loaded.state.store = Store::new();
    loaded.state.store.begin_migration();

    let parts = |TestState { state, .. }: &TestState| {
        (state.users.as_image().encode(), state.store.as_image().index())
    };
    assert!(parts(&replayed).0 != parts(&loaded).0 && parts(&replayed).1 != parts(&loaded).1);
    assert_eq!(parts(&replayed.finished()), parts(&loaded.finished()));
}

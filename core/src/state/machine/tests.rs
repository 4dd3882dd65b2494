use bytes::Bytes;
use prost::Message as _;

use super::*;
use crate::base::member::Member;
use crate::base::url::Url;
use crate::proto::kv::PutRequest;
use crate::proto::log::{LeaseCheckpointRequest, RaftRequest, RequestHeader};
use crate::proto::maintenance::{AlarmAction, AlarmRequest, AlarmType};
use crate::state::cluster::identity::Nonce;
use crate::state::cluster::json::ConfChangeContext;
use crate::state::cluster::record::{NONCE_PATH, VERSION_KEY};
use crate::state::entry::conf_change::ConfChangeKind;

const ID: u64 = 7;

fn entry(data: Bytes) -> Entry {
    Entry { term: 3, index: 1, kind: EntryKind::Normal, data }
}

fn v2(verb: Verb, path: &str, value: &str) -> Entry {
    let value = Bytes::copy_from_slice(value.as_bytes());
    entry(Command { id: ID, value, ..Command::new(verb, path) }.encode())
}

fn v3(proposal: Proposal) -> Entry {
    let header = Some(RequestHeader { id: ID, ..RequestHeader::default() });
    entry(RaftRequest { id: 0, proposal: Some(proposal), header }.encode_to_vec().into())
}

fn put(value: &'static str) -> Entry {
    let put = PutRequest { key: "a".into(), value: value.into(), ..PutRequest::default() };
    v3(Proposal::Put(PutRequest { prev_kv: true, ..put }))
}

fn add_member() -> Entry {
    let member = Member::listed("a", &[Url::parse("http://10.0.0.1:2380").unwrap()], "");
    let node = member.id;
    let context = ConfChangeContext { member, promote: false }.encode().into();
    let change = ConfChange { id: ID, kind: ConfChangeKind::AddNode, node, context };
    Entry { kind: EntryKind::ConfChange, ..entry(change.encode()) }
}

fn apply(state: &mut State, entry: Entry) -> Applied {
    state.apply(entry, |_, _, _| true).unwrap()
}

fn v3_state() -> State {
    let mut state = State::new(Store::new(), 0);
    apply(&mut state, v2(Verb::Quorate, ENABLE_V3_PATH, ""));
    state
}

#[test]
fn same_entries_give_same_state_with_and_without_responses() {
    let states = [true, false].map(|responds| {
        let mut state = v3_state();
        for entry in [add_member(), v2(Verb::Put, "/1/a", "x"), put("first"), put("second")] {
            state.apply(entry, |_, _, _| responds).unwrap();
        }
        assert_eq!(state.keys.as_image().revision(), 3);
        alloc::format!("{state:?}")
    });
    assert_eq!(states[0], states[1]);
}

#[test]
fn previous_value_is_returned_only_if_a_response_is_wanted() {
    let mut state = v3_state();
    apply(&mut state, put("first"));
    let returned = [true, false].map(|responds| {
        let applied = state.apply(put("next"), |id, _, _| id == ID && responds).unwrap();
        let Applied::V3 { result: Ok(V3Change::Put(put)), has_response, .. } = applied else {
            panic!("{applied:?}");
        };
        assert_eq!(has_response, responds);
        put.response.prev_kv.is_some()
    });
    assert_eq!(returned, [true, false]);
}

#[test]
fn v3_request_is_malformed_until_v3_is_enabled() {
    let mut state = State::new(Store::new(), 0);
    apply(&mut state, v2(Verb::Quorate, NONCE_PATH, &alloc::format!("{}", Nonce::new(&[1; 32]))));
    assert!(matches!(state.apply(put("x"), |_, _, _| true), Err(MalformedEntry::Request(_))));
    assert_eq!(state.mode(), ClusterMode::PureV2);
    let mut state = v3_state();
    assert_eq!(state.mode(), ClusterMode::Restored);
    let checkpoint = v3(Proposal::LeaseCheckpoint(LeaseCheckpointRequest::default()));
    assert!(matches!(
        apply(&mut state, checkpoint),
        Applied::LeaseCheckpoint { id: ID, is_empty: true }
    ));
}

#[test]
fn nospace_alarm_rejects_puts() {
    let mut state = v3_state();
    let action = AlarmAction::Activate.into();
    let alarm = AlarmRequest { action, member_id: 1, alarm: AlarmType::Nospace.into() };
    apply(&mut state, v3(Proposal::Alarm(alarm)));
    let applied = apply(&mut state, put("x"));
    assert!(matches!(applied, Applied::V3 { result: Err(Rejection::NoSpace), .. }), "{applied:?}");
    assert_eq!(state.keys.as_image().revision(), 1);
}

#[test]
fn each_kind_of_v2_entry_reports_its_effect() {
    let mut state = State::new(Store::new(), 0);
    assert!(matches!(apply(&mut state, entry(Bytes::new())), Applied::Nothing));
    assert_eq!(state.term, 3);
    let applied = apply(&mut state, v2(Verb::Put, "/1/a", "x"));
    assert!(matches!(applied, Applied::V2 { id: ID, clock: None, record: None, .. }));
    let applied = apply(&mut state, v2(Verb::Sync, "", ""));
    assert!(matches!(applied, Applied::V2 { clock: Some(ClockUpdate::Time(_)), .. }));
    let applied = apply(&mut state, v2(Verb::Put, VERSION_KEY, "3.4.0"));
    assert!(matches!(applied, Applied::V2 { record: Some(ClusterRecord::ClusterVersion(_)), .. }));
    assert_eq!(state.cluster.version.as_deref(), Some("3.4.0"));
    let nonce = v2(Verb::Quorate, NONCE_PATH, &alloc::format!("{}", Nonce::new(&[1; 32])));
    assert!(matches!(apply(&mut state, nonce.clone()), Applied::NonceAdopted));
    assert!(matches!(apply(&mut state, nonce), Applied::Nothing));
}

#[test]
fn repeated_membership_change_is_rejected() {
    let mut state = State::new(Store::new(), 0);
    assert!(matches!(apply(&mut state, add_member()), Applied::ConfChange { result: Ok(_), .. }));
    assert!(matches!(apply(&mut state, add_member()), Applied::ConfChange { result: Err(_), .. }));
    assert_eq!(state.cluster.members.len(), 1);
}

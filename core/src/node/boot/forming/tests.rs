//! Tests how cluster formation combines the responses of all peers.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::ToString as _;
use alloc::vec;

use bytes::Bytes;

use super::*;
use crate::base::url::Url;
use crate::peer::members::{
    KNOWN_HEADER, LISTENING_HEADER, MEMBER_HEADER, STATE_FORMED, STATE_FORMING, STATE_HEADER,
    UNLISTED_HEADER,
};
use crate::state::cluster::json;
use crate::state::cluster::list::InitialCluster;

const LIST: &str = "a=http://a:1,b=http://b:1,c=http://c:1";
const TOKEN: &str = "t";

const MIN_LISTEN_TIME: Duration = Duration::from_millis(300);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Member `c`, which polls `a` and `b`.
struct Harness {
    forming: ClusterFormation,
    calls: BTreeMap<String, CallId>,
    last_call: u64,
}

fn id(name: &str) -> MemberId {
    InitialCluster::parse(LIST).unwrap().member_id(name, TOKEN).unwrap()
}

impl Harness {
    fn begin() -> Self {
        let list = InitialCluster::parse(LIST).unwrap();
        let own = Member::listed("c", list.urls("c").unwrap(), TOKEN);
        let data_dir = ("dir".to_owned(), Incarnation::new(&[1; 32]));
        let cluster = list.cluster_id(TOKEN);
        let forming =
            ClusterFormation::new(own, list.members(TOKEN), cluster, data_dir, Instant::default());
        let mut harness = Self { forming, calls: BTreeMap::new(), last_call: 0 };
        harness.send_due_requests();
        harness
    }

    fn send_due_requests(&mut self) {
        let Self { forming, calls, last_call } = self;
        let next_call = || {
            *last_call += 1;
            CallId(*last_call)
        };
        let due = forming
            .due_requests(Instant::default() + MIN_LISTEN_TIME + RETRY_INTERVAL * 2, next_call);
        calls.extend(due.into_iter().map(|(call, request)| (request.url, call)));
    }

    /// Responds as the empty peer `name`, which has the same list and was contacted by `unlisted`.
    fn respond_empty(&mut self, name: &str, now: Instant, unlisted: &str) -> FormDecision {
        self.respond_empty_with(name, now, (UNLISTED_HEADER, unlisted))
    }

    fn respond_empty_with(
        &mut self,
        name: &str,
        now: Instant,
        extra: (&str, &str),
    ) -> FormDecision {
        let header = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let cluster = self.forming.owner().cluster.to_string();
        let headers = vec![
            header("x-etcd-cluster-id", &cluster),
            header(STATE_HEADER, STATE_FORMING),
            header(MEMBER_HEADER, &id(name).to_string()),
            header(extra.0, extra.1),
        ];
        let body = Bytes::from(json::encode_members(&members()));
        self.respond(name, now, CallResponse { status: 200, headers, body })
    }

    fn respond(&mut self, name: &str, now: Instant, response: CallResponse) -> FormDecision {
        let call =
            self.calls.remove(&format!("http://{name}:1/members")).expect("a pending request");
        self.forming.handle_response(now, call, Ok(response))
    }

    /// The peers that block formation, with the causes.
    fn missing(&mut self) -> Vec<(String, String)> {
        match self.forming.report(after_listen() + REPORT_INTERVAL) {
            Some(Note::WaitingToForm { missing, .. } | Note::FormingBlocked { missing }) => missing,
            note => panic!("{note:?}"),
        }
    }

    /// Responds as the running member `by`, at the URL of `name`.
    fn respond_formed(
        &mut self,
        name: &str,
        responder: MemberId,
        members: &[Member],
    ) -> FormDecision {
        self.respond(name, Instant::default(), self.formed_response(responder, members))
    }

    fn formed_response(&self, responder: MemberId, members: &[Member]) -> CallResponse {
        let header = |name: &str, value: String| (name.to_owned(), value);
        let headers = vec![
            header("x-etcd-cluster-id", self.forming.owner().cluster.to_string()),
            header(STATE_HEADER, STATE_FORMED.to_owned()),
            header(MEMBER_HEADER, responder.to_string()),
        ];
        let body = Bytes::from(json::encode_members(members));
        CallResponse { status: 200, headers, body }
    }
}

fn members() -> Vec<Member> {
    InitialCluster::parse(LIST).unwrap().members(TOKEN)
}

fn added(name: &str, id: u64, learner: bool) -> Member {
    let peer_urls = Vec::from([Url::parse(&format!("http://{name}:1")).unwrap()]);
    let client_urls = vec!["http://x:2".to_owned()];
    let name = String::new();
    Member { id: MemberId(id), name, peer_urls, client_urls, learner }
}

/// The end of the minimum listen time.
fn after_listen() -> Instant {
    Instant::default() + MIN_LISTEN_TIME
}

#[test]
fn cluster_forms_once_all_are_empty_and_listen_time_is_over() {
    let mut harness = Harness::begin();
    assert_eq!(harness.respond_empty("a", Instant::default(), ""), FormDecision::Wait);
    assert_eq!(harness.respond_empty("b", Instant::default(), ""), FormDecision::Wait);
    harness.send_due_requests();
    assert_eq!(harness.respond_empty("a", after_listen(), ""), FormDecision::Form);
}

#[test]
fn contact_from_unlisted_member_blocks_forming() {
    let mut harness = Harness::begin();
    harness.forming.record_contact(MemberId(0xd));
    assert_eq!(harness.respond_empty("a", after_listen(), ""), FormDecision::Wait);
    assert_eq!(harness.respond_empty("b", after_listen(), ""), FormDecision::Wait);
    let missing = harness.missing();
    assert_eq!(missing.len(), 1, "{missing:?}");
    assert_eq!(missing[0].0, MemberId(0xd).to_string());
    assert!(missing[0].1.contains("-force-new-cluster"), "{missing:?}");
    for id in 0x100..0x200 {
        harness.forming.record_contact(MemberId(id));
    }
    assert_eq!(harness.forming.unlisted().len(), 16, "the set is bounded");
    // A response from the formed cluster overrides the unlisted contacts.
    harness.send_due_requests();
    assert_eq!(harness.respond_formed("a", id("a"), &members()), FormDecision::Late);
}

#[test]
fn unlisted_contact_reported_by_peer_blocks_forming() {
    let mut harness = Harness::begin();
    assert_eq!(harness.respond_empty("a", after_listen(), "d"), FormDecision::Wait);
    assert_eq!(harness.respond_empty("b", after_listen(), ""), FormDecision::Wait);
    let missing = harness.missing();
    assert_eq!(missing, [("a".to_owned(), "d contacted it without being on the list".to_owned())]);
    harness.send_due_requests();
    assert_eq!(
        harness.respond_empty("a", after_listen(), ""),
        FormDecision::Form,
        "a has restarted and forgotten the contact"
    );
}

#[test]
fn late_founder_prefers_the_incarnation_that_the_cluster_knows() {
    let (known, empty) = (Incarnation::new(&[2; 32]), Incarnation::new(&[3; 32]));
    let recorded = |records: &str, has_formed_unasked: bool| {
        let (mut harness, now) = (Harness::begin(), Instant::default());
        let claim = ("x-quorate-incarnation".to_owned(), empty.to_string());
        if has_formed_unasked {
            let mut response = harness.formed_response(id("b"), &members());
            response.headers.push(claim);
            harness.respond("b", now, response);
        } else {
            harness.respond_empty_with("b", now, (&claim.0, &claim.1));
        }
        let mut response = harness.formed_response(id("a"), &members());
        response.headers.push((KNOWN_HEADER.to_owned(), records.to_owned()));
        assert_eq!(harness.respond("a", now, response), FormDecision::Late);
        harness.forming.incarnations()[&id("b")]
    };
    for has_formed_unasked in [false, true] {
        assert_eq!(recorded(&format!("{}={known}", id("b")), has_formed_unasked), known);
        assert_eq!(recorded("", has_formed_unasked), empty);
    }
}

#[test]
fn unlisted_contact_does_not_block_late_start() {
    let mut harness = Harness::begin();
    harness.forming.record_contact(MemberId(0xd));
    assert_eq!(harness.respond_empty("a", after_listen(), "d"), FormDecision::Wait);
    assert_eq!(harness.respond_formed("b", id("b"), &members()), FormDecision::Late);
}

#[test]
fn contact_from_listed_member_does_not_block_forming() {
    let mut harness = Harness::begin();
    for name in ["a", "b", "c"] {
        harness.forming.record_contact(id(name));
    }
    assert_eq!(harness.respond_empty("a", after_listen(), ""), FormDecision::Wait);
    assert_eq!(harness.respond_empty("b", after_listen(), ""), FormDecision::Form);
}

#[test]
fn late_start_waits_for_all_listed_members() {
    let mut harness = Harness::begin();
    harness.forming.record_contact(MemberId(0xd));
    assert_eq!(harness.respond_formed("a", id("a"), &members()), FormDecision::Wait);
    let missing = vec![("b".to_owned(), "no response yet".to_owned())];
    let waits = Some(Note::WaitingToComeLate { missing });
    assert_eq!(
        harness.forming.report(after_listen() + REPORT_INTERVAL),
        waits,
        "unlisted members are not reported"
    );
    assert_eq!(harness.forming.report(after_listen() + REPORT_INTERVAL * 2), None, "no repeat");
    assert_eq!(harness.respond_formed("b", id("b"), &members()), FormDecision::Late);
}

#[test]
fn late_start_waits_for_added_voters() {
    let mut harness = Harness::begin();
    let current = [members(), vec![added("d", 0xd, false), added("e", 0xe, true)]].concat();
    assert_eq!(harness.respond_formed("a", id("a"), &current), FormDecision::Wait);
    assert_eq!(harness.respond_formed("b", id("b"), &current), FormDecision::Wait);
    harness.send_due_requests();
    assert!(!harness.calls.contains_key("http://e:1/members"), "learners are not polled");
    assert_eq!(harness.respond_formed("d", MemberId(0xd), &current), FormDecision::Late);
}

#[test]
fn added_voter_is_awaited_while_any_peer_lists_it() {
    let mut harness = Harness::begin();
    let current = [members(), vec![added("d", 0xd, false)]].concat();
    assert_eq!(harness.respond_formed("a", id("a"), &current), FormDecision::Wait);
    assert_eq!(harness.respond_formed("b", id("b"), &members()), FormDecision::Wait, "b may lag");
    harness.send_due_requests();
    assert_eq!(harness.respond_formed("a", id("a"), &members()), FormDecision::Late);
}

#[test]
fn late_start_does_not_wait_for_removed_members() {
    let mut harness = Harness::begin();
    let without_b: Vec<Member> = members().into_iter().filter(|m| m.id != id("b")).collect();
    assert_eq!(harness.respond_formed("a", id("a"), &without_b), FormDecision::Late);
}

#[test]
fn member_without_url_is_not_queried() {
    let mut harness = Harness::begin();
    let without_url = Member { peer_urls: Vec::new(), ..added("d", 0xd, false) };
    let current = [members(), vec![without_url]].concat();
    assert_eq!(harness.respond_formed("a", id("a"), &current), FormDecision::Wait);
    harness.send_due_requests();
    assert_eq!(harness.respond_formed("b", id("b"), &current), FormDecision::Late);
}

#[test]
fn late_start_follows_moved_peer_and_forgets_removed_voter() {
    let mut harness = Harness::begin();
    let mut moved = members();
    moved.retain(|member| member.id != id("b"));
    moved.push(added("new", id("b").0, false));
    let with_d = [moved.clone(), vec![added("d", 0xd, false)]].concat();
    harness.respond_formed("a", id("a"), &with_d);
    harness.send_due_requests();
    harness.respond_formed("d", MemberId(0xd), &with_d);
    harness.send_due_requests();
    for gone in ["b", "d"] {
        let response = CallResponse { status: 503, headers: Vec::new(), body: Bytes::new() };
        harness.respond(gone, Instant::default(), response);
    }
    harness.send_due_requests();
    assert_eq!(harness.respond_formed("a", id("a"), &moved), FormDecision::Wait);
    assert_eq!(harness.respond_formed("new", id("b"), &moved), FormDecision::Late);
}

#[test]
fn peer_that_has_lost_its_whole_log_is_no_witness_of_a_removal() {
    let mut harness = Harness::begin();
    assert_eq!(harness.respond_formed("a", id("a"), &[]), FormDecision::Wait);
    assert!(harness.missing()[0].1.contains("knows no members"));
}

#[test]
fn founders_wait_until_the_last_one_has_listened() {
    let (mut harness, now) = (Harness::begin(), after_listen());
    assert_eq!(harness.respond_empty("a", now, ""), FormDecision::Wait);
    assert_eq!(
        harness.respond_empty_with("b", now, (LISTENING_HEADER, "true")),
        FormDecision::Wait
    );
    harness.send_due_requests();
    assert_eq!(harness.respond_empty("b", now, ""), FormDecision::Form);
}

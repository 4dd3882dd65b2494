//! Tests the way from the peers' responses to the decision.

mod forming;

use alloc::format;
use alloc::string::ToString as _;

use super::joiner::Locator;
use super::*;
use crate::base::decision::Decision::{self, *};
use crate::base::decision::RefusalCause::*;
use crate::base::decision::WaitCause::{
    CallerMayHaveData, FirstResponses, FoundersMissing, OwnUrlSilent, QuorumMissing, VotersMissing,
};
use crate::base::disk::DiskOps;
use crate::base::http::CallResponse;
use crate::base::http::call_error::{CallError, CallErrorKind};
use crate::base::id::{ClusterId, LogOwner};
use crate::base::member::Member;
use crate::config::first_start::DEFAULT_CLUSTER_TOKEN as DEFAULT;
use crate::config::{Config, RejoinCause, Settings};
use crate::node::boot::decision::decide;
use crate::peer::members::encode_known;
use crate::state::cluster::identity::Nonce;
use crate::state::cluster::json;
use crate::state::cluster::list::InitialCluster;

const START: Instant = Instant::from_nanos(0);
const NOT_ADMITTED: Decision = Wait(WaitCause::Admission);

/// Each letter is a host. The process under test is `c`.
fn list(hosts: &str) -> InitialCluster {
    let entries = Vec::from_iter(hosts.chars().map(|host| format!("{host}:1={}", url(host))));
    InitialCluster::parse(&entries.join(",")).unwrap()
}

fn url(host: char) -> Url {
    Url::parse(&format!("http://{host}:1")).unwrap()
}

/// A response under construction.
#[derive(Clone)]
struct Reply {
    members: Vec<Member>,
    headers: BTreeMap<String, String>,
}

impl Reply {
    fn with(mut self, header: &str, value: &str) -> Self {
        self.headers.insert(format!("x-quorate-{header}"), value.into());
        self
    }

    fn confirmed(self) -> Self {
        self.with("confirmed", "quorum")
    }

    fn nonce(self, byte: u8) -> Self {
        self.with("nonce", &Nonce::new(&[byte; 32]).to_string())
    }

    fn empty(self) -> Self {
        self.with("state", "forming")
    }

    fn of_etcd(mut self) -> Self {
        self.headers.retain(|name, _| name.starts_with("x-etcd"));
        self
    }

    fn member(&mut self, host: char) -> &mut Member {
        self.members.iter_mut().find(|member| member.peer_urls == [url(host)]).unwrap()
    }

    fn started(mut self, host: char) -> Self {
        self.member(host).client_urls.push("http://h:2".into());
        self
    }

    fn learner(mut self, host: char) -> Self {
        self.member(host).learner = true;
        self
    }
}

impl From<Reply> for MembersReport {
    fn from(Reply { members, headers }: Reply) -> Self {
        let (headers, body) =
            (headers.into_iter().collect(), json::encode_members(&members).into());
        Self::parse(&CallResponse { status: 200, headers, body })
    }
}

fn silence() -> MembersReport {
    MembersReport::Silent("connection refused".into())
}

fn id(host: char, token: &str) -> MemberId {
    MemberId::derive(&[url(host)], token)
}

/// The response of `host`, whose cluster was formed by `founders`, and now has `members`.
fn reply_with(token: &str, host: char, founders: &str, members: &str) -> Reply {
    let cluster = list(founders).cluster_id(token).to_string();
    let reply = Reply {
        members: list(members).members(token),
        headers: [("x-etcd-cluster-id".into(), cluster)].into(),
    };
    reply.with("state", "formed").with("member", &id(host, token).to_string())
}

fn reply(host: char, members: &str) -> Reply {
    reply_with(DEFAULT, host, "abc", members)
}

struct Process(BootSurvey);

impl Process {
    fn new(role: Role) -> Self {
        Self(BootSurvey::new(role, SurveySettings::default(), START))
    }

    fn joiner() -> Self {
        Self::new(Role::Joiner(Joiner::new("c:1", Locator::Listed(list("abc")), None)))
    }

    /// Its own URL leads to it. As a founder, it has heard that the others are empty.
    fn applicant(token: &str, founders: &str, rejoin: Option<RejoinCause>) -> Self {
        let settings =
            Settings::new().flag("auto-join", "true").flag("initial-cluster-token", token);
        let settings = settings.flag("name", "c:1");
        let mut applicant =
            Applicant::new(&Config::validate(settings, [0; 32]).unwrap(), rejoin, START);
        applicant.set_list(&[url('c')], list(founders).iter());
        applicant.old_id = rejoin.map(|_| id('c', token));
        let founder = rejoin.is_none().then(|| founder(token, founders));
        let mut process = Self::new(Role::Applicant(Box::new(applicant), founder));
        process.hear(BootQuery::Place, 'c', MembersReport::Own);
        for host in founders.chars().filter(|host| *host != 'c' && rejoin.is_none()) {
            process.hear(
                BootQuery::Members,
                host,
                reply_with(token, host, founders, founders).empty(),
            );
        }
        process
    }

    fn hear(&mut self, query: BootQuery, host: char, report: impl Into<MembersReport>) -> Decision {
        let Self(survey) = self;
        survey.advance(survey.now);
        assert!(survey.seen.reports.contains_key(&(query, url(host))), "{host} is not asked");
        survey.record(survey.now, (query, url(host)), report.into());
        self.decide()
    }

    /// Hears an offer for longer than a leader needs to notice a dead voter.
    fn keep_hearing(&mut self, host: char, offer: &Reply) {
        for _ in 0..5 {
            self.after(1).hear(BootQuery::Place, host, offer.clone());
        }
    }

    fn dialled_by(mut self, hosts: &str) -> Self {
        for host in hosts.chars() {
            self.0.record_dial(self.0.now, id(host, DEFAULT), &[url(host)]);
        }
        self
    }

    fn after(&mut self, seconds: u64) -> &mut Self {
        self.0.advance(self.0.now + Duration::from_secs(seconds));
        self
    }

    fn decide(&self) -> Decision {
        decide(&self.0.facts(self.0.now))
    }

    fn text(&self) -> String {
        match self.decide() {
            Wait(cause) => self.0.describe_wait(cause).to_string(),
            Refuse(cause) => format!("{:?}", self.0.describe_refusal(cause)),
            decision => panic!("{decision:?}"),
        }
    }
}

fn founder(token: &str, founders: &str) -> Founder {
    Founder {
        local: Member::listed("c:1", &[url('c')], token),
        members: list(founders).members(token),
        cluster: list(founders).cluster_id(token),
        incarnation: Incarnation::new(&[1; 32]),
        may_join: false,
        srv_token: None,
        listens_until: START,
    }
}

fn static_founder() -> Process {
    Process::new(Role::Founder(founder(DEFAULT, "abc")))
}

#[test]
fn response_from_wrong_member_does_not_count() {
    let mut c = static_founder();
    c.hear(BootQuery::Members, 'a', reply('b', "abc").empty());
    assert_eq!(c.hear(BootQuery::Members, 'b', reply('a', "abc").empty()), Wait(FoundersMissing));
    assert!(c.text().contains("responds there instead of"), "{}", c.text());
    assert_eq!(c.hear(BootQuery::Members, 'a', reply('a', "abc").of_etcd()), Wait(VotersMissing));
    assert_eq!(c.hear(BootQuery::Members, 'b', reply('b', "abc").of_etcd()), StartLate);
}

#[test]
fn only_a_list_from_dns_yields_to_an_earlier_one() {
    let from_dns = || {
        Process::new(Role::Founder(Founder {
            srv_token: Some(DEFAULT.into()),
            ..founder(DEFAULT, "abc")
        }))
    };
    let earlier = |hosts| reply_with(DEFAULT, 'a', hosts, hosts);
    let mut c = from_dns();
    assert_eq!(c.hear(BootQuery::Members, 'a', earlier("ac")), AdoptList(0));
    assert!(matches!(c.0.other_list(0), OtherList::Earlier(it) if it == list("ac")));
    assert_eq!(c.hear(BootQuery::Members, 'a', earlier("ac").started('c')), Refuse(DataLost(0)));
    assert_eq!(c.hear(BootQuery::Members, 'a', earlier("ab")), Refuse(OtherCluster(0)));
    assert!(c.text().contains("before DNS had a record"), "{}", c.text());
    assert_eq!(
        static_founder().hear(BootQuery::Members, 'a', earlier("ac")),
        Refuse(OtherCluster(0))
    );
}

#[test]
fn member_known_by_another_incarnation_is_refused() {
    for (host, byte, expected) in
        [('c', 1, StartLate), ('b', 2, StartLate), ('c', 2, Refuse(DataLost(0)))]
    {
        let known = encode_known([(id(host, DEFAULT), Incarnation::new(&[byte; 32]))]);
        assert_eq!(
            static_founder().hear(BootQuery::Members, 'a', reply('a', "ac").with("known", &known)),
            expected
        );
    }
}

#[test]
fn founder_that_was_added_again_is_told_to_join() {
    let (mut c, mut added) = (static_founder(), reply('a', "abc"));
    added.member('c').id = MemberId(7);
    assert_eq!(c.hear(BootQuery::Members, 'a', added), Refuse(NotListed(0)));
    assert!(c.text().contains("were added to that cluster"), "{}", c.text());
}

#[test]
fn late_start_finds_its_cluster_through_an_added_member() {
    let mut c = static_founder();
    c.0.record_contact(START, id('d', DEFAULT), &[url('d')]);
    assert_eq!(c.hear(BootQuery::Members, 'd', reply('d', "cd")), StartLate);
}

#[test]
fn late_founder_remembers_an_added_voter_that_has_dialled() {
    let mut c = static_founder();
    c.hear(BootQuery::Members, 'a', reply('a', "abcd"));
    c.0.record_contact(START, id('d', DEFAULT), &[url('d')]);
    c.hear(BootQuery::Members, 'a', reply('a', "abc").empty());
    assert_eq!(c.hear(BootQuery::Members, 'b', reply('b', "abc").empty()), Wait(CallerMayHaveData));
}

#[test]
fn forming_by_majority_is_advised_only_where_it_works() {
    let advises = |mut c: Process, a: MembersReport, b| {
        c.hear(BootQuery::Members, 'a', a);
        assert_eq!(c.hear(BootQuery::Members, 'b', b), Wait(FoundersMissing));
        c.text().contains("-initial-cluster-form majority")
    };
    let empty = || reply('a', "abc").empty().into();
    let auto = Process::new(Role::Founder(Founder { may_join: true, ..founder(DEFAULT, "abc") }));
    assert!(advises(static_founder(), empty(), silence()));
    assert!(!advises(static_founder(), empty(), MembersReport::NoMembers(ClusterId(1))));
    assert!(!advises(auto, empty(), silence()));
    assert!(!advises(Process::applicant("own", "abc", None), silence(), silence()));
}

#[test]
fn founder_waits_for_a_caller_whose_next_dial_was_lost() {
    for election_seconds in [1, 4, 50] {
        let mut c = Process::applicant("own", "abc", None);
        c.0.settings.slack = Duration::from_secs(election_seconds - 1);
        let mut c = c.dialled_by("x");
        assert_eq!(c.after(election_seconds * 2).decide(), Wait(CallerMayHaveData));
        assert_eq!(c.after(1).decide(), Form);
    }
}

#[test]
fn auto_joining_founder_listens_while_a_dial_may_hang() {
    for slack in [0, 4, 9, 49].map(Duration::from_secs) {
        let hangs_for = Duration::from_millis(1800) + slack;
        assert!(
            (hangs_for..hangs_for + Duration::from_secs(2))
                .contains(&Founder::listen_time(3, slack, true))
        );
    }
}

#[test]
fn founder_stops_waiting_once_each_caller_has_stated_another_token() {
    let denial = || MembersReport::Denied { cause: String::new(), has_other_token: true };
    for (founders, expected) in [("abc", Form), ("c", Wait(CallerMayHaveData))] {
        let mut c = Process::applicant("own", founders, None).dialled_by("xy");
        assert_eq!(c.hear(BootQuery::Place, 'x', denial()), Wait(CallerMayHaveData));
        assert_eq!(c.hear(BootQuery::Place, 'y', denial()), expected);
    }
}

#[test]
fn learner_joins_once_quorum_confirms() {
    let mut c = Process::joiner();
    let lagging = |host| reply(host, "abc").learner('c').with("confirmed", "request timed out");
    c.hear(BootQuery::Confirmed, 'a', lagging('a'));
    assert_eq!(c.hear(BootQuery::Confirmed, 'b', lagging('b')), Wait(QuorumMissing));
    assert_eq!(c.text().matches("request timed out").count(), 2);
    assert_eq!(c.hear(BootQuery::Confirmed, 'b', lagging('b').confirmed()), Join(1));
}

#[test]
fn voter_joins_once_all_peers_accept() {
    let mut c = Process::joiner();
    assert_eq!(
        c.hear(BootQuery::Confirmed, 'a', reply('a', "abc").confirmed()),
        Wait(FirstResponses)
    );
    assert_eq!(c.hear(BootQuery::Confirmed, 'b', silence()), Wait(VotersMissing));
    assert_eq!(c.text(), "b:1 (http://b:1/members: connection refused)");
    for (at_b, expected) in [
        (reply('a', "abc"), Wait(VotersMissing)),
        (reply_with(DEFAULT, 'b', "b", "b").empty(), Wait(VotersMissing)),
        (reply('b', "abc").empty(), Join(0)),
        (reply('b', "abc"), Join(0)),
        (reply('b', "abc").started('c'), Refuse(DataLost(1))),
    ] {
        assert_eq!(c.hear(BootQuery::Confirmed, 'b', at_b), expected);
    }
}

#[test]
fn one_response_suffices_beside_confirmed_learners_and_etcd() {
    for (at_a, expected) in [
        (reply('a', "abc").learner('b'), Wait(FirstResponses)),
        (reply('a', "abc").learner('b').confirmed(), Join(0)),
        (reply('a', "abc").of_etcd(), Join(0)),
        (reply('a', "abc").learner('c').of_etcd(), Join(0)),
    ] {
        assert_eq!(Process::joiner().hear(BootQuery::Confirmed, 'a', at_a), expected);
    }
}

#[test]
fn joiner_retries_a_timeout_for_a_minute() {
    let mut c = Process::joiner();
    c.hear(BootQuery::Confirmed, 'b', silence());
    let timeout = MembersReport::Silent(CallError::new(CallErrorKind::TimedOut, "no response"));
    assert_eq!(c.hear(BootQuery::Confirmed, 'a', timeout), Wait(QuorumMissing));
    while c.decide() == Wait(QuorumMissing) && c.0.now.since(START).as_secs() < 100 {
        c.0.advance(c.0.now + TICK);
    }
    assert_eq!((c.decide(), c.0.now.since(START).as_secs()), (Refuse(NoCluster), 60));
    assert!(c.text().contains("firewall") && !c.text().contains("state new"), "{}", c.text());
}

#[test]
fn founder_names_a_listener_that_its_peers_cannot_reach() {
    for (listener, is_local) in [("http://localhost:1", true), ("http://0.0.0.0:1", false)] {
        let mut c = static_founder();
        c.0.settings.listen_peer_urls = Url::parse_list(listener).unwrap();
        let refused = CallError::new(CallErrorKind::Refused, "connection refused");
        c.hear(BootQuery::Members, 'a', MembersReport::Silent(refused));
        assert!(c.text().contains("-listen-peer-urls"), "{}", c.text());
        assert_eq!(c.text().contains(listener), is_local, "{}", c.text());
    }
}

#[test]
fn caller_is_not_called_another_cluster_before_it_responds() {
    let mut founder_dials = Process::applicant("t", "abc", None).dialled_by("a");
    assert!(founder_dials.text().contains("another ID"), "an empty founder responds at that URL");
    founder_dials.hear(BootQuery::Members, 'a', silence());
    let mut added_member_dials = Process::applicant("t", "abc", None).dialled_by("d");
    for c in [&founder_dials, added_member_dials.after(0)] {
        assert_eq!(c.decide(), Wait(CallerMayHaveData));
        assert!(!c.text().contains("another ID") && !c.text().contains("-force"), "{}", c.text());
    }
}

#[test]
fn once_accepted_join_retries_on_failure_but_not_on_mismatch() {
    let mut c = Process::joiner();
    c.hear(BootQuery::Confirmed, 'b', silence());
    assert_eq!(c.hear(BootQuery::Confirmed, 'a', silence()), Refuse(NoCluster));
    c.hear(BootQuery::Confirmed, 'a', reply('a', "abc").learner('c'));
    assert_eq!(c.hear(BootQuery::Confirmed, 'a', silence()), Wait(QuorumMissing));
    assert_eq!(c.hear(BootQuery::Confirmed, 'a', reply('a', "ab")), Refuse(NotListed(0)));
}

#[test]
fn reports_are_deduplicated_and_rate_limited() {
    let mut c = Process::joiner();
    for (seconds, cause, is_logged) in [
        (0, "x", false),
        (1, "x", true),
        (5, "x", false),
        (1, "y", true),
        (1, "x", false),
        (4, "x", true),
    ] {
        c.after(seconds).hear(BootQuery::Confirmed, 'a', MembersReport::Silent(cause.into()));
        assert_eq!(c.0.record_wait(FirstResponses).is_some(), is_logged, "{:?}", c.0.now);
    }
}

fn forcer() -> Process {
    let owner = LogOwner { member: id('c', DEFAULT), cluster: list("abc").cluster_id(DEFAULT) };
    let (incarnation, nonce) = (Incarnation::new(&[1; 32]), Some(Nonce::new(&[1; 32])));
    let forcer = Forcer::new(owner, incarnation, nonce, &list("abc").members(DEFAULT), None);
    Process::new(Role::Forcer(Box::new(forcer)))
}

#[test]
fn forced_start_does_not_take_an_empty_cluster_for_its_quorum() {
    for (members, later_nonce, expected) in [
        ("ab", None, Force),
        ("abc", Some(2), Force),
        ("ab", Some(1), Refuse(PeersHaveQuorum(0))),
        ("abc", None, Refuse(PeersHaveQuorum(0))),
    ] {
        let (mut c, at_a) = (forcer(), reply('a', members).confirmed());
        assert_eq!(c.hear(BootQuery::Confirmed, 'a', at_a.clone()), Wait(FirstResponses));
        if let Some(byte) = later_nonce {
            c.hear(BootQuery::Confirmed, 'a', at_a.nonce(byte));
        }
        for _ in 0..FORCE_TICKS {
            c.after(1);
        }
        assert_eq!(c.decide(), expected, "{members} {later_nonce:?}");
    }
}

#[test]
fn forced_start_is_refused_only_by_a_quorum_of_its_own_cluster() {
    let is_refused = |hosts: &str, change: fn(Reply) -> Reply| {
        let mut c = forcer();
        hosts.chars().any(|host| {
            matches!(
                c.hear(BootQuery::Members, host, change(reply(host, "abc").nonce(1))),
                Refuse(_)
            )
        })
    };
    assert!(is_refused("ab", Reply::of_etcd), "etcd confirms nothing");
    assert!(!is_refused("aa", Reply::of_etcd));
    assert!(is_refused("a", Reply::confirmed));
    assert!(!is_refused("ab", Reply::empty));
    assert!(!is_refused("ab", |it| it.with("votes", "false")));
    assert!(!is_refused("ab", |_| reply_with(DEFAULT, 'a', "ab", "abc").nonce(1).confirmed()));
    assert!(!is_refused("ab", |it| it.nonce(2)));
}

#[test]
fn default_token_counts_a_founder_only_under_its_name() {
    // The cluster has two of the addresses, all of them, or only that of this process.
    for (members, renamed, applies) in [
        ("abx", "ab", false),
        ("abx", "b", false),
        ("abc", "abc", false),
        ("acx", "ac", false),
        ("abc", "b", true),
        ("abc", "c", true),
    ] {
        for token in [DEFAULT, "own"] {
            let mut offer = reply_with(token, 'a', members, members).confirmed();
            renamed.chars().for_each(|host| offer.member(host).name = format!("prod-{host}"));
            let mut c = Process::applicant(token, "abc", None);
            c.keep_hearing('a', &offer);
            let expected = applies || token != DEFAULT;
            assert_eq!(c.after(3).decide() == Apply(0), expected, "{token} {members} {renamed}");
            assert!(expected || c.text().contains("is called prod-"), "{}", c.text());
        }
    }
}

#[test]
fn default_token_needs_a_cluster_that_matches_the_list() {
    for (token, listed, host, founders, members, applies) in [
        (DEFAULT, "abc", 'a', "axy", "axy", false),
        (DEFAULT, "abc", 'a', "a", "a", false),
        (DEFAULT, "abc", 'a', "abc", "axy", true),
        (DEFAULT, "abc", 'a', "axy", "ab", true),
        (DEFAULT, "abc", 'a', "axy", "xc", true),
        ("own", "abc", 'a', "axy", "axy", true),
        (DEFAULT, "ac", 'a', "a", "a", true),
        (DEFAULT, "ac", 'a', "ax", "ax", false),
        (DEFAULT, "ac", 'x', "cx", "cx", false),
        (DEFAULT, "ac", 'x', "acx", "acx", true),
    ] {
        let mut c = Process::applicant(token, listed, None).dialled_by("x");
        c.keep_hearing(host, &reply_with(token, host, founders, members).confirmed());
        assert_eq!(
            c.after(3).decide() == Apply(0),
            applies,
            "{token} {listed} {founders} {members}"
        );
    }
}

#[test]
fn caller_without_a_founder_is_joined_only_as_the_successor() {
    let dialled = |token| Process::applicant(token, "abc", None).dialled_by("xy");
    let alone = |token, founders| reply_with(token, 'x', founders, "x").confirmed();

    let mut c = dialled(DEFAULT);
    assert_eq!(c.hear(BootQuery::Place, 'x', alone(DEFAULT, "abc")), NOT_ADMITTED);
    assert!(c.text().contains("the token is the default"), "{}", c.text());
    c.hear(BootQuery::Place, 'x', reply('x', "ax"));
    assert_eq!(c.hear(BootQuery::Place, 'x', alone(DEFAULT, "abc")), Apply(0), "forced meanwhile");
    assert_eq!(c.hear(BootQuery::Members, 'a', silence()), NOT_ADMITTED);

    let mut c = dialled("own");
    assert_eq!(c.hear(BootQuery::Place, 'x', alone("own", "x")), NOT_ADMITTED, "restored");
    assert_eq!(c.hear(BootQuery::Place, 'x', alone("own", "abc")), Apply(0));
    assert_eq!(c.after(3).decide(), NOT_ADMITTED, "its list was corrected");
    let mut c = c.dialled_by("x");
    assert_eq!(
        c.hear(BootQuery::Place, 'y', MembersReport::NoMembers(ClusterId(1))),
        NOT_ADMITTED,
        "another has data"
    );
}

#[test]
fn named_member_counts_only_for_the_cluster_that_has_named_it() {
    let mut c = Process::applicant("own", "abc", None);
    c.hear(BootQuery::Place, 'a', reply_with("own", 'a', "abc", "ax"));
    assert_eq!(
        c.hear(BootQuery::Place, 'x', reply_with("own", 'x', "x", "x").confirmed()),
        NOT_ADMITTED
    );
    assert_eq!(
        c.hear(BootQuery::Place, 'x', reply_with("own", 'x', "abc", "ax").confirmed()),
        Apply(1)
    );
}

#[test]
fn silent_member_is_replaced_only_once_its_url_leads_here() {
    let mut c = Process::applicant(DEFAULT, "abc", None);
    c.hear(BootQuery::Place, 'a', reply('a', "abc").started('c').confirmed());
    assert_eq!(c.hear(BootQuery::Place, 'c', silence()), Wait(OwnUrlSilent));
    assert!(c.text().contains("quorate member remove"), "{}", c.text());
    assert_eq!(c.hear(BootQuery::Place, 'c', MembersReport::Own), Apply(0));

    let (mut ops, mut last_call, mut out) = (DiskOps::default(), 0, Vec::new());
    let fx = &mut Effects::new(&mut ops, &mut last_call, &mut out);
    c.0.apply(0, fx);
    assert_eq!(c.decide(), NOT_ADMITTED);
    c.0.handle_report(START, CallId(1), reply('a', "abc").learner('c').confirmed().into(), fx);
    assert_eq!(c.decide(), JoinAsAdmitted);
}

#[test]
fn removed_member_has_a_place_only_if_a_quorum_has_added_it_again() {
    let (old, gone, mut added) = (reply('a', "abc"), reply('a', "ab"), reply('a', "abc"));
    added.member('c').id = MemberId(7);
    let removed = || Process::applicant(DEFAULT, "abc", Some(RejoinCause::Removed));
    for (at_a, confirmed, unconfirmed) in [
        (old.clone(), Refuse(StillMember), Refuse(StillMember)),
        (gone, StayOut, StayOut),
        (added, SetAside, NOT_ADMITTED),
    ] {
        assert_eq!(removed().hear(BootQuery::Place, 'a', at_a.clone().confirmed()), confirmed);
        let mut c = removed();
        assert_eq!(c.hear(BootQuery::Place, 'a', at_a), NOT_ADMITTED);
        assert_eq!(c.after(10).hear(BootQuery::Place, 'b', old.clone()), unconfirmed);
    }
    assert_eq!(removed().after(10).hear(BootQuery::Place, 'a', silence()), StayOut);
}

#[test]
fn joining_voter_asks_the_voters_that_its_list_lacks() {
    let mut c = Process::new(Role::Joiner(Joiner::new("c:1", Locator::Listed(list("ac")), None)));
    c.hear(BootQuery::Confirmed, 'a', reply('a', "abc").confirmed());
    assert_eq!(c.hear(BootQuery::Confirmed, 'b', silence()), Wait(VotersMissing));
    assert!(c.text().starts_with("b:1 ("), "{}", c.text());
    let started = reply('b', "abc").started('c');
    assert_eq!(c.hear(BootQuery::Confirmed, 'b', started), Refuse(DataLost(1)));
    assert_eq!(c.hear(BootQuery::Confirmed, 'b', reply('b', "abc")), Join(0));
}

#[test]
fn founder_names_a_client_port_in_the_list_and_advises_no_start() {
    let advice = |listen_client_urls, report: MembersReport| {
        let mut c = static_founder();
        c.0.settings.listen_client_urls = listen_client_urls;
        c.hear(BootQuery::Members, 'a', reply('a', "abc").empty());
        assert_eq!(c.hear(BootQuery::Members, 'b', report), Wait(FoundersMissing));
        (c.text().contains("client port"), c.text().contains("if down"))
    };
    assert_eq!(advice(Vec::new(), silence()), (false, true));
    assert_eq!(advice([url('c')].into(), silence()), (true, false));
    assert_eq!(advice(Vec::new(), MembersReport::Unusable("status 404".into())), (true, false));
}

//! Tests how a founder combines the responses of all peers.

use super::*;

const STRANGER: MemberId = MemberId(0xd);

fn empty(host: char) -> Reply {
    reply(host, "abc").empty()
}

/// The response of a running member, after `added` have joined the founders and started.
fn grown(host: char, added: &str) -> Reply {
    added.chars().fold(reply(host, &format!("abc{added}")), Reply::started)
}

impl Process {
    fn polled(&mut self, host: char, report: impl Into<MembersReport>) -> Decision {
        self.hear(BootQuery::Members, host, report)
    }

    fn contacted_by(mut self, members: impl IntoIterator<Item = MemberId>) -> Self {
        members.into_iter().for_each(|from| self.0.record_contact(START, from, &[]));
        self
    }

    fn polls(&mut self, host: char) -> bool {
        self.after(0).0.seen.reports.contains_key(&(BootQuery::Members, url(host)))
    }
}

#[test]
fn cluster_forms_once_all_are_empty_and_listen_time_is_over() {
    let listens_until = START + Duration::from_secs(1);
    let mut c = Process::new(Role::Founder(Founder { listens_until, ..founder(DEFAULT, "abc") }));
    assert!(matches!(c.polled('a', empty('a')), Wait(_)));
    assert!(matches!(c.polled('b', empty('b')), Wait(_)));
    assert_eq!(c.after(1).polled('a', empty('a')), Form);
}

#[test]
fn founders_wait_until_the_last_one_has_listened() {
    let mut c = static_founder();
    c.polled('a', empty('a'));
    assert!(matches!(c.polled('b', empty('b').with("listening", "true")), Wait(_)));
    assert_eq!(c.polled('b', empty('b')), Form);
}

#[test]
fn contact_from_unlisted_member_blocks_forming() {
    let mut c = static_founder().contacted_by([STRANGER]);
    c.polled('a', empty('a'));
    assert!(matches!(c.polled('b', empty('b')), Wait(_)));
    let text = c.text();
    assert!(text.contains(&STRANGER.to_string()) && text.contains("-force-new-cluster"), "{text}");
    let mut c = c.contacted_by((0x100..0x200).map(MemberId));
    assert_eq!(c.0.unlisted().len(), 16, "the set is bounded");
    // A response from the formed cluster overrides the unlisted contacts.
    assert_eq!(c.polled('a', reply('a', "abc")), StartLate);
}

#[test]
fn contact_from_listed_member_does_not_block_forming() {
    let mut c = static_founder().contacted_by("abc".chars().map(|host| id(host, DEFAULT)));
    c.polled('a', empty('a'));
    assert_eq!(c.polled('b', empty('b')), Form);
}

#[test]
fn unlisted_contact_reported_by_peer_blocks_forming() {
    let mut c = static_founder();
    c.polled('a', empty('a').with("unlisted", "d"));
    assert!(matches!(c.polled('b', empty('b')), Wait(_)));
    assert!(c.text().contains("d contacted it without being on the list"), "{}", c.text());
    assert_eq!(c.polled('a', empty('a')), Form, "a has restarted and forgotten the contact");
}

#[test]
fn unlisted_contact_does_not_block_late_start() {
    let mut c = static_founder().contacted_by([STRANGER]);
    assert!(matches!(c.polled('a', empty('a').with("unlisted", "d")), Wait(_)));
    assert_eq!(c.polled('b', reply('b', "abc")), StartLate);
}

#[test]
fn late_founder_prefers_the_incarnation_that_the_cluster_knows() {
    let (known, claimed) = (Incarnation::new(&[2; 32]), Incarnation::new(&[3; 32]));
    let b = id('b', DEFAULT);
    for from_b in [empty('b'), reply('b', "abc")] {
        for (records, expected) in [(format!("{b}={known}"), known), (String::new(), claimed)] {
            let mut c = static_founder();
            c.polled('b', from_b.clone().with("incarnation", &claimed.to_string()));
            assert_eq!(c.polled('a', reply('a', "abc").with("known", &records)), StartLate);
            assert_eq!(c.0.incarnations()[&b], expected);
        }
    }
}

#[test]
fn late_start_waits_for_all_listed_members() {
    let mut c = static_founder().contacted_by([STRANGER]);
    let Wait(cause) = c.polled('a', reply('a', "abc")) else { panic!("b has not responded") };
    let mut report = || c.after(10).0.record_wait(cause).map(|wait| wait.log_event());
    let missing = Vec::from([("b:1".into(), "no response yet".into())]);
    let waits = crate::base::note::Note::WaitingToComeLate { missing };
    assert_eq!(report(), Some(waits), "unlisted members are not reported");
    assert_eq!(report(), None, "no repeat");
    assert_eq!(c.polled('b', reply('b', "abc")), StartLate);
}

#[test]
fn late_start_waits_for_added_voters() {
    let mut c = static_founder();
    for host in ['a', 'b'] {
        assert!(matches!(c.polled(host, grown(host, "de").learner('e')), Wait(_)));
    }
    assert!(!c.polls('e'), "learners are not polled");
    assert_eq!(c.polled('d', grown('d', "de").learner('e')), StartLate);
}

#[test]
fn added_voter_is_awaited_while_any_peer_lists_it() {
    let mut c = static_founder();
    c.polled('a', grown('a', "d"));
    assert!(matches!(c.polled('b', reply('b', "abc")), Wait(_)), "b may lag");
    assert_eq!(c.polled('a', reply('a', "abc")), StartLate);
}

#[test]
fn late_start_does_not_wait_for_removed_members() {
    assert_eq!(static_founder().polled('a', reply('a', "ac")), StartLate);
}

#[test]
fn member_without_url_is_not_queried() {
    let without_url = |host| {
        let mut reply = grown(host, "d");
        reply.member('d').peer_urls.clear();
        reply
    };
    let mut c = static_founder();
    assert!(matches!(c.polled('a', without_url('a')), Wait(_)));
    assert_eq!(c.polled('b', without_url('b')), StartLate);
}

#[test]
fn late_start_follows_moved_peer_and_forgets_removed_voter() {
    let moved = |mut reply: Reply| {
        reply.member('b').peer_urls = Vec::from([url('n')]);
        reply.started('n')
    };
    let mut c = static_founder();
    c.polled('a', moved(grown('a', "d")));
    c.polled('d', moved(grown('d', "d")));
    c.polled('d', silence());
    assert!(matches!(c.polled('a', moved(reply('a', "abc"))), Wait(_)));
    assert_eq!(c.polled('n', moved(reply('b', "abc"))), StartLate);
}

#[test]
fn peer_that_has_lost_its_whole_log_is_no_witness_of_a_removal() {
    let mut c = static_founder();
    assert!(matches!(c.polled('a', Reply { members: Vec::new(), ..reply('a', "abc") }), Wait(_)));
    assert!(c.text().contains("knows no members"), "{}", c.text());
}

use alloc::sync::Arc;

use super::*;
use crate::api::v2::fixture::view;
use crate::base::url::Url;
use crate::raft::{FollowerStatus, ReplicationMode};

fn urls(hosts: &str) -> Vec<Url> {
    hosts.chars().map(|host| Url::parse(&format!("http://{host}:2380")).unwrap()).collect()
}

fn id(host: char) -> MemberId {
    MemberId(host.into())
}

/// The voters `a` to `e`, each at the host of its name, as their leader sees them.
struct Situation {
    view: View,
    progress: Progress,
    bar: Option<&'static str>,
}

impl Situation {
    /// `silent` has the seconds of silence of each member that does not respond.
    fn new(silent: &[(char, u64)]) -> Self {
        let mut view = view();
        view.cluster = Arc::default();
        let progress = Progress { committed: 1, last: 1, commit_stall: None, members: Vec::new() };
        let mut situation = Self { view, progress, bar: None };
        for host in 'a'..='e' {
            let seconds = silent.iter().find(|(it, _)| *it == host).map(|(_, seconds)| *seconds);
            situation.add(host, seconds.map(Duration::from_secs));
        }
        situation
    }

    fn add(&mut self, host: char, silence: Option<Duration>) {
        let (id, name) = (id(host), String::from(host));
        let (peer_urls, client_urls) = (urls(&name), [name.clone()].into());
        let member = Member { id, name, peer_urls, client_urls, learner: host > 'e' };
        Arc::make_mut(&mut self.view.cluster).members.insert(id, member);
        let (feed, heard) = (ReplicationMode::Log, silence.is_none());
        let followed = Some(FollowerStatus { matched: 1, behind: 0, feed, heard, counts: true });
        let progress =
            MemberProgress { id, followed, hurdle: None, silence, is_stuck_successor: false };
        self.progress.members.push(progress);
    }

    fn with_successor(mut self, host: char, old: char, is_stuck: bool) -> Self {
        self.add(host, is_stuck.then_some(Duration::from_secs(60)));
        self.progress.members.last_mut().unwrap().is_stuck_successor = is_stuck;
        Arc::make_mut(&mut self.view.cluster).predecessors.insert(id(host), id(old));
        self
    }

    fn with_removed(mut self, host: char, has_made_way: bool) -> Self {
        let cluster = Arc::make_mut(&mut self.view.cluster);
        cluster.removed.insert(id(host));
        cluster.replaced.extend(has_made_way.then_some(id(host)));
        self
    }

    fn ask(&self, request: &JoinRequest) -> Result<Vacancy, String> {
        let waits = SuccessionWaits {
            same_name: Duration::from_secs(60),
            new_name: Duration::from_secs(600),
        };
        let Self { view, progress, bar } = self;
        let application = Application { request, view, progress, waits, bar: *bar };
        application.find_vacancy().map_err(|obstacle| obstacle.cause)
    }

    #[track_caller]
    fn assert_waits(&self, request: &JoinRequest, cause: &str) {
        let found = self.ask(request);
        assert!(found.as_ref().is_err_and(|it| it.contains(cause)), "{found:?}");
    }
}

/// A process with this name, at this host, and with these hosts in its list.
fn process(name: &str, host: &str, listed: &str) -> JoinRequest {
    JoinRequest {
        name: name.into(),
        urls: urls(host),
        listed: urls(listed),
        ..JoinRequest::default()
    }
}

const FURTHER: Result<Vacancy, String> = Ok(Vacancy::Further { readmits: false });

#[test]
fn same_name_replaces_at_its_url_at_once_and_elsewhere_after_the_short_silence() {
    let (in_place, elsewhere) = (process("c", "c", "abc"), process("c", "x", "abc"));
    Situation::new(&[]).assert_waits(&in_place, "still responds");
    Situation::new(&[]).assert_waits(&elsewhere, "still responds");
    assert_eq!(Situation::new(&[('c', 1)]).ask(&in_place), Ok(Vacancy::AtSameUrl(id('c'))));
    Situation::new(&[('c', 59)]).assert_waits(&elsewhere, "after 60 seconds of silence");
    assert_eq!(Situation::new(&[('c', 60)]).ask(&elsewhere), Ok(Vacancy::AsSuccessor(id('c'))));
}

#[test]
fn new_name_succeeds_only_a_long_silent_voter_that_its_list_omits() {
    let request = process("x", "x", "abx");
    assert_eq!(Situation::new(&[]).ask(&request), FURTHER);
    Situation::new(&[('c', 599)]).assert_waits(&request, "after 10 minutes of silence");
    let two_silent = Situation::new(&[('c', 600), ('d', 700)]);
    assert_eq!(two_silent.ask(&request), Ok(Vacancy::AsSuccessor(id('d'))));
    Situation::new(&[('b', 9_000)]).assert_waits(&request, "quorate member remove 62");
    Situation::new(&[('c', 9_000)])
        .assert_waits(&process("x", "c", "abc"), "quorate member remove 63");
}

#[test]
fn bar_stops_each_succession_but_no_replacement_in_place() {
    let situation = Situation { bar: Some("barred"), ..Situation::new(&[('c', 600)]) };
    situation.assert_waits(&process("c", "x", "abx"), "barred");
    situation.assert_waits(&process("x", "x", "abx"), "barred");
    assert_eq!(situation.ask(&process("c", "c", "abc")), Ok(Vacancy::AtSameUrl(id('c'))));
}

#[test]
fn successor_keeps_its_place_until_it_is_stuck() {
    let request = process("y", "y", "aby");
    let with = |silent, is_stuck| Situation::new(silent).with_successor('x', 'c', is_stuck);
    with(&[('c', 900)], false).assert_waits(&request, "about to succeed");
    assert_eq!(with(&[('c', 900)], true).ask(&request), Ok(Vacancy::AsSuccessor(id('c'))));
    assert_eq!(
        with(&[('c', 900), ('d', 600)], false).ask(&request),
        Ok(Vacancy::AsSuccessor(id('d')))
    );
    assert_eq!(
        with(&[('c', 900)], true).ask(&process("c", "x", "abx")),
        Ok(Vacancy::AtSameUrl(id('x')))
    );
}

#[test]
fn process_that_has_made_way_joins_only_if_its_list_names_it_and_all_voters() {
    let former =
        |listed| JoinRequest { former: [id('a'), id('z')].into(), ..process("x", "x", listed) };
    let replaced = Situation::new(&[]).with_removed('z', true);
    replaced.assert_waits(&former("abcdx"), "has taken the place");
    replaced.assert_waits(&former("abcde"), "has taken the place");
    assert_eq!(replaced.ask(&former("abcdex")), Ok(Vacancy::Further { readmits: true }));
    assert_eq!(Situation::new(&[]).with_removed('z', false).ask(&former("ax")), FURTHER);
}

#[test]
fn process_that_has_waited_for_a_voter_does_not_join_beside_it_once_that_returns() {
    let waiting = |listed| JoinRequest { former: [id('a')].into(), ..process("x", "x", listed) };
    Situation::new(&[]).assert_waits(&waiting("bcdex"), "has returned");
    assert_eq!(Situation::new(&[]).ask(&waiting("abcdex")), FURTHER);
}

#[test]
fn interrupted_replacement_continues_beside_a_silent_voter() {
    let request = JoinRequest { replaces: Some(id('z')), ..process("z", "z", "abcz") };
    assert_eq!(Situation::new(&[('c', 1)]).with_removed('z', false).ask(&request), FURTHER);
    Situation::new(&[('c', 1)]).with_removed('z', true).assert_waits(&request, "is silent");
}

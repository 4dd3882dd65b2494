//! Tests that TTLs follow elapsed time, however the wall clock is stepped.

use std::time::Duration;

use quorate_core::base::id::ClientId;
use quorate_core::base::time::Now;
use quorate_core::interface::{Input, Output, Request, Response, View};
use quorate_core::state::v2::store::{Command, Expiry, Verb};

use crate::support::disk::Disk;
use crate::support::member::{self, Member};

const SECOND: Duration = Duration::from_secs(1);
const HOUR_S: i64 = 3600;
const START_UNIX_S: i64 = 1_600_000_000;

/// A single-member cluster.
struct Harness {
    process: Member,
    /// The time since the machine booted.
    elapsed: Duration,
    /// The error of the wall clock, in seconds.
    skew_s: i64,
    responses: u64,
    requests: u64,
}

impl Harness {
    fn start(disk: Disk, elapsed: Duration, skew_s: i64) -> Self {
        let process = Member::start(disk, now(elapsed, skew_s), |config| {
            config.storage.wal_segment_bytes = 1 << 20;
        });
        let mut member = Self { process, elapsed, skew_s, responses: 0, requests: 0 };
        while !member.process.view.as_ref().is_some_and(|view| view.ready) {
            member.advance(SECOND / 10);
        }
        member
    }

    /// Kills the process, and restarts it after `downtime`.
    fn restart(self, downtime: Duration, skew_s: i64) -> Self {
        Self::start(self.process.disk, self.elapsed + downtime, skew_s)
    }

    /// Lets time pass.
    fn advance(&mut self, time: Duration) {
        let end = self.elapsed + time;
        loop {
            for output in self.process.wake(now(self.elapsed, self.skew_s), Disk::execute) {
                let Output::Reply { response, .. } = output else { panic!("{output:?}") };
                assert!(matches!(*response, Response::Keys { result: Ok(_), .. }));
                self.responses += 1;
            }
            if !self.process.inputs.is_empty() {
                continue;
            }
            let due = self.process.deadline().map(|due| Duration::from_nanos(due.as_nanos()));
            match due.filter(|due| *due <= end) {
                Some(due) => self.elapsed = self.elapsed.max(due),
                None => break,
            }
        }
        self.elapsed = end;
    }

    fn put(&mut self, key: &str, ttl_s: u64) {
        let path = format!("/1/{key}");
        let request = Command { expiry: Expiry::After(ttl_s), ..Command::new(Verb::Put, path) };
        self.requests += 1;
        let id = ClientId(self.requests);
        self.process.inputs.push(Input::Client { id, request: Request::Keys(request) });
        self.advance(SECOND / 100);
        assert_eq!(self.responses, self.requests);
    }

    fn view(&self) -> &View {
        self.process.view.as_ref().expect("the member has started")
    }

    /// When a key expires, in Unix nanoseconds.
    fn expiration(&self, key: &str) -> i64 {
        let event = self.view().store.read(&format!("/1/{key}"), false).expect("the key is there");
        event.node.expiration.expect("the key has a TTL")
    }

    fn contains(&self, key: &str) -> bool {
        let view = self.view();
        view.store.read(&format!("/1/{key}"), false).is_ok()
    }

    /// The TTL that a client sees, in seconds.
    fn ttl_s(&self, key: &str) -> i64 {
        let now = self.view().clock.read(now(self.elapsed, self.skew_s));
        (self.expiration(key) - now.unix_nanos()) / 1_000_000_000
    }
}

fn now(elapsed: Duration, skew_s: i64) -> Now {
    let nanos = u64::try_from(elapsed.as_nanos()).expect("no test takes centuries");
    member::clocks(nanos, (START_UNIX_S + skew_s) * 1_000_000_000 + nanos.cast_signed())
}

#[test]
#[ignore = "slow"]
fn wall_clock_step_changes_no_ttl() {
    for step in [HOUR_S, -HOUR_S] {
        let mut member = Harness::start(Disk::default(), SECOND, 0);
        member.put("lock", 600);
        member.skew_s = step;
        member.advance(SECOND * 10);
        assert!((588..=590).contains(&member.ttl_s("lock")), "{}", member.ttl_s("lock"));
        member.put("service", 3);
        member.skew_s = 0;
        member.advance(SECOND * 2);
        assert!(member.contains("service"));
        member.advance(SECOND * 2);
        assert!(!member.contains("service"));
        member.advance(SECOND * 580);
        assert!(member.contains("lock"), "5 s of the TTL are left");
        member.advance(SECOND * 8);
        assert!(!member.contains("lock"));
    }
}

#[test]
fn expiry_clock_follows_wall_clock_once_no_key_has_ttl() {
    let mut member = Harness::start(Disk::default(), SECOND, 0);
    member.put("a", 2);
    member.skew_s = HOUR_S;
    member.advance(SECOND * 3);
    assert!(!member.contains("a"));
    member.put("b", 60);
    let expiration = member.expiration("b");
    let expected = now(member.elapsed, HOUR_S).wall.unix_nanos() / 1_000_000_000 + 60;
    assert!((expected - 1..=expected).contains(&(expiration / 1_000_000_000)));
}

#[test]
fn downtime_counts_against_ttl() {
    let mut member = Harness::start(Disk::default(), SECOND, 0);
    member.put("short", 20);
    member.put("long", 600);
    member.advance(SECOND);
    let mut member = member.restart(SECOND * 60, 0);
    member.advance(SECOND);
    assert!(!member.contains("short"));
    assert!((535..=539).contains(&member.ttl_s("long")), "{}", member.ttl_s("long"));
}

#[test]
fn backward_step_during_downtime_extends_no_ttl() {
    let mut member = Harness::start(Disk::default(), SECOND, 0);
    member.put("a", 10);
    member.advance(SECOND * 5);
    let mut member = member.restart(SECOND, -HOUR_S);
    member.advance(SECOND * 7);
    assert!(!member.contains("a"));
}

#[test]
fn wall_clock_step_is_remembered_across_restart() {
    for step in [HOUR_S, -HOUR_S] {
        let mut member = Harness::start(Disk::default(), SECOND, 0);
        member.put("lock", 600);
        member.skew_s = step;
        member.advance(SECOND * 5);
        let mut member = member.restart(SECOND * 60, step);
        member.advance(SECOND);
        assert!((530..=535).contains(&member.ttl_s("lock")), "{}", member.ttl_s("lock"));
    }
}

/// The entry with the step is the last in the log, so a start does not know that it is committed.
#[test]
fn wall_clock_step_just_before_a_crash_is_remembered() {
    let mut member = Harness::start(Disk::default(), SECOND, 0);
    member.put("lock", 600);
    member.skew_s = HOUR_S;
    member.advance(SECOND * 6 / 10);
    let mut member = member.restart(SECOND, HOUR_S);
    member.advance(SECOND);
    assert!(member.contains("lock"));
}

/// The skew in the log applies only to the wall clock of the last leader.
#[test]
fn correct_wall_clock_ignores_skew_of_previous_leader() {
    for step in [HOUR_S, -HOUR_S] {
        let mut member = Harness::start(Disk::default(), SECOND, 0);
        member.put("lock", 600);
        member.skew_s = step;
        member.advance(SECOND * 5);
        let mut member = member.restart(SECOND * 60, 0);
        member.put("service", 60);
        assert!((58..=60).contains(&member.ttl_s("service")), "{}", member.ttl_s("service"));
        assert!((530..=535).contains(&member.ttl_s("lock")), "{}", member.ttl_s("lock"));
    }
}

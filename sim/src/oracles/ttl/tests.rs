use bytes::Bytes;
use quorate_core::state::v2::store::{Command, Expiry, Verb};

use super::super::fake::FakeNode;
use super::*;

/// A time of the wall clock, in 2020, as Unix nanoseconds.
const WALL: i64 = 1_600_000_000_000_000_000;

const SECONDS: i64 = SECOND as i64;

/// Member 0 leads.
fn oracle() -> TtlOracle {
    let mut ttl = TtlOracle::new(2);
    ttl.on_elected(0, 0, true, &FakeNode::default());
    ttl
}

/// A member that wrote a key with this expiry at index 1. At index 2, it removed all that had
/// expired by `until`; the log has `entry` there.
fn swept(expiry: i64, until: i64, entry: &Command) -> FakeNode {
    let mut member = FakeNode::default();
    let set = Command { expiry: Expiry::at(expiry), ..Command::new(Verb::Put, "/1/a") };
    member.apply(&Command { value: Bytes::from_static(b"1"), ..set });
    member.apply(&Command { time: until, ..Command::new(Verb::Sync, "") });
    member.push(2, EntryKind::Normal, Bytes::from_static(b"x"));
    member.push(2, EntryKind::Normal, entry.encode());
    member
}

fn sync(time: i64) -> Command {
    Command { time, ..Command::new(Verb::Sync, "") }
}

fn check_expiry(ttl: &mut TtlOracle, member: &FakeNode, now: u64) -> Result<(), Violation> {
    ttl.on_expire(1, now, 2..=2, 2..=2, member)
}

#[test]
fn expiry_without_sync_entry_is_detected() {
    let at = WALL + 5 * SECONDS;
    let other = Command::new(Verb::Delete, "/1/b");
    assert!(check_expiry(&mut oracle(), &swept(at, at, &other), 5 * SECOND).is_err());
    assert_eq!(check_expiry(&mut oracle(), &swept(at, at, &sync(at)), 5 * SECOND), Ok(()));
}

#[test]
fn expiry_later_than_sync_time_is_detected() {
    let at = WALL + 5 * SECONDS;
    assert!(check_expiry(&mut oracle(), &swept(at, at, &sync(at - 1)), 5 * SECOND).is_err());
}

/// Whether the oracle accepts that a key with a TTL of 5 s, requested at 1 s, expired at `now`. It
/// must not matter whether the write is acknowledged before or after the expiry.
fn is_ok(ttl: &TtlOracle, now: u64) -> bool {
    let at = WALL + 3600 * SECONDS;
    let member = swept(at, at, &sync(at));
    let event = member.history().and_then(|h| h.event(1)).expect("it was written").clone();
    let verdicts = [true, false].map(|response_first| {
        let mut ttl = TtlOracle {
            clocks: ttl.clocks.clone(),
            resumptions: ttl.resumptions.clone(),
            successions: ttl.successions.clone(),
            drift_ppm: ttl.drift_ppm,
            ..TtlOracle::new(2)
        };
        let respond = |ttl: &mut TtlOracle| ttl.on_write(1, Some(5), SECOND, &event).is_ok();
        let first = !response_first || respond(&mut ttl);
        let expired = check_expiry(&mut ttl, &member, now).is_ok();
        first && expired && (response_first || respond(&mut ttl))
    });
    assert_eq!(verdicts[0], verdicts[1]);
    verdicts[0]
}

#[test]
fn key_expiring_before_its_ttl_is_detected() {
    let mut ttl = oracle();
    assert!(is_ok(&ttl, 6 * SECOND));
    assert!(!is_ok(&ttl, 6 * SECOND - SECOND / 100), "whatever the wall clock of the leader shows");
    ttl.set_drift(20_000);
    assert!(is_ok(&ttl, 6 * SECOND - SECOND / 10));
    assert!(!is_ok(&ttl, 6 * SECOND - SECOND / 5));
}

#[test]
fn new_leader_may_shorten_a_ttl_only_by_the_drift_since_the_last_logged_time() {
    let stamp = WALL + 3595 * SECONDS;
    // The drift during the TTL itself explains 105 ms.
    for (drift_ppm, age_s, early_ms, is_accepted) in [
        (20_000, 2, 180, true),
        (20_000, 2, 190, false),
        (20_000, -1, 110, false),
        (0, 2, 10, false),
    ] {
        let mut ttl = oracle();
        ttl.set_drift(drift_ppm);
        let logged = stamp - age_s * SECONDS;
        ttl.on_elected(1, 2 * SECOND, true, &swept(logged, logged, &sync(logged)));
        let now = 6 * SECOND - early_ms * SECOND / 1000;
        assert_eq!(is_ok(&ttl, now), is_accepted, "{drift_ppm} {age_s} {early_ms}");
    }
}

#[test]
fn restarted_leader_may_shorten_a_ttl_only_by_the_error_of_the_wall_clocks() {
    let mut ttl = oracle();
    ttl.on_start(1);
    ttl.on_elected(1, 2 * SECOND, true, &FakeNode::default());
    assert!(!is_ok(&ttl, 5 * SECOND), "the wall clocks are right");
    ttl.add_wall_error(2000);
    ttl.on_elected(0, 2 * SECOND, true, &FakeNode::default());
    assert!(!is_ok(&ttl, 5 * SECOND), "this leader has not restarted");
    ttl.on_elected(1, SECOND / 2, true, &FakeNode::default());
    assert!(!is_ok(&ttl, 5 * SECOND), "the key was requested later");
    ttl.on_elected(1, 2 * SECOND, true, &FakeNode::default());
    assert!(is_ok(&ttl, 4 * SECOND) && !is_ok(&ttl, 3 * SECOND));
}

#[test]
fn only_a_new_sync_entry_synchronizes_a_restarted_member() {
    for is_new in [false, true] {
        let mut ttl = oracle();
        ttl.add_wall_error(60_000);
        ttl.on_start(0);
        if is_new {
            ttl.on_apply(0, 0, &FakeNode::default());
        }
        ttl.on_apply(0, 2, &swept(WALL, WALL, &sync(WALL)));
        ttl.on_elected(0, 2 * SECOND, true, &FakeNode::default());
        assert_eq!(is_ok(&ttl, 3 * SECOND), !is_new);
    }
}

#[test]
fn unrequested_or_missing_expiry_is_detected() {
    let written = |ttl_s: Option<u64>, expires: Option<i64>| {
        let mut member = FakeNode::default();
        let expiry = expires.map_or(Expiry::Never, Expiry::at);
        member.apply(&Command { expiry, ..Command::new(Verb::Put, "/1/a") });
        let event = member.history().and_then(|h| h.event(1)).expect("it was written").clone();
        oracle().on_write(0, ttl_s, 0, &event).is_ok()
    };
    assert!(written(None, None) && written(Some(5), Some(WALL)));
    assert!(!written(None, Some(WALL)), "the key kept the expiry of an earlier write");
    assert!(!written(Some(5), None));
}

//! Tests the text of `status`.

use serde_json::{from_value, json};

use super::*;

fn member(name: &str, role: MemberRole) -> MemberReport {
    let mut member = MemberReport { id: name.to_uppercase(), role, ..MemberReport::default() };
    member.name = name.to_owned();
    if role != MemberRole::Silent {
        member.disk_ms = Some(1.25);
        member.network_ms = Some(0.5);
        member.behind = Some(0);
        member.release = "0.1.0".to_owned();
    }
    member
}

fn period(leader: &str, seconds: u64) -> LeadershipPeriod {
    let mut period = LeadershipPeriod::default();
    period.leader = leader.into();
    period.seconds = seconds;
    period.term = 3;
    period.no_quorum = leader.is_empty();
    period
}

fn healthy() -> ClusterStatus {
    let mut status = ClusterStatus::default();
    status.headline = "The cluster is healthy";
    status.report.formed = true;
    status.report.leader = "B".into();
    status.report.members =
        vec![member("a\nx", MemberRole::Follower), member("b", MemberRole::Leader)];
    status
}

fn render(found: &ClusterStatus) -> String {
    status(found, WallTime::from_unix_nanos(rfc3339::parse("2026-01-01T00:01:00Z").unwrap()))
}

#[test]
fn report_begins_with_the_capacity() {
    let mut status = healthy();
    status.report.members.push(member("c", MemberRole::Silent));
    status.leadership = vec![period("B", 60), period("", 98), period("C", 32)];
    status.leadership[0].reason = "the leader did not respond".into();
    let growth = json!({"bytes": 12 << 20, "seconds": 600});
    let capacity = json!({"bytes": 1 << 30, "quota": 2_u64 << 30, "liveBytes": 400 << 20,
        "growth": growth, "secondsUntilFull": 51_200});
    status.capacity = from_value(capacity).unwrap();
    let row = |name, user| {
        json!([{"name": name, "user": user, "requestsPerSecond": 120.4, "bytesPerSecond": 2048,
            "meanMs": 1.5}])
    };
    let usage = json!({
        "largestPrefixes": [{"prefix": "/events/", "bytes": 800 << 20, "historyBytes": 600 << 20}],
        "activity": {"seconds": 300, "clients": row("10.0.0.9", "ann"),
            "prefixes": row("/events/", ""), "methods": row("Put", "")},
        "slowRequests": [{"at": "2026-01-01T00:00:30Z", "member": "B", "method": "Put",
            "key": "/a", "client": "10.0.0.9", "result": "OK", "totalMs": 410, "diskMs": 400}],
    });
    status.usage = from_value(usage).unwrap();
    let expected = "\
The cluster is healthy: 2 of 3 members reachable.
The store holds 1.0 GiB, 50 % of its quota of 2.0 GiB: 400 MiB of live data, 624 MiB of history.
It grew by 12 MiB in the last 10 minutes, and will be full in 14 hours at this rate.

LARGEST PREFIXES  SIZE     HISTORY
/events/          800 MiB  600 MiB

MEMBER  ROLE         RELEASE  BEHIND   DISK    NETWORK  FREE SPACE  CERTIFICATE
a x     follower     0.1.0    0        1.2 ms  0.5 ms   -           -
b       leader       0.1.0    0        1.2 ms  -        -           -
c       unreachable  -        unknown  -       -        -           -
b was elected 60 seconds ago, in term 3: the leader did not respond.
Before that, there was no quorum for 98 seconds.
Before that, c led for 32 seconds.

BUSIEST  NAME             REQUESTS/S  TRAFFIC/S  LATENCY
client   10.0.0.9 as ann  120         2.0 KiB    1.5 ms
prefix   /events/         120         2.0 KiB    1.5 ms
method   Put              120         2.0 KiB    1.5 ms
Averages over the last 5 minutes.

SLOW REQUESTS  LATENCY  MOSTLY       RESULT  CLIENT    MEMBER  AGE
Put \"/a\"       410 ms   disk 400 ms  OK      10.0.0.9  b       30 seconds
";
    assert_eq!(render(&status), expected);
}

#[test]
fn text_from_a_member_stays_on_its_line_and_controls_nothing() {
    let hostile = format!("\x1b[2J\r\nforged\u{202e}{}", "x".repeat(10_000));
    let mut status = healthy();
    status.report.members[1].name.clone_from(&hostile);
    status.leadership = vec![period("", 5), period("B", 5)];
    let row = json!([{"name": hostile, "user": hostile}]);
    let usage = json!({
        "largestPrefixes": [{"prefix": hostile}],
        "activity": {"clients": row, "prefixes": row, "methods": row},
        "slowRequests": [{"key": hostile, "user": hostile, "result": hostile, "member": "B"}],
    });
    status.usage = from_value(usage).unwrap();
    let text = render(&status);
    assert!(text.contains(r"\x1b[2J\x0d forged\u{202e}x"), "{text}");
    assert!(!text.contains(['\x1b', '\r', '\u{202e}']) && !text.contains("\nforged"), "{text}");
    let mut rows = text.lines().filter(|line| !line.starts_with("Before that"));
    assert!(rows.all(|line| line.chars().count() < 350), "{text}");
}

#[test]
fn lost_leader_is_not_said_to_lead() {
    let mut status = healthy();
    status.report.leader.clear();
    status.leadership = vec![period("B", 2)];
    let text = render(&status);
    assert!(text.contains("The last known leader was b, in term 3."), "{text}");
}

#[test]
fn restart_of_a_follower_is_not_reported_as_an_election() {
    let mut status = healthy();
    status.leadership = vec![period("B", 2)];
    let text = render(&status);
    assert!(text.contains("b has led for at least 2 seconds, in term 3."), "{text}");
}

#[test]
fn peer_of_a_waiting_process_is_not_called_unreachable() {
    let mut status = ClusterStatus::default();
    status.report.members =
        vec![member("a", MemberRole::Follower), member("b", MemberRole::Silent)];
    let text = render(&status);
    assert!(text.contains("waiting") && !text.contains("reachable"), "{text}");
}

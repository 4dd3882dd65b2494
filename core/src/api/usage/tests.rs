//! Tests the sampling of requests, and the explanation of slow ones.

use alloc::string::{String, ToString as _};
use alloc::{format, vec};
use core::net::IpAddr;

use bytes::Bytes;

use super::*;
use crate::api::v2::fixture::head;
use crate::api::v2::keys::KeyTarget;
use crate::api::v3::{GrpcCode, RpcMethod, RpcRequest};
use crate::base::time::{Duration, Instant, WallTime};
use crate::config::Monitoring;
use crate::proto::kv::{CompactionRequest, PutRequest, RangeRequest};

fn ms(ms: u64) -> Instant {
    Instant::from_nanos(ms * 1_000_000)
}

fn between(start: u64, end: u64) -> Interval {
    Interval::new(ms(start), ms(end))
}

/// A put that begins at `started`, and has arrived at once.
fn put(client: u32, key: &[u8], started: Instant) -> RequestRecord {
    let client = Some(IpAddr::from(client.to_be_bytes()));
    let mut record = RequestRecord::v3(RpcMethod::Put, client, started);
    let key = Bytes::copy_from_slice(key);
    record.set_request(&RpcRequest::Put(PutRequest { key, ..PutRequest::default() }));
    record.received = Some(started);
    record.outcome = RequestOutcome::Success;
    record
}

/// A put that waits for the node from `start` to `end`.
fn waiting_put(start: u64, end: u64) -> RequestRecord {
    let mut record = put(1, b"/a", ms(start));
    record.begin_wait(ms(start));
    record.finish(ms(end));
    record
}

fn describe(record: &RequestRecord) -> SlowRequest {
    record.describe(&StallLog::default(), LoopState::default(), WallTime::default())
}

/// The time in queue, disk, peers and apply of a put that waits from 1000 to 2000 ms.
fn explain(stalls: &[(StallKind, Interval)], state: LoopState) -> [f64; 4] {
    let mut log = StallLog::default();
    for (kind, stall) in stalls {
        log.record(*kind, *stall);
    }
    let parts = waiting_put(1000, 2000).describe(&log, state, WallTime::default()).parts;
    [parts.queue_ms, parts.disk_ms, parts.peers_ms, parts.apply_ms]
}

fn idle_loop() -> LoopState {
    LoopState { iteration_started: ms(2000), has_peers: true, ..LoopState::default() }
}

#[test]
fn wait_is_divided_among_the_stalls_that_it_overlaps() {
    let stalls = [
        (StallKind::Sync, between(0, 900)),
        (StallKind::Queue, between(950, 1100)),
        (StallKind::Queue, between(1050, 1300)),
        (StallKind::Iteration, between(1500, 1700)),
        (StallKind::Sync, between(1100, 1700)),
    ];
    assert_eq!(explain(&stalls, idle_loop()), [100.0, 400.0, 300.0, 200.0]);
    let alone = LoopState { has_peers: false, ..idle_loop() };
    assert_eq!(explain(&stalls, alone), [400.0, 400.0, 0.0, 200.0]);
}

#[test]
fn busy_but_fast_disk_is_not_blamed_for_slow_peers() {
    let syncs = (100..200).map(|at| (StallKind::Sync, between(at * 10, at * 10 + 10)));
    assert_eq!(explain(&Vec::from_iter(syncs), idle_loop()), [0.0, 10.0, 990.0, 0.0]);
}

#[test]
fn timeout_is_explained_by_the_work_in_progress() {
    let hung_disk = LoopState { sync_started: Some(ms(500)), ..idle_loop() };
    assert_eq!(explain(&[], hung_disk), [0.0, 1000.0, 0.0, 0.0]);
    let hung_loop = LoopState { iteration_started: ms(1200), is_busy: true, ..idle_loop() };
    assert_eq!(explain(&[], hung_loop), [0.0, 0.0, 200.0, 800.0]);
    let starved_loop = LoopState { iteration_started: ms(900), ..idle_loop() };
    assert_eq!(explain(&[], starved_loop), [1000.0, 0.0, 0.0, 0.0]);
}

#[test]
fn request_is_slow_by_either_threshold_unless_it_waits_on_purpose() {
    let settings = Monitoring::default();
    let never = Instant::default();
    assert!(waiting_put(1000, 1301).is_slow(&settings, never));
    assert!(!waiting_put(1000, 1200).is_slow(&settings, ms(999)));
    assert!(waiting_put(1000, 1200).is_slow(&settings, ms(1199)));
    assert!(!waiting_put(1000, 1050).is_slow(&settings, ms(1049)));
    for (method, took, is_slow) in [
        (RpcMethod::Range, 150, true),
        (RpcMethod::Authenticate, 150, false),
        (RpcMethod::LeaseKeepAlive, 9000, true),
        (RpcMethod::Lock, 9000, false),
        (RpcMethod::Watch, 9000, false),
    ] {
        let mut record = RequestRecord::v3(method, None, ms(0));
        record.received = Some(ms(0));
        record.finish(ms(took));
        assert_eq!(record.is_slow(&settings, never), is_slow, "{method:?}");
    }
    for physical in [false, true] {
        let mut record = RequestRecord::v3(RpcMethod::Compact, None, ms(0));
        record.set_request(&RpcRequest::Compact(CompactionRequest { revision: 5, physical }));
        record.finish(ms(1010));
        assert_eq!(record.is_slow(&settings, never), !physical);
    }
}

#[test]
fn log_line_names_the_request_and_where_its_time_went() {
    let mut record = RequestRecord::v3(RpcMethod::Range, Some([10, 0, 0, 7].into()), ms(0));
    let range = RangeRequest { key: "/a/".into(), range_end: "/a0".into(), ..Default::default() };
    record.set_request(&RpcRequest::Range(range));
    record.received = Some(ms(20));
    record.sending_since = Some(ms(50));
    record.response_bytes = 4096;
    record.outcome = RequestOutcome::Failed(GrpcCode::DeadlineExceeded);
    record.finish(ms(1500));
    assert_eq!(
        describe(&record).to_string(),
        "Range \"/a/\" to \"/a0\" took 1.5 s (receive 20 ms, queue 0.0 ms, disk 0.0 ms, peers 0.0 \
         ms, apply 30 ms, send 1.4 s); client 10.0.0.7, request 10 bytes, response 4096 bytes, \
         DeadlineExceeded"
    );
}

#[test]
fn hostile_keys_and_names_become_short_printable_text() {
    let key = [b"/\x1b[2J\n\xff\"/".as_slice(), &vec![b'x'; 1 << 20]].concat();
    let mut record = put(1, &key, ms(0));
    // The name is "a\nb", and the password is "secret".
    let headers = vec![("authorization".into(), "Basic YQpiOnNlY3JldA==".into())];
    record.set_v2_user(&RequestHead { headers, ..head(Method::Get, "/") }, Some("ignored"));
    record.finish(ms(1));
    let slow = describe(&record);
    assert_eq!(slow.key, format!(r#"/\x1b[2J\x0a\xff\"/{}…"#, "x".repeat(111)));
    assert_eq!(slow.user, r"a\x0ab");
    let mut sampler = ActivitySampler::new(ms(0));
    sampler.add(&record);
    let activity = sampler.summarize(ms(2));
    assert_eq!(activity.prefixes[0].name, r#"/\x1b[2J\x0a\xff\"/"#);
    assert_eq!(activity.clients[0].user, r"a\x0ab");
}

#[test]
fn hidden_v2_names_are_cut_off() {
    let mut record = RequestRecord::v2(Method::Put, None, ms(0));
    record.set_v2_key(&KeyTarget::new(b"/app/_registry/token/a", false));
    assert_eq!(describe(&record).summary(), "v2 PUT \"/v2/keys/app/_…\"");
}

/// Offers a record as a driver does. Returns whether that would have taken the lock.
fn offer(sampler: &mut ActivitySampler, rule: &mut SamplingRule, record: &RequestRecord) -> bool {
    let is_wanted = rule.wants(record);
    if is_wanted {
        *rule = sampler.add(record);
    }
    is_wanted
}

#[test]
#[ignore = "slow"]
fn sample_is_bounded_and_finds_the_busy_among_countless_clients() {
    let mut sampler = ActivitySampler::new(ms(0));
    let mut rule = SamplingRule::default();
    let mut locks = 0;
    // 1,000 requests a second for ten minutes. A quarter come from one client, and each of the
    // others has its own address and prefix. One client has a huge request every ten seconds.
    for number in 0..600_000 {
        let now = ms(number.into());
        let mut record = match number {
            _ if number % 10_000 == 1 => {
                let mut record = put(2, b"/huge/key", now);
                record.response_bytes = 20 << 20;
                record
            }
            _ if number % 4 == 0 => put(1, b"/hot/key", now),
            _ => put(number + 10, format!("/{number}/key").as_bytes(), now),
        };
        record.finish(now + Duration::from_millis(2));
        locks += u32::from(offer(&mut sampler, &mut rule, &record));
    }
    assert!(sampler.sample_count() <= 5 * 512 && locks < 30_000, "{locks}");
    let Activity { clients, prefixes, methods, .. } = sampler.summarize(ms(600_000));
    let names = |rows: &[ActivityRow]| -> [String; 2] { [0, 1].map(|at| rows[at].name.clone()) };
    assert_eq!(names(&clients), ["0.0.0.2", "0.0.0.1"]);
    assert_eq!(names(&prefixes), ["/huge/", "/hot/"]);
    for (row, rate) in [(&clients[0], 0.1), (&clients[1], 250.0), (&methods[0], 1000.0)] {
        let error = row.requests_per_second / rate;
        assert!((0.85..1.15).contains(&error), "{row:?}");
        assert!(row.mean_ms.is_some_and(|mean| (1.99..2.01).contains(&mean)), "{row:?}");
    }

    let mut late = put(3, b"bare", ms(1_000_000));
    late.finish(ms(1_000_001));
    assert!(offer(&mut sampler, &mut rule, &late), "a quiet member samples every request again");
    let Activity { clients, prefixes, .. } = sampler.summarize(ms(1_000_002));
    assert_eq!((clients.len(), prefixes[0].name.as_str()), (1, "bare"));
    assert_eq!(sampler.summarize(ms(2_000_000)).clients, []);
}

#[test]
fn sample_is_bounded_if_the_clock_stands_still() {
    let mut sampler = ActivitySampler::new(ms(0));
    for _ in 0..5000 {
        sampler.add(&put(1, b"/a/b", ms(0)));
    }
    assert!(sampler.sample_count() <= 512);
}

#[test]
fn merged_prefixes_do_not_overlap() {
    let member = |names: &[&str]| {
        let row = |name: &&str| ActivityRow {
            name: (*name).into(),
            requests_per_second: 1.0,
            ..ActivityRow::default()
        };
        Activity { prefixes: names.iter().map(row).collect(), ..Activity::default() }
    };
    let merged = Activity::merge(&[&member(&["/a/", "k"]), &member(&["/a/b/", "/a/c/", "k2"])], 8);
    let rows = merged.unwrap().prefixes.into_iter();
    let rows = Vec::from_iter(rows.map(|row| format!("{} {}", row.name, row.requests_per_second)));
    assert_eq!(rows, ["/a/ 3", "k 1", "k2 1"]);
}

//! Tests comparisons against scripted peers.

use alloc::format;

use super::*;
use crate::base::disk::DiskOps;
use crate::base::id::ClusterId;
use crate::base::time::WallTime;
use crate::base::url::Url;
use crate::interface::{Output, TaskResult};
use crate::proto::kv::{CompactionRequest, DeleteRangeRequest, PutRequest};
use crate::state::cluster::version::Version;
use crate::state::v3::keyspace::Keyspace;

const DIVERGED: ComparisonOutcome = ComparisonOutcome::Diverged { revision: 2, from_etcd: true };

/// How a peer responds.
#[derive(Clone, Copy)]
enum Peer {
    Equal,
    Differs,
    Down,
    /// Never responds, so that the request times out.
    Silent,
    /// Hashes for three seconds, and is compacted further by then.
    Slow,
    /// Has not applied the revision at the first request.
    Lags,
    CompactedFurther,
    /// Has applied a compaction, which this member applies before it gets the response.
    CompactsFirst,
}

/// Member 0, and peers with the IDs 1, 2 and so on. Member 1 leads.
struct Harness {
    comparison: HashComparison,
    cluster: Cluster,
    keys: Keyspace,
    quorate: Vec<u64>,
    now: Instant,
    calls: u64,
    /// The peers that the last comparison has asked.
    asked: Vec<usize>,
}

impl Harness {
    fn new(peers: u64, quorate: &[u64]) -> Self {
        let member = |id| Member {
            id: MemberId(id),
            name: format!("m{id}"),
            peer_urls: Url::parse_list(&format!("http://h{id}:1")).unwrap(),
            client_urls: Vec::new(),
            learner: false,
        };
        let mut keys = Keyspace::new();
        keys.put(&PutRequest { key: "a".into(), ..PutRequest::default() }).unwrap();
        Self {
            comparison: HashComparison::new(Some(Duration::from_secs(3600))),
            cluster: (0..=peers).map(member).collect(),
            keys,
            quorate: quorate.into(),
            now: Instant::default(),
            calls: 0,
            asked: Vec::new(),
        }
    }

    /// Runs the next comparison to its end.
    fn compare(&mut self, peers: &[Peer]) -> ComparisonOutcome {
        self.asked.clear();
        loop {
            self.now = self.now.max(self.comparison.deadline().unwrap_or_default());
            let inputs = Inputs {
                now: Now { mono: self.now, wall: WallTime::from_unix_nanos(1) },
                owner: LogOwner { member: MemberId(0), cluster: ClusterId(1) },
                cluster: &self.cluster,
                keys: self.keys.as_image(),
                applied: 7,
                leader: Some(MemberId(1)),
                urls: &UrlChoice::default(),
                implementation: &|id| match self.quorate.contains(&id.0) {
                    true => Implementation::Quorate,
                    false => Implementation::Etcd(Version::new(3, 5, 30)),
                },
            };
            let (mut ops, mut out) = (DiskOps::default(), Vec::new());
            let mut fx = Effects::new(&mut ops, &mut self.calls, &mut out);
            if let Some(outcome) = self.comparison.advance(&inputs, &mut fx) {
                return outcome;
            }
            for output in out {
                match output {
                    Output::Compute { call, task } => {
                        let TaskResult::HashedKeys(Ok(hash)) = task.run() else {
                            panic!("no hash")
                        };
                        self.comparison.handle_local_hash(call, hash.hash);
                    }
                    Output::Http { call, request } => {
                        let id: usize = request.url["http://h".len()..][..1].parse().unwrap();
                        if matches!(peers[id - 1], Peer::CompactsFirst) {
                            let compaction = CompactionRequest { revision: 2, physical: false };
                            self.keys.compact(&compaction).unwrap();
                        }
                        match peers[id - 1] {
                            Peer::Silent => self.now = self.now + request.timeout,
                            Peer::Slow => self.now = self.now + Duration::from_secs(3),
                            _ => {}
                        }
                        let response = self.respond(peers[id - 1], self.asked.contains(&id));
                        self.asked.push(id);
                        self.comparison.handle_response(self.now, call, &response);
                    }
                    other => panic!("unexpected {other:?}"),
                }
            }
        }
    }

    fn respond(&self, peer: Peer, is_retry: bool) -> Result<CallResponse, CallError> {
        let local = self.keys.as_image().hash_kv(0).unwrap();
        let hash = |hash: u32, compacted: i64| {
            let header = format!(r#""header":{{"revision":{}}}"#, local.revision);
            (200, format!(r#"{{{header},"hash":{hash},"compact_revision":{compacted}}}"#))
        };
        let (status, body) = match peer {
            Peer::Down => return Err("connection refused".into()),
            Peer::Silent => return Err("timed out".into()),
            Peer::Lags if !is_retry => (400, "mvcc: required revision is a future revision".into()),
            Peer::Equal | Peer::Lags => hash(local.hash, local.compacted),
            Peer::Differs => hash(!local.hash, local.compacted),
            Peer::CompactedFurther | Peer::CompactsFirst | Peer::Slow => {
                hash(!local.hash, local.revision)
            }
        };
        Ok(CallResponse { status, headers: Vec::new(), body: body.into() })
    }
}

#[test]
fn one_matching_etcd_follower_confirms_the_revision() {
    let mut harness = Harness::new(4, &[4]);
    assert_eq!(harness.comparison.confirmed_revision(), None);
    let mut asked = BTreeSet::new();
    for _ in 0..4 {
        assert_eq!(harness.compare(&[Peer::Equal; 4]), ComparisonOutcome::Matched);
        assert_eq!(harness.asked.len(), 1);
        asked.extend(harness.asked.clone());
        assert_eq!(harness.comparison.deadline(), Some(harness.now + MIN_PAUSE));
    }
    assert_eq!(asked, [2, 3].into(), "neither the leader nor a Quorate member");
    assert_eq!(harness.comparison.confirmed_revision(), Some(2));
    assert!(harness.comparison.restart());
    assert_eq!(harness.comparison.confirmed_revision(), None, "after a snapshot");
}

#[test]
fn member_diverges_at_the_second_difference_and_recovers_with_a_match() {
    let mut harness = Harness::new(2, &[2]);
    assert_eq!(harness.compare(&[Peer::Equal; 2]), ComparisonOutcome::Matched);
    assert_eq!(harness.compare(&[Peer::Differs, Peer::Equal]), ComparisonOutcome::Undecided);
    assert_eq!(harness.comparison.confirmed_revision(), None, "at the first difference");
    assert_eq!(harness.compare(&[Peer::Differs, Peer::Equal]), DIVERGED);
    assert_eq!(harness.compare(&[Peer::Equal; 2]), ComparisonOutcome::Matched);
    assert_eq!(harness.comparison.confirmed_revision(), Some(2));
}

#[test]
fn member_stays_in_service_if_etcd_members_differ_among_themselves() {
    let mut harness = Harness::new(2, &[]);
    for _ in 0..3 {
        assert_eq!(harness.compare(&[Peer::Equal, Peer::Differs]), ComparisonOutcome::Matched);
        assert!(harness.comparison.differing().keys().eq([&MemberId(2)]));
        assert_eq!(harness.comparison.confirmed_revision(), None);
    }
}

#[test]
fn lag_compaction_and_silence_are_no_difference() {
    let mut harness = Harness::new(2, &[]);
    for _ in 0..3 {
        assert_eq!(
            harness.compare(&[Peer::CompactedFurther, Peer::Down]),
            ComparisonOutcome::Undecided
        );
    }
    assert!(harness.comparison.differing().is_empty());
    assert_eq!(harness.compare(&[Peer::Down, Peer::Lags]), ComparisonOutcome::Matched);
    assert_eq!(harness.asked, [2, 2]);
}

#[test]
fn leader_is_not_asked_for_a_hash_that_a_compaction_has_outdated() {
    let mut harness = Harness::new(2, &[]);
    assert_eq!(
        harness.compare(&[Peer::CompactedFurther, Peer::CompactsFirst]),
        ComparisonOutcome::Undecided
    );
    assert_eq!(harness.asked, [2]);
    assert_eq!(harness.compare(&[Peer::Equal; 2]), ComparisonOutcome::Matched);
}

/// etcd's hash then covers records that it has not removed yet.
#[test]
fn difference_without_keys_after_a_compaction_is_no_difference() {
    let mut harness = Harness::new(1, &[]);
    harness.keys.compact(&CompactionRequest { revision: 2, physical: false }).unwrap();
    harness.keys.delete_range(&DeleteRangeRequest { key: "a".into(), ..Default::default() });
    for _ in 0..3 {
        assert_eq!(harness.compare(&[Peer::Differs]), ComparisonOutcome::Undecided);
    }
    assert!(harness.comparison.differing().is_empty());
}

#[test]
fn without_etcd_voters_only_a_majority_takes_a_member_out_of_service() {
    let mut harness = Harness::new(3, &[1, 2]);
    harness.cluster.members.get_mut(&MemberId(3)).unwrap().learner = true;
    for _ in 0..3 {
        assert_eq!(
            harness.compare(&[Peer::Down, Peer::Differs, Peer::Differs]),
            ComparisonOutcome::Undecided
        );
    }
    let outvoted = [Peer::Differs, Peer::Differs, Peer::Down];
    assert_eq!(harness.compare(&outvoted), ComparisonOutcome::Undecided);
    assert_eq!(
        harness.compare(&outvoted),
        ComparisonOutcome::Diverged { revision: 2, from_etcd: false }
    );
}

#[test]
fn slow_hash_is_repeated_less_often() {
    let comparison = HashComparison::new(Some(Duration::from_secs(3600)));
    for (duration, pause) in [(0, 60), (2, 600), (30, 3600)] {
        let [duration, pause] = [duration, pause].map(Duration::from_secs);
        assert_eq!(comparison.pause(ComparisonOutcome::Matched, duration, false), Some(pause));
    }
    assert_eq!(
        HashComparison::new(None).pause(ComparisonOutcome::Matched, Duration::ZERO, false),
        None
    );
    let timed_out = HashComparison { failures: 1, ..comparison };
    let [duration, pause] = [130, 520].map(Duration::from_secs);
    assert_eq!(timed_out.pause(ComparisonOutcome::Undecided, duration, true), Some(pause));
}

#[test]
fn only_hashing_lengthens_the_pause() {
    let pause_after = |peer| {
        let mut harness = Harness::new(1, &[]);
        harness.compare(&[peer]);
        harness.comparison.deadline().unwrap().since(harness.now)
    };
    assert_eq!(pause_after(Peer::Silent), pause_after(Peer::Down));
    assert_eq!(pause_after(Peer::Lags), pause_after(Peer::Equal));
    assert_eq!(pause_after(Peer::Slow), Duration::from_secs(12));
}

#[test]
fn lost_request_counts_as_the_time_to_read_the_keys() {
    let mut harness = Harness::new(1, &[]);
    let value = alloc::vec![0; 16 << 20].into();
    harness.keys.put(&PutRequest { key: "b".into(), value, ..PutRequest::default() }).unwrap();
    assert_eq!(harness.compare(&[Peer::Silent]), ComparisonOutcome::Undecided);
    assert_eq!(harness.comparison.deadline(), Some(harness.now + Duration::from_secs(4)));
}

#[test]
fn learner_compares_soon_after_a_long_outage() {
    for (learner, pause) in [(true, MAX_LEARNER_RETRY_DELAY), (false, MIN_PAUSE)] {
        let mut harness = Harness::new(1, &[]);
        harness.cluster.members.get_mut(&MemberId(0)).unwrap().learner = learner;
        for _ in 0..10 {
            assert_eq!(harness.compare(&[Peer::Down]), ComparisonOutcome::Undecided);
        }
        assert_eq!(harness.comparison.deadline(), Some(harness.now + pause));
    }
}

#[test]
fn majority_of_quorate_members_overrules_an_equal_peer() {
    let mut harness = Harness::new(4, &[1, 2, 3, 4]);
    let peers = [Peer::Equal, Peer::Differs, Peer::Differs, Peer::Differs];
    assert_eq!(harness.compare(&peers), ComparisonOutcome::Undecided);
    assert_eq!(
        harness.compare(&peers),
        ComparisonOutcome::Diverged { revision: 2, from_etcd: false }
    );
}

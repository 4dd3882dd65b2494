use super::{Crash, Fault, LivenessPlan, Moment, Plan, TimedFault};
use crate::options::Options;
use crate::rng::{RngStream, SimRng};

fn draw(seed: u64) -> (Options, Plan) {
    let options = Options::draw(seed);
    let plan = Plan::draw(&options, &mut SimRng::new(seed, RngStream::Faults));
    (options, plan)
}

#[test]
fn faults_are_sorted_and_within_the_safety_phase() {
    for seed in 0..200 {
        let (options, plan) = draw(seed);
        let times: Vec<u64> = plan.faults.iter().map(|planned| planned.at_us).collect();
        assert!(times.is_sorted(), "seed {seed}");
        assert!(times.iter().all(|at| *at < options.safety_ms * 1000), "seed {seed}");
        let hosts = plan.faults.iter().filter_map(|planned| planned.fault.host());
        assert!(hosts.max().unwrap_or(0) < options.hosts(), "seed {seed}");
    }
}

#[test]
fn fault_recurs_at_its_mean_interval_unless_zero() {
    let mut options = Options { members: 3, safety_ms: 1_000_000, ..Options::default() };
    let count = |options: &Options| {
        Plan::draw(options, &mut SimRng::new(1, RngStream::Faults)).faults.len()
    };
    assert_eq!(count(&options), 0);
    options.jump_mean_ms = 1000;
    assert!((900..1100).contains(&count(&options)), "{}", count(&options));
}

#[test]
fn plan_round_trips_as_flat_json() {
    let planned = TimedFault {
        at_us: 5,
        fault: Fault::Crash { host: 2, by: Crash::Power, moment: Moment::NextSync, down_us: 7 },
    };
    let text = serde_json::to_string(&planned).expect("a fault is serializable");
    let expect =
        r#"{"at_us":5,"kind":"crash","host":2,"by":"power","moment":"next_sync","down_us":7}"#;
    assert_eq!(text, expect);
    for seed in 0..50 {
        let (_, plan) = draw(seed);
        let text = serde_json::to_string(&plan).expect("a plan is serializable");
        assert_eq!(serde_json::from_str::<Plan>(&text).expect("just written"), plan);
    }
}

#[test]
fn cuts_ignore_nonexistent_hosts() {
    let side = Fault::Partition { side: vec![0, 4], length_us: 1 };
    assert_eq!(side.directions(3), [(0, 1), (0, 2), (1, 0), (2, 0)]);
    let directions = Fault::OneWay { directions: vec![(1, 0), (3, 0)], length_us: 1 };
    assert_eq!(directions.directions(3), [(1, 0)]);
    assert_eq!(Fault::Isolate { host: 5, length_us: 1 }.directions(3), []);
}

#[test]
fn healthy_hosts_form_a_quorum_for_any_cluster_size() {
    let plan = LivenessPlan { order: vec![4, 0, 3, 1, 2], healthy: 3, down: Vec::new() };
    let hosts = |count| (0..count).collect::<Vec<usize>>();
    let none_lost = |_| false;
    assert_eq!(plan.quorum_of(&hosts(5), none_lost), [0, 3, 4]);
    assert_eq!(plan.quorum_of(&hosts(3), none_lost), [0, 1, 2]);
    assert_eq!(plan.quorum_of(&hosts(1), none_lost), [0]);
    assert_eq!(plan.quorum_of(&hosts(7), none_lost).len(), 4);
    assert_eq!(LivenessPlan::default().quorum_of(&hosts(3), none_lost), [0, 1]);
    assert_eq!(plan.quorum_of(&hosts(5), |host| host == 0), [1, 3, 4]);
}

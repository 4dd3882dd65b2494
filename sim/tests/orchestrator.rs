//! An orchestrator runs pods with `-auto-join`. It restarts them at new addresses, delays DNS, loses
//! and damages volumes, scales, and runs two pods of one name. It repairs nothing.
//!
//! `SIM_SEED=…` repeats one run with its log, and `SIM_RUNS=…` sets the size of the large swarm.

mod pods;
mod transport;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::catch_unwind;

use quorate_core::base::id::MemberId;
use quorate_core::interface::{MembersRequest, Request};
use sim::environment::disk::{Corruption, Disk, FileKind, Rot};
use sim::rng::parse_seed;

use pods::{Founders, World, name_of, peer_url};

const RUNS: u64 = 50;
const ROUNDS: usize = 5;

/// The time in which the cluster must return to full strength, in milliseconds.
const RECOVERY_TIMEOUT: u64 = 120_000;

struct Orchestrator {
    world: World,
    /// The current pod of each name.
    pods: Vec<usize>,
    /// The volumes of the names that were scaled away.
    retained: BTreeMap<usize, Disk>,
}

impl Orchestrator {
    /// Returns the kinds of events that the run has had.
    fn run(seed: u64) -> BTreeSet<&'static str> {
        let mut run = Self { world: World::new(seed), pods: Vec::new(), retained: BTreeMap::new() };
        run.create_pods();
        let mut victims = run.minority();
        if run.world.founders == Founders::FirstThree {
            // At first, only the founders vote.
            victims.truncate(1);
        }
        run.disturb(&victims);
        for _ in 0..ROUNDS {
            run.await_full_strength();
            match run.world.rng.below(7) {
                0 | 1 => run.lose_volumes(),
                2 | 3 => run.scale(),
                4 => run.duplicate_pod(),
                5 => run.start_stranger(),
                _ => run.damage_volumes(),
            }
        }
        run.check_writes();
        if run.pods.len() > 1 && run.world.rng.coin() {
            run.lose_majority();
            run.check_writes();
        }
        run.world.seen
    }

    fn create_pods(&mut self) {
        for name in self.pods.len()..self.world.replicas {
            let disk = self.retained.remove(&name).unwrap_or_default();
            self.pods.push(self.world.create_pod(name, disk));
        }
    }

    /// Moves a name to a new pod, which has a new address.
    fn recreate(&mut self, name: usize, change_volume: impl FnOnce(&mut Disk)) {
        let mut disk = self.world.delete_pod(self.pods[name]);
        change_volume(&mut disk);
        self.pods[name] = self.world.create_pod(name, disk);
    }

    fn wipe(&mut self, name: usize) {
        self.world.log(self.pods[name], "volume lost");
        self.recreate(name, |disk| *disk = Disk::default());
    }

    fn minority(&mut self) -> Vec<usize> {
        let mut names: Vec<usize> = (0..self.pods.len()).collect();
        self.world.rng.shuffle(&mut names);
        names.truncate((names.len() - 1) / 2);
        names
    }

    /// Restarts and isolates any pods for a while. The `victims` may lose their volumes again.
    fn disturb(&mut self, victims: &[usize]) {
        for _ in 0..self.world.rng.below(8) {
            if self.world.rng.coin() {
                self.world.run_to_boot_event();
            } else {
                let pause = self.world.rng.below(1500);
                self.world.run_for(pause);
            }
            let name = self.world.rng.index(self.pods.len());
            match self.world.rng.below(4) {
                0 => self.world.isolate(self.pods[name]),
                1 if !victims.is_empty() => self.wipe(victims[name % victims.len()]),
                _ => self.recreate(name, |_| {}),
            }
        }
    }

    fn lose_volumes(&mut self) {
        let (before, victims) = (self.ids(), self.minority());
        for name in &victims {
            self.wipe(*name);
        }
        self.disturb(&victims);
        self.await_full_strength();
        for (name, id) in self.ids().into_iter().enumerate() {
            assert_eq!(id != before[name], victims.contains(&name), "only victims are replaced");
        }
    }

    fn damage_volumes(&mut self) {
        let rot = Rot { file: FileKind::Identity, age: 0, place_ppm: 0, damage: Corruption::Flip };
        for name in self.minority() {
            self.recreate(name, |disk| _ = disk.files().corrupt(&rot));
        }
        self.disturb(&[]);
    }

    /// Scales as the chart does, except that a pod without a volume may have to add itself.
    fn scale(&mut self) {
        let replicas = [1, 2, 3, 3, 5, 5][self.world.rng.index(6)];
        for name in (replicas..self.pods.len()).rev() {
            self.set_listed(name, false);
        }
        for name in self.pods.len()..replicas {
            if self.retained.contains_key(&name) || self.world.rng.coin() {
                self.set_listed(name, true);
            }
        }
        let pause = self.world.rng.below(5000);
        self.world.run_for(pause);
        while self.pods.len() > replicas
            && let Some(pod) = self.pods.pop()
        {
            let disk = self.world.delete_pod(pod);
            self.retained.extend(self.world.rng.coin().then_some((self.pods.len(), disk)));
        }
        self.world.replicas = replicas;
        self.create_pods();
        self.disturb(&[]);
    }

    fn set_listed(&mut self, name: usize, is_listed: bool) {
        self.wait_until("the membership changes", |run| {
            let Some(view) = run.world.view(run.pods[0]) else { return false };
            let listed = view.cluster.iter().find(|it| name_of(it.peer_urls[0].as_str()) == name);
            let change = match (listed, is_listed) {
                (Some(member), false) => MembersRequest::Remove { id: member.id },
                (None, true) => MembersRequest::Add { peer_urls: vec![peer_url(name)] },
                _ => return true,
            };
            run.world.call(run.pods[0], Request::Members(change));
            false
        });
    }

    /// Starts a pod with a new volume, while the old pod of its name keeps running.
    fn duplicate_pod(&mut self) {
        let Some(name) = self.minority().pop() else { return };
        self.world.settle();
        let (old, id) = (self.pods[name], self.ids()[name]);
        self.world.log(old, "duplicated");
        self.pods[name] = self.world.create_pod(name, Disk::default());
        self.world.run_for(6000);
        let is_kept = self.world.view(old).is_some_and(|it| it.cluster.members.contains_key(&id));
        assert!(is_kept && !self.world.is_member(self.pods[name]), "a running member was replaced");
        self.world.pods[old].is_terminating = true;
        self.world.isolate(old);
        self.disturb(&[name]);
        self.world.delete_pod(old);
    }

    /// Runs a pod with another token in place of a member, which then returns.
    fn start_stranger(&mut self) {
        let Some(name) = self.minority().pop() else { return };
        let (before, disk) = (self.ids(), self.world.delete_pod(self.pods[name]));
        self.pods[name] = self.world.create_pod(name, Disk::default());
        self.world.pods[self.pods[name]].token = "another";
        self.world.log(self.pods[name], "another token");
        self.world.run_for(8000);
        assert!(!self.world.is_member(self.pods[name]), "a pod with another token runs");
        self.recreate(name, |volume| *volume = disk);
        self.await_full_strength();
        assert_eq!(self.ids(), before);
    }

    fn lose_majority(&mut self) {
        let listed = if self.world.founders == Founders::FirstThree { 3 } else { 5 };
        let survivor = self.world.rng.index(self.pods.len().min(listed));
        self.world.log(self.pods[survivor], "only survivor");
        let victims: Vec<usize> = (0..self.pods.len()).filter(|name| *name != survivor).collect();
        for name in &victims {
            self.wipe(*name);
        }
        self.disturb(&victims);
        self.wait_until("the empty pods name the remedy", |run| {
            let mut pods = victims.iter().map(|name| run.pods[*name]);
            assert!(!pods.clone().any(|pod| run.world.is_member(pod)), "an empty pod runs");
            pods.all(|pod| run.world.pods[pod].waits_for.contains("-force-new-cluster"))
        });
        self.recreate(survivor, |_| {});
        self.world.pods[self.pods[survivor]].is_forced = true;
    }

    fn ids(&self) -> Vec<MemberId> {
        self.pods.iter().filter_map(|pod| self.world.view(*pod)?.member).collect()
    }

    /// Waits until all pods serve, and know each other as the only voters.
    fn await_full_strength(&mut self) {
        self.wait_until("the cluster is at full strength", |run| {
            let ids = BTreeSet::from_iter(run.ids());
            run.pods.iter().all(|pod| {
                run.world.view(*pod).is_some_and(|view| {
                    let has_only_voters = view.cluster.iter().all(|member| !member.learner);
                    view.ready && has_only_voters && view.cluster.members.keys().eq(&ids)
                })
            })
        });
    }

    fn check_writes(&mut self) {
        self.await_full_strength();
        self.world.is_writing = true;
        let before = self.world.acknowledged.len();
        self.wait_until("a write succeeds", |run| run.world.acknowledged.len() > before);
        self.world.is_writing = false;
        self.world.settle();
        self.wait_until("all pods have all acknowledged writes", |Self { world, pods, .. }| {
            pods.iter().all(|pod| {
                world.view(*pod).is_some_and(|view| {
                    world.acknowledged.iter().all(|key| view.store.read(key, false).is_ok())
                })
            })
        });
    }

    fn wait_until(&mut self, condition: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        let deadline = self.world.time + RECOVERY_TIMEOUT;
        while !holds(self) {
            assert!(self.world.time < deadline, "waited in vain until {condition}");
            self.world.run_for(100);
        }
    }
}

/// Returns the number of runs that have had each kind of event.
fn run_swarm(seeds: Range<u64>) -> BTreeMap<&'static str, u64> {
    let (mut counts, mut failed) = (BTreeMap::new(), Vec::new());
    for seed in seeds {
        match catch_unwind(|| Orchestrator::run(seed)).inspect_err(|_| eprintln!("seed {seed}")) {
            Ok(seen) => seen.into_iter().for_each(|kind| *counts.entry(kind).or_default() += 1),
            Err(_) => failed.push(seed),
        }
    }
    assert!(failed.is_empty(), "repeat these runs with SIM_SEED: {failed:?}");
    counts
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| parse_seed(&text).expect("SIM_… variables are numbers"))
}

#[test]
fn small_swarm_keeps_one_cluster_and_its_writes() {
    run_swarm(variable("SIM_SEED").map_or(0..3, |seed| seed..seed + 1));
}

#[test]
#[ignore = "slow"]
fn swarm_keeps_one_cluster_and_its_writes() {
    let runs = variable("SIM_RUNS").unwrap_or(RUNS);
    let counts = run_swarm(0..runs);
    println!("{counts:?}");
    let faults = ["volume lost", "damaged", "duplicated", "another token", "only survivor"];
    for kind in faults.into_iter().chain(["stays out", "sets files aside", "joined"]) {
        assert!(counts.get(kind).is_some_and(|count| *count >= runs / 20), "too rare: {kind}");
    }
}

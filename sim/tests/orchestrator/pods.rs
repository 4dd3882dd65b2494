//! The pods and their processes, a writer, and the invariants that hold at every moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_core::api::peer::join::JoinPolicy;
use quorate_core::base::disk::Op;
use quorate_core::base::id::{ClientId, MemberId};
use quorate_core::base::note::Note;
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::base::url::Url;
use quorate_core::config::Settings;
use quorate_core::interface::{Request, Response, View};
use quorate_core::internal::{Exit, Input, Output};
use quorate_core::state::cluster::identity::Nonce;
use quorate_core::state::v2::store::{Command, Verb};
use quorate_core::storage::disk_state::{ROOT, SNAP, WAL};
use quorate_core::{Config, Node};
use sim::environment::disk::Disk;
use sim::rng::{RngStream, SimRng};

const MAX_REPLICAS: usize = 5;
const NANOS_PER_MS: u64 = 1_000_000;

/// The longest delay of DNS, and the longest isolation, in milliseconds.
const MAX_OUTAGE: u64 = 5000;

type Event = Box<dyn FnOnce(&mut World)>;
type ResponseHandler = Box<dyn FnOnce(&mut World, Response)>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Founders {
    FirstThree,
    /// The list has all replicas at the time of a start, as in the chart.
    AllReplicas,
    SrvRecords,
}

/// A pod. Its index is its address.
#[derive(Default)]
pub(super) struct Pod {
    pub(super) name: usize,
    pub(super) token: &'static str,
    pub(super) is_forced: bool,
    /// Whether no further process starts in this pod.
    pub(super) is_terminating: bool,
    pub(super) isolated_until: u64,
    pub(super) waits_for: String,
    pub(super) process: Option<u64>,
    disk: Disk,
}

pub(super) struct Process {
    pub(super) pod: usize,
    pub(super) policy: JoinPolicy,
    pub(super) view: Option<Arc<View>>,
    pub(super) is_listening: bool,
    /// The name at which each peer is listed.
    pub(super) peers: BTreeMap<MemberId, usize>,
    /// The processes that have dialed this one. A stream outlives the DNS record of either end.
    pub(super) streams: BTreeMap<MemberId, u64>,
    node: Node,
    config: Config,
    wake_at: u64,
    disk_free_at: u64,
    handlers: BTreeMap<ClientId, ResponseHandler>,
}

pub(super) struct World {
    /// In milliseconds.
    pub(super) time: u64,
    pub(super) rng: SimRng,
    pub(super) replicas: usize,
    pub(super) founders: Founders,
    pub(super) pods: Vec<Pod>,
    pub(super) processes: BTreeMap<u64, Process>,
    /// The pod of each name, as the resolver of each name knows it.
    pub(super) dns: [[Option<usize>; MAX_REPLICAS]; MAX_REPLICAS],
    /// Whether a pod's own name always leads to itself, as in Kubernetes.
    pub(super) has_hosts_file: bool,
    pub(super) names: BTreeMap<MemberId, usize>,
    pub(super) is_writing: bool,
    pub(super) acknowledged: Vec<String>,
    pub(super) seen: BTreeSet<&'static str>,
    max_dns_delay: u64,
    events: BTreeMap<(u64, u64), Event>,
    last_id: u64,
    boot_events: u64,
    is_calling: bool,
    is_verbose: bool,
    nonce: Option<Nonce>,
    leaders: BTreeMap<u64, u64>,
}

pub(super) fn peer_url(name: usize) -> Url {
    Url::parse(&format!("http://q{name}:2380")).expect("a valid URL")
}

/// The number of the name in a URL or a host name.
pub(super) fn name_of(text: &str) -> usize {
    usize::from(text.bytes().find(u8::is_ascii_digit).expect("the name of a pod") - b'0')
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = SimRng::new(seed, RngStream::Operator);
        let mut world = Self {
            time: 0,
            replicas: [3, 5][rng.index(2)],
            founders: [Founders::FirstThree, Founders::AllReplicas, Founders::SrvRecords]
                [rng.index(3)],
            has_hosts_file: rng.coin(),
            max_dns_delay: [1, 500, MAX_OUTAGE][rng.index(3)],
            rng,
            pods: Vec::new(),
            processes: BTreeMap::new(),
            dns: Default::default(),
            names: BTreeMap::new(),
            is_writing: true,
            acknowledged: Vec::new(),
            seen: BTreeSet::new(),
            events: BTreeMap::new(),
            last_id: 0,
            boot_events: 0,
            is_calling: false,
            is_verbose: std::env::var_os("SIM_SEED").is_some(),
            nonce: None,
            leaders: BTreeMap::new(),
        };
        world.after(1, Self::write);
        world
    }

    const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn after(&mut self, delay: u64, event: impl FnOnce(&mut Self) + 'static) {
        let id = self.next_id();
        self.events.insert((self.time + delay, id), Box::new(event));
    }

    pub(super) fn run_for(&mut self, duration: u64) {
        let end = self.time + duration;
        while let Some(next) = self.events.first_entry().filter(|next| next.key().0 <= end) {
            self.time = next.key().0;
            next.remove()(self);
        }
        self.time = end;
    }

    /// Runs until just after a step of a first start, which a random time would rarely hit.
    pub(super) fn run_to_boot_event(&mut self) {
        let (before, end) = (self.boot_events, self.time + MAX_OUTAGE);
        while self.boot_events == before && self.time < end {
            self.run_for(1);
        }
        let delay = self.rng.below(60);
        self.run_for(delay);
    }

    /// Runs until DNS is current, no pod is isolated, and no request is pending.
    pub(super) fn settle(&mut self) {
        self.run_for(2 * MAX_OUTAGE);
    }

    pub(super) fn log(&mut self, pod: usize, kind: &'static str) {
        self.seen.insert(kind);
        self.trace(pod, &kind);
    }

    fn trace(&self, pod: usize, event: &dyn std::fmt::Debug) {
        if self.is_verbose {
            println!("{:>7} q{} pod {pod}: {event:?}", self.time, self.pods[pod].name);
        }
    }

    pub(super) fn view(&self, pod: usize) -> Option<Arc<View>> {
        self.processes.get(&self.pods[pod].process?)?.view.clone()
    }

    pub(super) fn is_member(&self, pod: usize) -> bool {
        self.view(pod).is_some_and(|view| view.formed)
    }

    pub(super) fn create_pod(&mut self, name: usize, disk: Disk) -> usize {
        let pod = self.pods.len();
        self.pods.push(Pod { name, token: "token", disk, ..Pod::default() });
        for resolver in 0..MAX_REPLICAS {
            let delay = self.rng.below(self.max_dns_delay);
            self.after(delay, move |world| {
                world.dns[resolver][name] = world.dns[resolver][name].max(Some(pod));
            });
        }
        self.schedule_start(pod);
        pod
    }

    /// Cuts the power of a pod's machine, and returns its volume.
    pub(super) fn delete_pod(&mut self, pod: usize) -> Disk {
        self.log(pod, "deleted");
        self.end_process(pod);
        let pod = &mut self.pods[pod];
        (pod.is_terminating, pod.isolated_until) = (true, u64::MAX);
        pod.disk.lose_power(&mut self.rng);
        std::mem::take(&mut pod.disk)
    }

    pub(super) fn isolate(&mut self, pod: usize) {
        self.log(pod, "isolated");
        self.pods[pod].isolated_until = self.time + self.rng.below(MAX_OUTAGE);
    }

    fn schedule_start(&mut self, pod: usize) {
        let delay = self.rng.between(1, 1000);
        self.after(delay, move |world| {
            let config = world.config(pod);
            world.start(pod, config);
        });
    }

    fn config(&mut self, pod: usize) -> Config {
        let Pod { name, token, is_forced, .. } = self.pods[pod];
        let list = |count| {
            (0..count).map(|it| format!("q{it}={}", peer_url(it))).collect::<Vec<_>>().join(",")
        };
        let settings = match self.founders {
            Founders::FirstThree => Settings::new().flag("initial-cluster", list(3)),
            Founders::AllReplicas => Settings::new().flag("initial-cluster", list(self.replicas)),
            Founders::SrvRecords => Settings::new().flag("discovery-srv", "cluster"),
        };
        let settings = settings
            .flag("auto-join", "true")
            .flag("name", format!("q{name}"))
            .flag("initial-advertise-peer-urls", peer_url(name).as_str())
            .flag("advertise-client-urls", format!("http://q{name}:2379"))
            .flag("initial-cluster-token", token)
            .flag("force-new-cluster", is_forced.to_string())
            .flag("snapshot-count", "100")
            .flag("snapshot-catchup-entries", "20");
        let config = Config::validate(settings, self.rng.seed()).expect("the flags are valid");
        Config { wal_segment_bytes: 1 << 16, ..config }
    }

    fn start(&mut self, pod: usize, config: Config) {
        if self.pods[pod].is_terminating {
            return;
        }
        self.log(pod, "starts");
        let process = Process {
            pod,
            policy: JoinPolicy::of(&config),
            view: None,
            is_listening: false,
            peers: BTreeMap::new(),
            streams: BTreeMap::new(),
            node: Node::new(config.clone(), self.rng.seed(), self.now()),
            config,
            wake_at: 0,
            disk_free_at: 0,
            handlers: BTreeMap::new(),
        };
        let id = self.next_id();
        self.pods[pod].process = Some(id);
        self.processes.insert(id, process);
        self.handle(id, Input::Wake);
        self.dial_peers(id);
    }

    fn end_process(&mut self, pod: usize) -> Option<Process> {
        self.processes.remove(&self.pods[pod].process.take()?)
    }

    fn halt(&mut self, pod: usize, exit: &Exit) {
        self.trace(pod, exit);
        let process = self.end_process(pod).expect("the process ran");
        let disk = &mut self.pods[pod].disk;
        disk.kill();
        // The model renames only directories without unsynced changes.
        for dir in [WAL, SNAP, ROOT] {
            disk.files().sync_dir(dir);
        }
        if let Some(config) = Node::successor_after(&process.config, exit, self.rng.seed()) {
            self.log(pod, if exit.code() == 0 { "removed" } else { "damaged" });
            return self.start(pod, config);
        }
        assert_eq!(exit.code(), 0, "pod {pod}: {exit:?}");
        self.log(pod, "stays out");
        self.schedule_start(pod);
    }

    const fn now(&self) -> Now {
        let nanos = self.time * NANOS_PER_MS;
        let wall = WallTime::from_unix_nanos((1 << 60) + nanos as i64);
        Now { mono: Instant::from_nanos(nanos), wall }
    }

    pub(super) fn deliver(&mut self, delay: u64, id: u64, input: Input) {
        self.after(delay, move |world| world.handle(id, input));
    }

    fn handle(&mut self, id: u64, input: Input) {
        let (now, mut outputs) = (self.now(), Vec::new());
        let Some(process) = self.processes.get_mut(&id) else { return };
        process.node.step(now, input, &mut outputs);
        if let Some((due, _)) = process.node.next_timer() {
            let at = due.as_nanos().div_ceil(NANOS_PER_MS).max(self.time + 1);
            if process.wake_at < self.time || at < process.wake_at {
                process.wake_at = at;
                self.after(at - self.time, move |world| {
                    if let Some(it) = world.processes.get_mut(&id).filter(|it| it.wake_at == at) {
                        it.wake_at = 0;
                        world.handle(id, Input::Wake);
                    }
                });
            }
        }
        for output in outputs {
            self.execute(id, output);
        }
    }

    fn execute(&mut self, id: u64, output: Output) {
        let Some(process) = self.processes.get_mut(&id) else { return };
        let pod = process.pod;
        match output {
            Output::Send(message) => self.send(id, message),
            Output::Http { call, request } => self.send_call(id, call, request),
            Output::Dns { call, query } => {
                let answer = self.look_up(pod, &query);
                self.deliver(1, id, Input::Dns { call, answer });
            }
            Output::Reply { id, response, .. } => {
                if let Some(handler) = process.handlers.remove(&id) {
                    self.after(0, |world| handler(world, *response));
                }
            }
            Output::Disk(op) => {
                let is_sync = matches!(op, Op::Sync { .. } | Op::SyncDir { .. });
                let latency = if is_sync { self.rng.below(8) } else { 0 };
                process.disk_free_at = process.disk_free_at.max(self.time) + latency;
                let delay = process.disk_free_at - self.time;
                if matches!(&op, Op::Rename { from, .. } if **from == *ROOT) {
                    self.log(pod, "sets files aside");
                }
                self.after(delay, move |world| {
                    if world.processes.contains_key(&id)
                        && let Some(done) = world.pods[pod].disk.perform(op)
                    {
                        world.handle(id, Input::Disk(done));
                    }
                });
            }
            Output::Compute { call, task } => {
                let files = self.pods[pod].disk.files();
                let result = task.run(|path, _| files.read_uncached(path));
                self.deliver(1, id, Input::Computed { call, result });
            }
            Output::Listen { .. } => {
                process.is_listening = true;
                self.deliver(1, id, Input::Listening { result: Ok(()) });
            }
            Output::Peers(peers) => {
                process.peers =
                    peers.iter().map(|it| (it.id, name_of(it.urls[0].as_str()))).collect();
                process.streams.retain(|peer, _| process.peers.contains_key(peer));
                self.names.extend(&process.peers);
            }
            Output::Publish(view) => {
                if let Some(nonce) = view.cluster.nonce {
                    assert_eq!(*self.nonce.get_or_insert(nonce), nonce, "a second cluster formed");
                }
                process.view = Some(view);
            }
            Output::Note(note) => self.observe(id, pod, &note),
            Output::Halt(exit) => self.halt(pod, &exit),
            Output::Notice(_) | Output::Restart(_) => {}
            Output::Route(_) => unreachable!("no pod is a proxy"),
            Output::SendSnapshot(_) => unreachable!("no pod runs etcd"),
            Output::RetryTask { .. } | Output::DropTask { .. } => unreachable!("no task fails"),
        }
    }

    fn observe(&mut self, id: u64, pod: usize, note: &Note) {
        self.trace(pod, note);
        self.boot_events +=
            u64::from(matches!(note, Note::Formed | Note::Joined | Note::WaitingToJoin { .. }));
        match note {
            Note::BecameLeader { term, .. } => {
                assert_eq!(*self.leaders.entry(*term).or_insert(id), id, "a term has two leaders");
            }
            Note::WaitingToJoin { missing } => self.pods[pod].waits_for = format!("{missing:?}"),
            Note::Joined => self.log(pod, "joined"),
            _ => {}
        }
    }

    pub(super) fn request(
        &mut self,
        process: u64,
        request: Request,
        handler: impl FnOnce(&mut Self, Response) + 'static,
    ) {
        let id = ClientId(self.next_id());
        if let Some(running) = self.processes.get_mut(&process) {
            running.handlers.insert(id, Box::new(handler));
            self.handle(process, Input::Client { id, request });
        }
    }

    /// Sends a request, and runs until it has a response.
    pub(super) fn call(&mut self, pod: usize, request: Request) {
        let Some(process) = self.pods[pod].process else { return };
        self.is_calling = true;
        self.request(process, request, |world, _| world.is_calling = false);
        while self.is_calling && self.processes.contains_key(&process) {
            self.run_for(10);
        }
    }

    fn write(&mut self) {
        self.after(300, Self::write);
        let at = self.rng.index(self.processes.len().max(1));
        if let Some(&process) = self.processes.keys().nth(at).filter(|_| self.is_writing) {
            let key = format!("/1/{}", self.time);
            let put = Request::Keys(Command::new(Verb::Put, key.clone()));
            self.request(process, put, |world, response| {
                if let Response::Keys { result: Ok(_), .. } = response {
                    world.acknowledged.push(key);
                }
            });
        }
    }
}

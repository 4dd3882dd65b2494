//! Benchmarks the I/O-free steps of a v2 write: `cargo bench -p quorate-core --bench pure`.
//!
//! Each line shows the median time per write, and the minimum and maximum of the samples. Arguments
//! select the benchmarks whose names contain one of them.

use std::hint::black_box;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_core::api::router::{Route, route};
use quorate_core::api::v2::keys;
use quorate_core::api::v2::render::{RenderContext, render};
use quorate_core::base::disk::{DiskError, DiskErrorKind, DiskOps, Op, OpOutput, OpResult};
use quorate_core::base::http::head::{self, RawHead};
use quorate_core::base::http::{Method, RequestHead};
use quorate_core::base::id::{ClientId, ClusterId, LogId, LogOwner, MemberId};
use quorate_core::base::time::{Now, WallTime};
use quorate_core::config::{Config, Settings};
use quorate_core::interface::{IndexStamp, Request, Response};
use quorate_core::raft::{Entry, EntryKind, HardState};
use quorate_core::state::v2::store::{Command, Store, Verb};
use quorate_core::storage::wal::{SEGMENT_BYTES, Wal, WalBatch};
use quorate_core::{Input, Node, Output};

/// The number of samples per benchmark.
const SAMPLES: usize = 31;
const MIN_SAMPLE_TIME: Duration = Duration::from_millis(5);
const VALUE: [u8; 256] = [b'v'; 256];
/// The requests that a busy member handles in one loop iteration.
const BATCH_SIZE: u64 = 64;

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    // `cargo test --all-targets` runs benchmarks too, but without this argument.
    if !arguments.iter().any(|argument| argument == "--bench") {
        return;
    }
    let filters: Vec<&String> =
        arguments.iter().filter(|filter| !filter.starts_with("--")).collect();
    let is_selected = |name: &str| {
        filters.is_empty() || filters.iter().any(|filter| name.contains(filter.as_str()))
    };
    for (name, calls, prepare) in BENCHMARKS {
        if is_selected(name) {
            measure(name, *calls, &mut prepare());
        }
    }
}

/// A benchmark: its name, the number of writes per step, and a function that sets up the step.
type Benchmark = (&'static str, u64, fn() -> Box<dyn FnMut()>);

const BENCHMARKS: &[Benchmark] = &[
    ("read the head of a PUT", 1, read_head),
    ("parse a PUT", 1, parse),
    ("render the answer to a PUT", 1, render_response),
    ("encode a write for the log", 1, encode),
    ("decode a write from the log", 1, decode),
    ("apply a write to 100,000 keys", 1, apply),
    ("append a write to the log", 1, || append(1)),
    ("append one of 64 writes to the log", BATCH_SIZE, || append(BATCH_SIZE)),
    ("handle a write, from request to answer", 1, || handle(1)),
    ("handle one of 64 writes", BATCH_SIZE, || handle(BATCH_SIZE)),
];

/// Prints how long a step takes.
fn measure(name: &str, writes: u64, step: &mut dyn FnMut()) {
    let mut sample = |steps: u32| {
        let start = Instant::now();
        for _ in 0..steps {
            step();
        }
        start.elapsed()
    };
    let mut steps = 1;
    while sample(steps) < MIN_SAMPLE_TIME {
        steps *= 2;
    }
    let mut samples = [0.0; SAMPLES]
        .map(|_: f64| sample(steps).as_secs_f64() * 1e9 / f64::from(steps) / writes as f64);
    samples.sort_by(f64::total_cmp);
    let [min, .., max] = samples;
    let median = samples[SAMPLES / 2];
    println!("{name:<40} {median:>8.0} ns ({min:.0} to {max:.0})");
}

fn read_head() -> Box<dyn FnMut()> {
    let text = b"PUT /v2/keys/bench/00000001 HTTP/1.1\r\nHost: 127.0.0.1:2379\r\n\
        User-Agent: bench\r\nAccept: */*\r\nContent-Length: 262\r\n\
        Content-Type: application/x-www-form-urlencoded\r\n\r\n";
    Box::new(|| {
        let end = head::head_len(black_box(text), 0).expect("the head is complete");
        black_box(RawHead::parse(&text[..end]).expect("it is valid"));
    })
}

fn parse() -> Box<dyn FnMut()> {
    let header = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let head = RequestHead {
        method: Method::Put,
        path: "/v2/keys/bench/00000001".into(),
        query: String::new(),
        headers: vec![
            header("host", "127.0.0.1:2379"),
            header("content-length", "262"),
            header("content-type", "application/x-www-form-urlencoded"),
        ],
    };
    let body = [b"value=", &VALUE[..]].concat();
    Box::new(move || {
        let Route::Keys(target) = route(black_box(&head)) else { panic!("expected a key route") };
        black_box(keys::parse(&head, &target, &body, None).expect("it is valid"));
    })
}

fn render_response() -> Box<dyn FnMut()> {
    let mut store = Store::new();
    store.apply(&put(1));
    let event = store.apply(&put(1)).result.expect("a PUT has a result").expect("it succeeds");
    let stamp = IndexStamp { store_index: 1_000_000, raft_index: 1_000_000, raft_term: 2 };
    let response = Response::Keys { result: Ok(event), stamp };
    let context = RenderContext {
        cluster: Some(ClusterId(0x1234_5678_9abc_def0)),
        now: WallTime::default(),
        no_value_on_success: false,
    };
    Box::new(move || _ = black_box(render(black_box(&response), context)))
}

fn encode() -> Box<dyn FnMut()> {
    let command = put(1);
    Box::new(move || _ = black_box(black_box(&command).encode()))
}

fn decode() -> Box<dyn FnMut()> {
    let data = put(1).encode();
    Box::new(move || _ = black_box(Command::decode(black_box(&data)).expect("it is valid")))
}

fn apply() -> Box<dyn FnMut()> {
    const KEYS: u64 = 100_000;
    let mut store = Store::new();
    let commands: Vec<Command> = (0..KEYS).map(put).collect();
    for command in &commands {
        store.apply(command);
    }
    let mut next = 0;
    Box::new(move || {
        // A prime stride avoids writing neighboring keys in sequence.
        next = (next + 7919) % commands.len();
        black_box(store.apply(&commands[next]));
    })
}

fn append(writes: u64) -> Box<dyn FnMut()> {
    let mut ops = DiskOps::default();
    let owner = LogOwner { member: MemberId(1), cluster: ClusterId(2) };
    let mut log =
        Wal::create(owner, 3, SEGMENT_BYTES, HardState::default(), LogId::default(), &mut ops);
    let mut index = 0;
    let data = put(1).encode();
    Box::new(move || {
        let entry = |index| Entry { term: 1, index, kind: EntryKind::Normal, data: data.clone() };
        let entries: Vec<Entry> = (index + 1..=index + writes).map(entry).collect();
        index += writes;
        log.append(&WalBatch { entries: &entries, ..WalBatch::default() }, &mut ops);
        // Each result may make the WAL issue further operations.
        loop {
            let done: Vec<OpResult> = ops.drain().filter_map(|op| execute(&op)).collect();
            if done.is_empty() {
                break;
            }
            for result in &done {
                black_box(log.handle(result, &mut ops));
            }
        }
        log.release(index, &mut ops);
    })
}

fn handle(writes: u64) -> Box<dyn FnMut()> {
    let settings = Settings::default().flag("name", "infra0");
    let config = Config::validate(settings, [7; 32]).expect("the settings are valid");
    let now = Now { wall: WallTime::from_unix_nanos(1_000_000_000), ..Now::default() };
    let node = Node::new(config, [1; 32], now);
    let mut member = Member { node, now, inputs: Vec::new(), is_leader: false };
    while !member.is_leader {
        if let Some((due, _)) = member.node.deadline().filter(|_| member.inputs.is_empty()) {
            member.now.mono = member.now.mono.max(due);
        }
        member.run_iteration();
    }
    let mut next = 0;
    Box::new(move || {
        for _ in 0..writes {
            next += 1;
            let request = Request::Keys(put(next % 1000));
            member.inputs.push(Input::Client { id: ClientId(next), request });
        }
        let mut responses = 0;
        while responses < writes {
            member.now.mono = member.now.mono + Duration::from_micros(10);
            responses += member.run_iteration();
        }
    })
}

/// A single-member cluster on a disk that completes every operation at once.
struct Member {
    node: Node,
    now: Now,
    inputs: Vec<Input>,
    is_leader: bool,
}

impl Member {
    /// Handles the pending inputs, and returns the number of responses.
    fn run_iteration(&mut self) -> u64 {
        let mut outputs = Vec::new();
        for input in self.inputs.drain(..).chain([Input::Wake]) {
            self.node.handle(self.now, input, &mut outputs);
        }
        let mut responses = 0;
        for output in outputs {
            match output {
                Output::Disk(op) => self.inputs.extend(execute(&op).map(Input::Disk)),
                Output::Compute { call, task } => {
                    self.inputs.push(Input::Computed { call, result: task.run() });
                }
                Output::Listen { .. } => self.inputs.push(Input::Listening { result: Ok(()) }),
                Output::Publish(view) => self.is_leader = view.ready && view.leader.is_some(),
                Output::Reply { response, .. } => {
                    assert!(matches!(*response, Response::Keys { result: Ok(_), .. }));
                    responses += 1;
                }
                Output::Halt(exit) => panic!("the member halted: {exit:?}"),
                _ => {}
            }
        }
        responses
    }
}

/// Completes a disk operation as an empty disk that never fails would.
fn execute(op: &Op) -> Option<OpResult> {
    let (ticket, result) = match *op {
        Op::List { ticket, .. } => (ticket, Ok(OpOutput::Entries(Vec::new()))),
        Op::Read { ticket, .. } => {
            let message = "no such file".to_owned();
            (ticket, Err(DiskError { kind: DiskErrorKind::NotFound, message }))
        }
        Op::Lock { ticket }
        | Op::Preallocate { ticket, .. }
        | Op::Sync { ticket, .. }
        | Op::SyncDir { ticket, .. } => (ticket, Ok(OpOutput::Nothing)),
        _ => return None,
    };
    Some(OpResult { ticket, result })
}

fn put(key: u64) -> Command {
    let value = Bytes::from_static(&VALUE);
    Command { value, ..Command::new(Verb::Put, format!("/1/bench/{key:08}")) }
}

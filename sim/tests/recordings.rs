//! Tests of recordings with simulated members: a copy of a member behaves like the original, and a
//! replay reproduces what the member did.

use std::any::TypeId;
use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;

use quorate_core::api::peer::secret;
use quorate_core::base::peer_secret::PeerSecret;
use quorate_core::base::thresholds::Thresholds;
use quorate_core::base::time::Now;
use quorate_core::interface::{Input, Output, View};
use quorate_core::node::{MemberCopy, Node};
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::recording::{Recorder, Recording, RecordingHeader, Redactor, Replayer};
use sim::options::Options;
use sim::runner::FailedRun;
use sim::scenario::Scenario;
use sim::worlds::WorldKind;
use sim::worlds::lockstep::{NodeWrapper, run_wrapped};

const RELEASE: &str = "this one";

/// Replaces the member by a copy of itself now and then.
#[derive(Default)]
struct CopyingWrapper {
    iterations: u32,
    view: Option<Arc<View>>,
    /// The applied index before which no copy is made.
    paused_until: u64,
    /// The driver's report with the secret that the member may draw.
    peer_port: Option<(PeerSecret, bool)>,
}

impl CopyingWrapper {
    /// A copy is made after this many loop iterations.
    const ITERATIONS: u32 = 100;
    /// For how many entries the `admission` oracle keeps a stream open.
    const STREAM_ENTRIES: u64 = 100;

    /// In a copy, as in any snapshot, a new password looks like a new user, which ends older streams.
    /// They belong to the driver, so a replay has none. Here, the next copy waits until they are closed.
    fn on_view(&mut self, view: &Arc<View>) {
        let Some(old) = self.view.replace(Arc::clone(view)) else { return };
        let has_new_password = |name: &String| {
            view.users.check_password_unchanged(name, old.users.revision()).is_err()
        };
        let has_changed = old.users.revision() != view.users.revision();
        if has_changed && old.users.users().users.iter().any(has_new_password) {
            self.paused_until = view.applied + Self::STREAM_ENTRIES;
        }
    }
}

fn round_trip(node: &Node) -> Option<Node> {
    let copy = node.copy()?;
    let state = StateSnapshot::decode(&copy.state().encode()).expect("the snapshot decodes");
    let read = MemberCopy::decode(&copy.encode(), state).expect("the copy decodes");
    assert_eq!(read.encode(), copy.encode(), "the copy round-trips");
    let read = Node::from(read);
    // An oracle reads the marks of the paths that a member has taken, and those are not encoded.
    for threshold in Thresholds::of_node(node).marked() {
        Thresholds::of_node(&read).mark_if(threshold, true);
    }
    Some(read)
}

impl NodeWrapper for CopyingWrapper {
    fn handle(&mut self, node: &mut Node, now: Now, input: Input, out: &mut Vec<Output>) {
        let woken = matches!(input, Input::Wake);
        if let Input::PeerPort { spare, admits_strangers } = input {
            self.peer_port = Some((spare, admits_strangers));
        }
        // The copy of the last iteration has only the hash of that secret.
        if let Some((spare, admits_strangers)) = self.peer_port.filter(|_| self.iterations == 0) {
            node.handle(now, Input::PeerPort { spare, admits_strangers }, out);
        }
        let before = out.len();
        node.handle(now, input, out);
        for output in &out[before..] {
            if let Output::Publish(view) = output {
                self.on_view(view);
            }
        }
        self.iterations += u32::from(woken);
        // A copy has only the hash of a peer secret. That suffices for a replay, but not for real peers.
        let may_copy =
            |view: &View| view.applied >= self.paused_until && secret::held(view).is_none();
        if woken
            && self.view.as_deref().is_none_or(may_copy)
            && self.iterations >= Self::ITERATIONS
            && let Some(copy) = round_trip(node)
        {
            *node = copy;
            self.iterations = 0;
        }
    }
}

/// Records the member, and replays each file as soon as the next one begins.
#[derive(Default)]
struct RecordingWrapper {
    redactor: Option<Redactor>,
    recorder: Option<Recorder>,
    file: Vec<u8>,
    iterations: u32,
}

thread_local! {
    /// How many files were replayed, and how many loop iterations in them.
    static REPLAYED: Cell<(u64, u64)> = const { Cell::new((0, 0)) };
    /// Whether the run has only ranges and comparisons that redacted keys and values preserve.
    static MAY_REDACT: Cell<bool> = const { Cell::new(false) };
}

impl RecordingWrapper {
    /// A file has at least this many loop iterations.
    const ITERATIONS: u32 = 500;

    /// Begins a file, and replays the one before it.
    fn begin(&mut self, node: &Node, now: Now, copy: MemberCopy) {
        let (files, iterations) = REPLAYED.get();
        // Half of the members redact keys and values, if they may.
        let redacts = MAY_REDACT.get() && files % 2 == 1;
        let redactor = self.redactor.get_or_insert_with(|| Redactor::new([7; 32], redacts)).clone();
        let head = RecordingHeader {
            release: RELEASE.to_owned(),
            name: String::new(),
            owner: copy.owner(),
            began: now,
            hides_values: redactor.redacts_user_data(),
            continues: self.recorder.is_some(),
        };
        let mut next = Vec::new();
        let mut recorder = Recorder::begin(head, copy, redactor.clone());
        for chunk in recorder.take_chunks() {
            chunk.write(&redactor, &mut next);
        }
        if let Some(mut old) = self.recorder.replace(recorder) {
            for chunk in old.take_chunks() {
                chunk.write(&redactor, &mut self.file);
            }
            let read =
                |file: &[u8]| Recording::read(file.to_vec().into(), RELEASE).expect("a recording");
            let recording = read(&self.file);
            let mut replay = Replayer::begin(&recording).expect("a member");
            for event in recording.events() {
                replay
                    .play(event.expect("an event"))
                    .unwrap_or_else(|difference| panic!("{difference}"));
            }
            replay.resume(&read(&next)).unwrap_or_else(|difference| panic!("{difference}"));
            assert_eq!(replay.node().deadline(), node.deadline());
            REPLAYED.set((files + 1, iterations + replay.iterations()));
        }
        self.file = next;
        self.iterations = 0;
    }
}

impl NodeWrapper for RecordingWrapper {
    fn handle(&mut self, node: &mut Node, now: Now, input: Input, out: &mut Vec<Output>) {
        let woken = matches!(input, Input::Wake);
        if let Some(recorder) = &mut self.recorder {
            recorder.record_input(now, &input);
        }
        let before = out.len();
        node.handle(now, input, out);
        if let Some(recorder) = &mut self.recorder {
            recorder.record_outputs(&out[before..]);
            if woken {
                recorder.end_iteration();
                self.iterations += 1;
            }
        }
        if woken
            && (self.recorder.is_none() || self.iterations >= Self::ITERATIONS)
            && let Some(copy) = node.copy()
        {
            self.begin(node, now, copy);
        }
    }
}

fn assert_same_runs<W: NodeWrapper + Default + 'static>(seeds: Range<u64>) {
    for seed in seeds {
        // Both wrappers read all values inside the member's step, so a damaged one would end the
        // member. The daemon does that on another thread, and only its recording ends.
        let options = Options { damaged_files: 0, ..Scenario::draw(seed).options };
        let scenario = Scenario::with(seed, options);
        MAY_REDACT.set(scenario.options.v3_wide + scenario.options.v3_tenants == 0);
        let expected = WorldKind::Lockstep.run(&scenario, false);
        let mut wrapped = run_wrapped::<W>(&scenario, false);
        assert!(wrapped.violation.is_none(), "{}", FailedRun(WorldKind::Lockstep, wrapped));
        // A copy marks the paths that it takes in thresholds of its own.
        if TypeId::of::<W>() == TypeId::of::<CopyingWrapper>() {
            wrapped.stats.paths = expected.stats.paths.clone();
        }
        assert_eq!(wrapped, expected, "seed {seed}");
    }
}

#[test]
fn copied_member_behaves_like_the_original() {
    assert_same_runs::<CopyingWrapper>(1000..1003);
}

#[test]
fn replay_reproduces_the_recorded_member() {
    assert_same_runs::<RecordingWrapper>(1000..1003);
    let (files, iterations) = REPLAYED.get();
    assert!(files > 0 && iterations > 0, "{files} files with {iterations} iterations");
}

#[test]
#[ignore = "slow"]
fn swarm_with_copied_members_has_the_same_runs() {
    assert_same_runs::<CopyingWrapper>(2000..2037);
}

#[test]
#[ignore = "slow"]
fn swarm_with_recorded_members_is_replayed() {
    assert_same_runs::<RecordingWrapper>(3000..3067);
    let (files, iterations) = REPLAYED.get();
    assert!(files >= 10 && iterations >= 5000, "{files} files with {iterations} iterations");
}

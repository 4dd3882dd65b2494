//! Runs one member on an in-memory disk, and plays its only peer: an etcd.

use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;

use crate::base::disk::mock::MockDisk;
use crate::base::disk::{DiskError, DiskErrorKind, Op};
use crate::base::http::CallResponse;
use crate::base::id::{CallId, ClientId, LogId, MemberId};
use crate::base::note::Note;
use crate::base::thresholds::Threshold;
use crate::base::time::{Duration, Instant, Now, WallTime};
use crate::base::transfer::EtcdSnapshotOrder;
use crate::config::{Config, Settings};
use crate::interface::{Exit, Input, Output, PeerMessage, Request, Response, Task, View};
use crate::node::Node;
use crate::peer::etcd_transfer::{OutgoingSnapshot, TransferRequest};
use crate::peer::members::{STATE_FORMING, STATE_HEADER};
use crate::peer::snapshot::SnapshotDecoder;
use crate::raft::{Body, Message};
use crate::state::cluster::Cluster;
use crate::state::cluster::identity::Introduction;
use crate::state::cluster::json::encode_members;
use crate::state::cluster::version::Version;
use crate::state::v3::auth::Users;
use crate::state::v3::keyspace::KeyspaceImage;
use crate::storage::checkpoint::SEGMENT_DIR;
use crate::storage::etcd_db::DatabaseContents;
use crate::storage::etcd_snapshot::store_of;
use crate::storage::snap::{self, SPOOL};
use crate::storage::wal::MIN_SEGMENT_BYTES;

/// The last entry of etcd's snapshots.
pub(super) const LAST: LogId = LogId { term: 5, index: 100 };

/// The applied entries between two snapshots.
pub(super) const SNAPSHOT_COUNT: u64 = 10;

pub(super) struct Member {
    node: Node,
    settings: Settings,
    now: Now,
    inputs: Vec<Input>,
    last_client: u64,
    pub(super) disk: MockDisk,
    /// How many disk operations may still run.
    pub(super) disk_budget: usize,
    /// While checkpoints are paused, the results of their tasks.
    paused_results: Option<Vec<Input>>,
    /// While the tasks that apply entries are paused, their results.
    paused_applies: Option<Vec<Input>>,
    /// Whether the next segment that the scrubber reads is deleted just before.
    loses_scrubbed_segment: bool,
    late_verdict: Option<Input>,
    pub(super) view: Arc<View>,
    /// If set, it collects the views that later ones replace.
    pub(super) earlier_views: Option<Vec<Arc<View>>>,
    /// The introduction of the peer.
    pub(super) intro: Introduction,
    pub(super) sent: Vec<Message>,
    pub(super) snapshots: Vec<OutgoingSnapshot>,
    pub(super) responses: Vec<(ClientId, Response)>,
    /// How many refusals of a peer the member has logged.
    pub(super) refusals: usize,
    pub(super) exit: Option<Exit>,
}

/// The settings of a member of a cluster of two.
pub(super) fn settings() -> Settings {
    Settings::new()
        .flag("name", "quorate")
        .flag("initial-advertise-peer-urls", "http://10.0.0.1:2380")
        .flag("initial-cluster", "quorate=http://10.0.0.1:2380,etcd=http://10.0.0.2:2380")
}

impl Member {
    pub(super) fn start(settings: Settings) -> Self {
        Self::start_on(MockDisk::default(), settings)
    }

    /// Starts a new process on the same disk.
    pub(super) fn restart(mut self) -> Self {
        self.disk.kill_process();
        Self::start_on(self.disk, self.settings)
    }

    fn start_on(disk: MockDisk, settings: Settings) -> Self {
        let mut config = Config::validate(settings.clone(), [7; 32]).unwrap();
        config.storage.wal_segment_bytes = MIN_SEGMENT_BYTES;
        (config.storage.snapshot_count, config.storage.snapshot_catch_up_entries) =
            (SNAPSHOT_COUNT, 1);
        // A few keys make several segments.
        config.thresholds.set(Threshold::LogBytes, 16 << 10);
        let now = Now { mono: Instant::from_nanos(1), wall: WallTime::from_unix_nanos(1) };
        let mut member = Self {
            node: Node::new(config, [1; 32], now),
            settings,
            now,
            inputs: Vec::new(),
            last_client: 0,
            disk,
            disk_budget: usize::MAX,
            paused_results: None,
            paused_applies: None,
            loses_scrubbed_segment: false,
            late_verdict: None,
            earlier_views: None,
            view: Arc::new(View::new([])),
            intro: Introduction { server: Some(Version::new(3, 5, 30)), ..Default::default() },
            sent: Vec::new(),
            snapshots: Vec::new(),
            responses: Vec::new(),
            refusals: 0,
            exit: None,
        };
        member.settle();
        // A new member listens for unlisted peers before it forms a cluster.
        if !member.node.has_started() {
            member.pass(Duration::from_millis(500));
        }
        assert!(member.node.has_started(), "{:?}", member.exit);
        member
    }

    /// Runs until the member waits for its peer or for the clock.
    pub(super) fn settle(&mut self) {
        // One wake can leave work for the next without any output.
        let mut idle_wakes = 0;
        while idle_wakes < 2 {
            let mut outputs = Vec::new();
            for input in mem::take(&mut self.inputs).into_iter().chain([Input::Wake]) {
                self.node.handle(self.now, input, &mut outputs);
            }
            let is_idle = outputs.is_empty();
            outputs.into_iter().for_each(|output| self.execute(output));
            while self.disk_budget > 0 && self.disk.is_busy() {
                self.disk_budget -= 1;
                self.inputs.extend(self.disk.step(false).into_iter().map(Input::Disk));
            }
            idle_wakes = if is_idle && self.inputs.is_empty() { idle_wakes + 1 } else { 0 };
        }
    }

    fn execute(&mut self, output: Output) {
        match output {
            Output::Disk(op) => self.disk.push(op),
            Output::Compute { call, task } if self.loses_scrubbed_segment => self.scrub(call, task),
            Output::Compute { call, task } => {
                let paused = match task {
                    Task::Apply(_) => self.paused_applies.as_mut(),
                    _ => self.paused_results.as_mut(),
                };
                let result = task.run();
                paused.unwrap_or(&mut self.inputs).push(Input::Computed { call, result });
            }
            Output::Listen { .. } => self.inputs.push(Input::Listening { result: Ok(()) }),
            Output::Http { call, request } if request.url.ends_with("/members") => {
                let cluster = self.view.cluster_id.unwrap_or_default().to_string();
                let headers = vec![
                    ("x-etcd-cluster-id".into(), cluster),
                    (STATE_HEADER.into(), STATE_FORMING.into()),
                ];
                let body = encode_members(self.view.cluster.iter()).into();
                let result = Ok(CallResponse { status: 200, headers, body });
                self.inputs.push(Input::Http { call, result });
            }
            Output::Http { call, .. } => {
                let response = CallResponse { status: 404, headers: vec![], body: Bytes::new() };
                self.inputs.push(Input::Http { call, result: Ok(response) });
            }
            Output::Publish(view) => {
                let earlier = mem::replace(&mut self.view, view);
                if let Some(views) = &mut self.earlier_views {
                    views.push(earlier);
                }
            }
            Output::Send(PeerMessage::EtcdSnapshot(snapshot)) => self.snapshots.push(*snapshot),
            Output::Send(PeerMessage::Raft(message)) => self.sent.push(message),
            Output::Reply { id, response, .. } => self.responses.push((id, *response)),
            Output::Note(Note::PeerRefused { .. }) => self.refusals += 1,
            Output::Halt(exit) => self.exit = Some(exit),
            _ => {}
        }
    }

    fn scrub(&mut self, call: CallId, task: Task) {
        let result = task.run_with_files(|path, _| {
            if !path.starts_with(SEGMENT_DIR) {
                // This error says nothing about a file.
                return Err(DiskError { kind: DiskErrorKind::NoFiles, message: String::new() });
            }
            self.loses_scrubbed_segment = false;
            self.disk.push(Op::Remove { path: path.into() });
            Err(DiskError { kind: DiskErrorKind::NotFound, message: String::new() })
        });
        if self.loses_scrubbed_segment {
            self.inputs.push(Input::Computed { call, result });
        } else {
            self.late_verdict = Some(Input::Computed { call, result });
        }
    }

    /// Deletes the next segment that the scrubber reads, and holds back the scrubber's verdict.
    pub(super) fn lose_scrubbed_segment(&mut self) {
        self.loses_scrubbed_segment = true;
    }

    pub(super) fn deliver_late_verdict(&mut self) {
        self.inputs.push(self.late_verdict.take().expect("a segment was scrubbed"));
        self.settle();
    }

    pub(super) fn pause_checkpoints(&mut self) {
        self.paused_results = Some(Vec::new());
    }

    pub(super) fn resume_checkpoints(&mut self) {
        self.inputs.extend(self.paused_results.take().into_iter().flatten());
        self.settle();
    }

    pub(super) fn pause_applies(&mut self) {
        self.paused_applies = Some(Vec::new());
    }

    pub(super) fn resume_applies(&mut self) {
        self.inputs.extend(self.paused_applies.take().into_iter().flatten());
        self.settle();
    }

    /// Makes a request as a new client.
    pub(super) fn submit(&mut self, request: Request) -> ClientId {
        self.last_client += 1;
        let id = ClientId(self.last_client);
        self.inputs.push(Input::Client { id, request });
        self.settle();
        id
    }

    pub(super) fn pass(&mut self, duration: Duration) {
        self.now.mono = self.now.mono + duration;
        self.settle();
    }

    pub(super) fn id(&self) -> MemberId {
        self.view.member.unwrap()
    }

    pub(super) fn peer(&self) -> MemberId {
        let other = self.view.cluster.iter().find(|member| member.id != self.id());
        other.map_or(MemberId(2), |member| member.id)
    }

    pub(super) fn raft(&self) -> &crate::raft::Raft {
        self.node.inspect().unwrap().raft
    }

    /// Delivers a message from the peer.
    pub(super) fn deliver(&mut self, term: u64, body: Body) {
        self.deliver_from(self.peer(), term, body);
    }

    /// Delivers a message that the peer forwards under the ID `from`.
    pub(super) fn deliver_from(&mut self, from: MemberId, term: u64, body: Body) {
        let message = Message { from, to: self.id(), term, body };
        self.inputs.push(Input::Peer { message, said: self.intro });
        self.settle();
    }

    /// Makes a request. Fails with `no response` if the member has none yet.
    pub(super) fn request(&mut self, request: TransferRequest) -> Result<(), String> {
        let id = self.submit(Request::Transfer(request.into()));
        match self.responses.pop_if(|(client, _)| *client == id) {
            Some((_, Response::Transfer(result))) => result,
            _ => Err("no response".into()),
        }
    }

    /// The body of a snapshot with `keys`. Only this member votes in it, so that it can lead next.
    pub(super) fn etcd_body(&self, keys: &KeyspaceImage) -> Bytes {
        let (from, to) = (self.peer(), self.id());
        let cluster = Cluster { version: Some("3.5.0".into()), ..(*self.view.cluster).clone() };
        let (voters, learners) = (vec![to], vec![from]);
        let snapshot = OutgoingSnapshot {
            order: EtcdSnapshotOrder {
                id: 0,
                from,
                to,
                term: LAST.term,
                last: LAST,
                voters,
                learners,
            },
            store: store_of(&cluster).image(),
            database: DatabaseContents {
                keys: keys.clone(),
                users: Users::new().image(),
                alarms: Arc::default(),
                cluster: cluster.into(),
                index: LAST.index,
            },
        };
        snapshot.into_body().collect::<Vec<_>>().concat().into()
    }

    /// Passes the start of a body to the member, as the transfer `id`.
    pub(super) fn begin(&mut self, id: u64, body: &[u8]) -> Result<(), String> {
        let (message, database) = split(body, self.intro);
        self.request(TransferRequest::Begin { id, message, intro: self.intro })?;
        database.chunks(10_000).try_for_each(|chunk| {
            self.request(TransferRequest::Chunk { id, bytes: Bytes::copy_from_slice(chunk) })
        })
    }

    /// Passes a whole body to the member.
    pub(super) fn receive(&mut self, body: &[u8]) -> Result<(), String> {
        let id = self.last_client;
        self.begin(id, body)?;
        self.request(TransferRequest::End { id })
    }

    pub(super) fn has_spool(&self) -> bool {
        self.disk.list(snap::DIR).iter().any(|file| SPOOL.ends_with(&file.name))
    }

    /// Checks that a failed transfer has changed nothing, and has left no file.
    pub(super) fn assert_untouched(&self) {
        assert!(self.raft().applied_index() < LAST.index && !self.raft().is_installing());
        assert_eq!([snap::DIR, SEGMENT_DIR].map(|dir| self.disk.list(dir)), [[], []]);
    }
}

/// Splits a body into the message and the database.
pub(super) fn split(body: &[u8], intro: Introduction) -> (Message, Bytes) {
    let mut decoder = SnapshotDecoder::new();
    decoder.push(body);
    decoder.take_streamed(intro).unwrap()
}

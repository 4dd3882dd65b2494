//! A stand-in for the node that follows a script and records its inputs.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::base::disk::{Op, Ticket};
use quorate_core::base::id::{ClientId, ClusterId, LogId, MemberId};
use quorate_core::base::member::Member;
use quorate_core::base::status::MemberStatus;
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::base::timer::Timer;
use quorate_core::base::url::Url;
use quorate_core::config::{Config, Resources, Settings};
use quorate_core::interface::v3::{
    LeaseTtl, NodeRequest, NodeResponse, WriteOutcome, WriteRequest,
};
use quorate_core::interface::{
    Exit, IndexStamp, Input, Output, Peer, PeerMessage, Request, Response, StopCause, View,
};
use quorate_core::proto::log::{Proposal, RequestHeader};
use quorate_core::raft::{Body, Message};
use quorate_core::state::cluster::Cluster;
use quorate_core::state::cluster::identity::{Introduction, Nonce};
use quorate_core::state::v2::auth::Auth;
use quorate_core::state::v2::store::{Action, NodeView, Store, StoreEvent};
use quorate_core::state::v3::auth::Users;
use quorate_core::state::v3::keyspace::Keyspace;
use tokio::task::JoinHandle;

use crate::run::{Driver, DriverOptions, StateMachine, Stopper};
use crate::testing::{MemoryPlatform, Network};

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

/// No peer listens at this port.
const DEAD_PORT: u16 = 9;

/// The node's recorded inputs, one line each.
#[derive(Clone, Default)]
pub(super) struct InputLog(Arc<Mutex<Vec<String>>>);

impl InputLog {
    fn record(&self, line: String) {
        self.0.lock().unwrap().push(line);
    }

    pub(super) fn all(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }

    pub(super) fn count(&self, prefix: &str) -> usize {
        self.all().iter().filter(|line| line.starts_with(prefix)).count()
    }

    /// Waits until `times` inputs start with `prefix`. Paused time advances meanwhile.
    pub(super) async fn wait(&self, prefix: &str, times: usize) {
        for _ in 0..100_000 {
            if self.count(prefix) >= times {
                return;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        panic!("expected {prefix} {times} times: {:?}", self.all());
    }
}

/// The behavior of a [`ScriptedNode`].
#[derive(Clone, Default)]
pub(super) struct Script {
    /// The member ID. The peer port is 1000 more, and the client port 2000 more.
    pub(super) member_id: u16,
    /// The member IDs of the peers.
    pub(super) peers: Vec<u16>,
    /// Whether the node never becomes ready.
    pub(super) unready: bool,
    /// For how long after its start the node knows a leader.
    pub(super) leader_time: Option<Duration>,
    /// Whether the node sends every message back.
    pub(super) echo: bool,
    /// How many messages of each kind the node sends to each peer at startup.
    pub(super) initial_messages: u64,
    /// Whether the messages that are not appends are proposals.
    pub(super) proposes: bool,
    /// How many events immediately follow the start of a watch.
    pub(super) events: usize,
    /// The users of the v2 API.
    pub(super) auth: Arc<Auth>,
    pub(super) resources: Resources,
}

pub(super) struct ScriptedNode {
    script: Script,
    inputs: InputLog,
    tickets: u64,
    pending: Vec<(Ticket, ClientId, Request)>,
    watches: Vec<ClientId>,
    keys: Keyspace,
    users: Users,
    started: bool,
    leader_until: Option<Instant>,
}

pub(super) struct RunningNode {
    pub(super) inputs: InputLog,
    pub(super) platform: MemoryPlatform,
    pub(super) stopper: Stopper,
    pub(super) task: JoinHandle<Exit>,
}

pub(super) fn start(network: &Network, script: Script) -> RunningNode {
    let inputs = InputLog::default();
    let resources = script.resources;
    let platform = MemoryPlatform::new(network.clone());
    let machine = ScriptedNode::new(script, inputs.clone());
    let options = DriverOptions { request_timeout: REQUEST_TIMEOUT, ..DriverOptions::default() };
    let config = Config::validate(Settings::new(), [0; 32]).unwrap();
    let driver = Driver::from_config(platform.clone(), machine, &config, |_| options)
        .with_resources(resources);
    let stopper = driver.stopper();
    RunningNode { inputs, platform, stopper, task: tokio::spawn(driver.run()) }
}

fn url(port: u16) -> Url {
    Url::parse(&format!("http://node:{port}")).unwrap()
}

pub(super) fn peer_port(number: u16) -> u16 {
    1000 + number
}

pub(super) fn client_port(number: u16) -> u16 {
    2000 + number
}

impl ScriptedNode {
    pub(super) fn new(script: Script, inputs: InputLog) -> Self {
        Self {
            script,
            inputs,
            tickets: 0,
            pending: Vec::new(),
            watches: Vec::new(),
            keys: Keyspace::new(),
            users: Users::new(),
            started: false,
            leader_until: None,
        }
    }

    pub(super) fn view(&self) -> View {
        let numbers = self.script.peers.iter().chain([&self.script.member_id]);
        let members = numbers.map(|number| {
            let id = MemberId(u64::from(*number));
            let peer_urls = vec![url(peer_port(*number))];
            let name = format!("n{number}");
            (id, Member { id, name, peer_urls, client_urls: Vec::new(), learner: false })
        });
        View {
            personality: quorate_core::state::cluster::version::VersionProfile::V3_4,
            member: Some(MemberId(u64::from(self.script.member_id))),
            cluster_id: Some(ClusterId(0xabc)),
            said: Introduction::default(),
            peers: Arc::default(),
            formed: true,
            unlisted: std::collections::BTreeSet::new(),
            ready: !self.script.unready,
            cluster: Arc::new(Cluster {
                members: members.collect(),
                nonce: Some(Nonce::new(&[1; 32])),
                ..Cluster::default()
            }),
            auth: Arc::clone(&self.script.auth),
            store: Store::new().image(),
            keys: self.keys.image(),
            users: self.users.image(),
            alarms: Arc::default(),
            tally: quorate_core::interface::v3::ApplyCounters::default(),
            has_v3: false,
            clock: quorate_core::base::time::ExpiryClock::default(),
            stamp: IndexStamp { store_index: 3, raft_index: 4, raft_term: 2 },
            applied: 4,
            term: 2,
            leader: self.leader_until.map(|_| MemberId(1)),
            status: MemberStatus::default(),
        }
    }

    fn start(&mut self, out: &mut Vec<Output>) {
        out.push(Output::Publish(Arc::new(self.view())));
        out.push(Output::Listen {
            peer: vec![url(peer_port(self.script.member_id))],
            client: vec![url(client_port(self.script.member_id))],
        });
        out.push(self.peers(&[DEAD_PORT]));
        for number in &self.script.peers {
            self.send_messages(*number, self.script.initial_messages, out);
        }
    }

    /// Lists each peer at the `dead` ports, and then at its own.
    fn peers(&self, dead: &[u16]) -> Output {
        let peers = self.script.peers.iter().map(|number| Peer {
            id: MemberId(u64::from(*number)),
            urls: dead.iter().copied().chain([peer_port(*number)]).map(url).collect(),
        });
        Output::Peers(peers.collect())
    }

    /// A write completes after a disk sync, a watch starts at once, and `/1/never` never completes.
    /// A write to `/1/send` also sends messages to the peers, as many as its value says.
    fn handle_client(&mut self, id: ClientId, request: Request, out: &mut Vec<Output>) {
        match &request {
            Request::Keys(keys) if keys.path == "/1/never" => {}
            Request::Keys(keys) => {
                if keys.path == "/1/send" {
                    let count = str::from_utf8(&keys.value).unwrap().parse().unwrap();
                    for peer in &self.script.peers {
                        self.send_messages(*peer, count, out);
                    }
                }
                self.tickets += 1;
                let ticket = Ticket(self.tickets);
                out.push(Output::Disk(Op::SyncDir { path: "".into(), ticket }));
                self.pending.push((ticket, id, request));
            }
            Request::Members(_)
            | Request::Progress
            | Request::Move { .. }
            | Request::Transfer(_)
            | Request::Confirm => {
                unreachable!("no test sends this request")
            }
            Request::V3(request) => {
                let response = Box::new(Response::V3(self.handle_v3(request)));
                out.push(Output::Publish(Arc::new(self.view())));
                out.push(Output::Reply { id, response, last: true });
            }
            Request::Watch(_) => {
                self.watches.push(id);
                let stamp = self.view().stamp;
                let watching = Box::new(Response::Watching { stamp });
                out.push(Output::Reply { id, response: watching, last: false });
                for index in 0..self.script.events {
                    let response = Box::new(Response::Event(event("/1/w", &format!("{index}"))));
                    out.push(Output::Reply { id, response, last: false });
                }
            }
        }
    }

    /// Applies writes, user changes and lease grants immediately. Leases never expire.
    fn handle_v3(&mut self, request: &NodeRequest) -> NodeResponse {
        let keys = &mut self.keys;
        let (proposal, auth_revision) = match request {
            NodeRequest::Write(WriteRequest { proposal, auth_revision, .. }) => {
                (proposal, *auth_revision)
            }
            NodeRequest::Latest => return NodeResponse::Latest,
            NodeRequest::KeepAlive(_) => {
                return NodeResponse::Lease(Some(LeaseTtl { granted: 9, left: 9 }));
            }
            other => unreachable!("no test asks for {other:?}"),
        };
        let outcome = match proposal {
            Proposal::Put(request) => WriteOutcome::Put(keys.put(request).unwrap().response),
            Proposal::DeleteRange(request) => {
                WriteOutcome::DeleteRange(keys.delete_range(request).response)
            }
            Proposal::Txn(request) => WriteOutcome::Txn(keys.txn(request).unwrap().response),
            Proposal::LeaseGrant(request) => WriteOutcome::LeaseGrant(keys.grant(request).unwrap()),
            Proposal::Authenticate(request) => {
                let header = RequestHeader { auth_revision, ..RequestHeader::ANONYMOUS };
                let index = self.view().applied;
                let now = WallTime::from_unix_nanos(request.time);
                let token = self.users.log_in(request, &header, index, now).unwrap();
                return NodeResponse::Written {
                    outcome: WriteOutcome::Authenticate(token),
                    revision: 1,
                };
            }
            other => {
                self.users.change(other).expect("a change of users").unwrap();
                WriteOutcome::Done
            }
        };
        NodeResponse::Written { outcome, revision: keys.as_image().revision() }
    }

    fn handle_disk_done(&mut self, ticket: Ticket, out: &mut Vec<Output>) {
        let Some(at) = self.pending.iter().position(|(waiting, ..)| *waiting == ticket) else {
            return;
        };
        let (_, id, request) = self.pending.remove(at);
        let Request::Keys(keys) = request else { return };
        let event = event(&keys.path, &String::from_utf8_lossy(&keys.value));
        for watch in &self.watches {
            let response = Box::new(Response::Event(event.clone()));
            out.push(Output::Reply { id: *watch, response, last: false });
        }
        let response = Response::Keys { result: Ok(event), stamp: self.view().stamp };
        let response = Box::new(response);
        out.push(Output::Reply { id, response, last: true });
    }

    /// Sends `count` appends and `count` other messages, which differ in their terms.
    fn send_messages(&self, peer: u16, count: u64, out: &mut Vec<Output>) {
        let from = MemberId(u64::from(self.script.member_id));
        let to = MemberId(u64::from(peer));
        for term in 1..=count {
            let other = if self.script.proposes {
                Body::Propose { entries: vec![] }
            } else {
                Body::HeartbeatResponse { context: Bytes::new() }
            };
            let append = Body::Append { prev: LogId::default(), entries: vec![], commit: term };
            for body in [other, append] {
                out.push(Output::Send(PeerMessage::Raft(Message { from, to, term, body })));
            }
        }
    }
}

impl StateMachine for ScriptedNode {
    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Wake if !self.started => {
                self.started = true;
                self.leader_until = self.script.leader_time.map(|time| now.mono + time);
                self.start(out);
            }
            Input::Wake => {
                if self.leader_until.take_if(|at| *at <= now.mono).is_some() {
                    out.push(Output::Publish(Arc::new(self.view())));
                }
            }
            Input::Client { id, request } => {
                self.inputs.record(format!("client {}", id.0));
                self.handle_client(id, request, out);
            }
            Input::Disk(done) => self.handle_disk_done(done.ticket, out),
            Input::Gone { id } => {
                self.watches.retain(|watch| *watch != id);
                self.inputs.record(format!("gone {}", id.0));
            }
            Input::Peer { message, .. } => {
                let kind = match message.body {
                    Body::Append { .. } => "append",
                    _ => "message",
                };
                self.inputs.record(format!("{kind} {} from {}", message.term, message.from));
                if self.script.echo {
                    out.push(Output::Send(PeerMessage::Raft(Message {
                        from: message.to,
                        to: message.from,
                        ..message
                    })));
                }
            }
            Input::Link { peer, event } => {
                self.inputs.record(format!("link {peer} {event:?}"));
            }
            // The driver never changes the URL by itself.
            Input::UrlTried { url: tried, works: false } if tried == url(DEAD_PORT) => {
                out.push(self.peers(&[]));
            }
            Input::Listening { result } => self.inputs.record(format!("listening {result:?}")),
            Input::Stop => {
                let response = Box::new(Response::WatchEnded);
                let ended = |id| Output::Reply { id, response: response.clone(), last: true };
                out.extend(self.watches.drain(..).map(ended));
                out.push(Output::Halt(Exit::Stopped(StopCause::Requested)));
            }
            other => self.inputs.record(format!("{other:?}")),
        }
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        self.leader_until.map(|at| (at, Timer::Flush))
    }
}

fn event(path: &str, value: &str) -> StoreEvent {
    let node = NodeView {
        path: path.to_owned(),
        value: Some(Bytes::copy_from_slice(value.as_bytes())),
        dir: false,
        expiration: None,
        nodes: Vec::new(),
        modified_index: 4,
        created_index: 4,
    };
    StoreEvent { action: Action::Set, node, prev: None, index: 4, refresh: false }
}

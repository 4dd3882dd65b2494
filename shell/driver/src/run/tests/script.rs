//! A machine that follows a script, and records its inputs.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::auth::Auth;
use quorate_core::base::disk::{Op, Ticket};
use quorate_core::base::id::{ClientId, ClusterId, LogId, MemberId};
use quorate_core::base::member::Member;
use quorate_core::base::time::{Instant, Now, Wall};
use quorate_core::base::timer::Timer;
use quorate_core::base::url::Url;
use quorate_core::cluster::Cluster;
use quorate_core::cluster::identity::{Introduction, Nonce};
use quorate_core::config::Resources;
use quorate_core::interface::v3::{Ask, Outcome, Remaining, Told, Write};
use quorate_core::interface::{Exit, Input, Output, Peer, Request, Response, Stamp, View};
use quorate_core::keyspace::Keyspace;
use quorate_core::messages::log::{Proposal, RequestHeader};
use quorate_core::raft::{Body, Message};
use quorate_core::store::{Action, Event, NodeView, Store};
use quorate_core::users::Users;
use tokio::task::JoinHandle;

use crate::run::{Driver, Machine, Options, Stopper};
use crate::testing::{Memory, Network};

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

/// The recorded inputs of the machine, one line each.
#[derive(Clone, Default)]
pub(super) struct Heard(Arc<Mutex<Vec<String>>>);

impl Heard {
    fn note(&self, what: String) {
        self.0.lock().unwrap().push(what);
    }

    pub(super) fn all(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }

    pub(super) fn count(&self, what: &str) -> usize {
        self.all().iter().filter(|heard| heard.starts_with(what)).count()
    }

    /// Waits until an input was recorded often enough. Paused time moves on meanwhile.
    pub(super) async fn wait(&self, what: &str, times: usize) {
        for _ in 0..100_000 {
            if self.count(what) >= times {
                return;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        panic!("never heard {what} {times} times: {:?}", self.all());
    }
}

/// What a machine does.
#[derive(Clone, Default)]
pub(super) struct Script {
    /// Its number: it listens for peers at 1000 more, for clients at 2000 more.
    pub(super) number: u16,
    /// The numbers of the others.
    pub(super) peers: Vec<u16>,
    /// Whether it never becomes ready.
    pub(super) unready: bool,
    /// Whether it sends every message back.
    pub(super) echo: bool,
    /// How many messages it sends to each peer at its start.
    pub(super) early: u64,
    /// How many events follow the beginning of a watch, at once.
    pub(super) events: usize,
    /// The users of the v2 API.
    pub(super) auth: Arc<Auth>,
    /// What clients may cost.
    pub(super) resources: Resources,
}

pub(super) struct Scripted {
    script: Script,
    heard: Heard,
    tickets: u64,
    waiting: Vec<(Ticket, ClientId, Request)>,
    watches: Vec<ClientId>,
    keys: Keyspace,
    users: Users,
    begun: bool,
}

/// A machine that runs.
pub(super) struct Running {
    pub(super) heard: Heard,
    pub(super) memory: Memory,
    pub(super) stopper: Stopper,
    pub(super) task: JoinHandle<Exit>,
}

/// Starts a machine.
pub(super) fn start(network: &Network, script: Script) -> Running {
    let (heard, resources) = (Heard::default(), script.resources);
    let memory = Memory::new(network.clone());
    let machine = Scripted {
        script,
        heard: heard.clone(),
        tickets: 0,
        waiting: Vec::new(),
        watches: Vec::new(),
        keys: Keyspace::new(),
        users: Users::new(),
        begun: false,
    };
    let options = Options { request_timeout: REQUEST_TIMEOUT, ..Options::default() };
    let driver = Driver::new(memory.clone(), machine, options).with_resources(resources);
    let stopper = driver.stopper();
    Running { heard, memory, stopper, task: tokio::spawn(driver.run()) }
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

impl Scripted {
    fn view(&self) -> View {
        let numbers = self.script.peers.iter().chain([&self.script.number]);
        let members = numbers.map(|number| {
            let id = MemberId(u64::from(*number));
            let peer_urls = vec![url(peer_port(*number))];
            let name = format!("n{number}");
            (id, Member { id, name, peer_urls, client_urls: Vec::new(), learner: false })
        });
        View {
            personality: quorate_core::cluster::version::Personality::V3_4,
            member: Some(MemberId(u64::from(self.script.number))),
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
            tally: quorate_core::interface::v3::Tally::default(),
            has_v3: false,
            clock: quorate_core::base::time::ExpiryClock::default(),
            stamp: Stamp { store_index: 3, raft_index: 4, raft_term: 2 },
            applied: 4,
            term: 2,
            leader: None,
        }
    }

    fn begin(&mut self, out: &mut Vec<Output>) {
        out.push(Output::Publish(Arc::new(self.view())));
        out.push(Output::Listen {
            peer: vec![url(peer_port(self.script.number))],
            client: vec![url(client_port(self.script.number))],
        });
        let peers = self.script.peers.iter().map(|number| Peer {
            id: MemberId(u64::from(*number)),
            urls: vec![url(9), url(peer_port(*number))],
        });
        out.push(Output::Peers(peers.collect()));
        for number in &self.script.peers {
            self.greet(*number, self.script.early, out);
        }
    }

    /// A write is answered when it is on disk, a watch begins at once, and `/1/never` waits. A
    /// write to `/1/greet` also sends messages to the peers, as many as its value says.
    fn client(&mut self, id: ClientId, request: Request, out: &mut Vec<Output>) {
        match &request {
            Request::Keys(keys) if keys.path == "/1/never" => {}
            Request::Keys(keys) => {
                if keys.path == "/1/greet" {
                    let count = str::from_utf8(&keys.value).unwrap().parse().unwrap();
                    self.script.peers.iter().for_each(|peer| self.greet(*peer, count, out));
                }
                self.tickets += 1;
                let ticket = Ticket(self.tickets);
                out.push(Output::Disk(Op::SyncDir { path: "".into(), ticket }));
                self.waiting.push((ticket, id, request));
            }
            Request::Members(_) | Request::Progress | Request::Confirm => {
                unreachable!("no test asks for this")
            }
            Request::V3(ask) => {
                let response = Box::new(Response::V3(self.v3(ask)));
                out.push(Output::Publish(Arc::new(self.view())));
                out.push(Output::Reply { id, response, last: true });
            }
            Request::Watch(_) => {
                self.watches.push(id);
                let stamp = self.view().stamp;
                let begun = Box::new(Response::Watching { stamp });
                out.push(Output::Reply { id, response: begun, last: false });
                for index in 0..self.script.events {
                    let response = Box::new(Response::Event(event("/1/w", &format!("{index}"))));
                    out.push(Output::Reply { id, response, last: false });
                }
            }
        }
    }

    /// Writes keys, changes users and grants leases at once. No lease ever ends.
    fn v3(&mut self, ask: &Ask) -> Told {
        let keys = &mut self.keys;
        let (proposal, auth_revision) = match ask {
            Ask::Write(Write { proposal, auth_revision, .. }) => (proposal, *auth_revision),
            Ask::Latest => return Told::Latest,
            Ask::KeepAlive(_) => return Told::Lease(Some(Remaining { granted: 9, left: 9 })),
            other => unreachable!("no test asks for {other:?}"),
        };
        let outcome = match proposal {
            Proposal::Put(request) => Outcome::Put(keys.put(request).unwrap().response),
            Proposal::DeleteRange(request) => {
                Outcome::DeleteRange(keys.delete_range(request).response)
            }
            Proposal::Txn(request) => Outcome::Txn(keys.txn(request).unwrap().response),
            Proposal::LeaseGrant(request) => Outcome::LeaseGrant(keys.grant(request).unwrap()),
            Proposal::Authenticate(request) => {
                let header = RequestHeader { auth_revision, ..RequestHeader::NOBODY };
                let (index, now) = (self.view().applied, Wall::from_unix_nanos(request.time));
                let token = self.users.log_in(request, &header, index, now).unwrap();
                return Told::Written { outcome: Outcome::Authenticate(token), revision: 1 };
            }
            other => {
                self.users.change(other).expect("a change of users").unwrap();
                Outcome::Done
            }
        };
        Told::Written { outcome, revision: keys.as_image().revision() }
    }

    fn written(&mut self, ticket: Ticket, out: &mut Vec<Output>) {
        let Some(at) = self.waiting.iter().position(|(waiting, ..)| *waiting == ticket) else {
            return;
        };
        let (_, id, request) = self.waiting.remove(at);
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
    fn greet(&self, peer: u16, count: u64, out: &mut Vec<Output>) {
        let (from, to) = (MemberId(u64::from(self.script.number)), MemberId(u64::from(peer)));
        for term in 1..=count {
            let other = Body::HeartbeatResponse { context: Bytes::new() };
            let append = Body::Append { prev: LogId::default(), entries: vec![], commit: term };
            for body in [other, append] {
                out.push(Output::Send(Message { from, to, term, body }));
            }
        }
    }
}

impl Machine for Scripted {
    fn handle(&mut self, _: Now, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Wake if !self.begun => {
                self.begun = true;
                self.begin(out);
            }
            Input::Wake => {}
            Input::Client { id, request } => {
                self.heard.note(format!("client {}", id.0));
                self.client(id, request, out);
            }
            Input::Disk(done) => self.written(done.ticket, out),
            Input::Gone { id } => {
                self.watches.retain(|watch| *watch != id);
                self.heard.note(format!("gone {}", id.0));
            }
            Input::Peer { message, .. } => {
                let kind = match message.body {
                    Body::Append { .. } => "append",
                    _ => "message",
                };
                self.heard.note(format!("{kind} {} from {}", message.term, message.from));
                if self.script.echo {
                    let (from, to) = (message.to, message.from);
                    out.push(Output::Send(Message { from, to, ..message }));
                }
            }
            Input::Link { peer, event } => {
                self.heard.note(format!("link {peer} {event:?}"));
            }
            Input::Listening { result } => self.heard.note(format!("listening {result:?}")),
            Input::Stop => {
                let response = Box::new(Response::WatchEnded);
                let ended = |id| Output::Reply { id, response: response.clone(), last: true };
                out.extend(self.watches.drain(..).map(ended));
                out.push(Output::Halt(Exit::Stopped { lines: Vec::new() }));
            }
            other => self.heard.note(format!("{other:?}")),
        }
    }

    fn deadline(&self) -> Option<(Instant, Timer)> {
        None
    }
}

fn event(path: &str, value: &str) -> Event {
    let node = NodeView {
        path: path.to_owned(),
        value: Some(Bytes::copy_from_slice(value.as_bytes())),
        dir: false,
        expiration: None,
        nodes: Vec::new(),
        modified_index: 4,
        created_index: 4,
    };
    Event { action: Action::Set, node, prev: None, index: 4, refresh: false }
}

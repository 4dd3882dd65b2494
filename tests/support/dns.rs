//! A DNS server whose records a test can change at any time.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::rdata::SRV;
use hickory_proto::rr::{Name, RData, Record, RecordType};

const TTL: u32 = 300;

/// A DNS server that runs until the test process exits.
#[derive(Clone, Debug)]
pub(crate) struct MockDnsServer {
    address: SocketAddr,
    zone: Arc<Mutex<Zone>>,
}

/// The records, by lower-case name without a final dot. Names without records get NXDOMAIN.
#[derive(Debug, Default)]
struct Zone {
    services: BTreeMap<String, Vec<(String, u16)>>,
    hosts: BTreeMap<String, Vec<IpAddr>>,
    /// Names that get SERVFAIL.
    failing: Vec<String>,
    /// The names that were queried.
    queries: Vec<String>,
}

impl MockDnsServer {
    /// Starts a server without records.
    pub(crate) fn start() -> Self {
        Self::start_at("127.0.0.1:0")
    }

    /// Starts a server at an address where the system's resolver may look for it.
    pub(crate) fn start_at(address: &str) -> Self {
        let socket = UdpSocket::bind(address).expect("the address is free");
        let address = socket.local_addr().expect("the socket is bound");
        let server = Self { address, zone: Arc::default() };
        let zone = Arc::clone(&server.zone);
        thread::spawn(move || serve(&socket, &zone));
        server
    }

    /// The value for `-discovery-srv-resolver`.
    pub(crate) fn address(&self) -> String {
        self.address.to_string()
    }

    /// Sets the SRV records of a name.
    pub(crate) fn set_srv(&self, name: &str, records: &[(&str, u16)]) {
        let records = records.iter().map(|(target, port)| ((*target).to_owned(), *port)).collect();
        self.with_zone(|zone| drop(zone.services.insert(name.to_owned(), records)));
    }

    /// Sets the addresses of a host.
    pub(crate) fn set_host(&self, name: &str, addresses: &[&str]) {
        let addresses = addresses.iter().map(|ip| ip.parse().expect("an address")).collect();
        self.with_zone(|zone| drop(zone.hosts.insert(name.to_owned(), addresses)));
    }

    /// Sets whether queries for a name fail.
    pub(crate) fn set_failing(&self, name: &str, fails: bool) {
        self.with_zone(|zone| {
            zone.failing.retain(|other| other != name);
            zone.failing.extend(fails.then(|| name.to_owned()));
        });
    }

    /// The names that were queried.
    pub(crate) fn queries(&self) -> Vec<String> {
        self.with_zone(|zone| zone.queries.clone())
    }

    fn with_zone<T>(&self, change: impl FnOnce(&mut Zone) -> T) -> T {
        change(&mut self.zone.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn serve(socket: &UdpSocket, zone: &Mutex<Zone>) {
    let mut bytes = [0; 4096];
    loop {
        let Ok((len, from)) = socket.recv_from(&mut bytes) else { return };
        let Ok(request) = Message::from_vec(&bytes[..len]) else { continue };
        let mut zone = zone.lock().unwrap_or_else(PoisonError::into_inner);
        let response = zone.respond(&request).to_vec().expect("an answer is encoded");
        drop(zone);
        // The sender may be gone by now.
        let _ = socket.send_to(&response, from);
    }
}

impl Zone {
    fn respond(&mut self, request: &Message) -> Message {
        let mut response = Message::response(request.metadata.id, request.metadata.op_code);
        response.metadata.recursion_desired = request.metadata.recursion_desired;
        response.metadata.recursion_available = true;
        let Some(query) = request.queries.first() else { return response };
        response.add_query(query.clone());
        let name = query.name().to_ascii().to_ascii_lowercase();
        let name = name.trim_end_matches('.').to_owned();
        self.queries.push(name.clone());
        if self.failing.contains(&name) {
            response.metadata.response_code = ResponseCode::ServFail;
            return response;
        }
        let data: Vec<RData> = match query.query_type() {
            RecordType::SRV => {
                let records = self.services.get(&name).into_iter().flatten();
                records.map(|(target, port)| RData::SRV(srv(target, *port))).collect()
            }
            wanted => {
                let addresses = self.hosts.get(&name).into_iter().flatten();
                let data = addresses.map(|address| match address {
                    IpAddr::V4(v4) => RData::A((*v4).into()),
                    IpAddr::V6(v6) => RData::AAAA((*v6).into()),
                });
                data.filter(|data| data.record_type() == wanted).collect()
            }
        };
        let exists = self.hosts.contains_key(&name) || self.services.contains_key(&name);
        if !exists {
            response.metadata.response_code = ResponseCode::NXDomain;
        }
        let record = |data| Record::from_rdata(query.name().clone(), TTL, data);
        response.add_answers(data.into_iter().map(record));
        response
    }
}

fn srv(target: &str, port: u16) -> SRV {
    SRV::new(0, 0, port, Name::from_ascii(format!("{target}.")).expect("a name"))
}

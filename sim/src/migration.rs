//! The `migration` world: a cluster of etcd members with v3 data moves to Quorate, and back.
//!
//! Like `lockstep`, it calls the core directly, and it shares that world's event queue, network,
//! disks, clocks and fault plans. It has its own hosts and clients, because a host runs either a
//! Quorate node or the model of an etcd member, and clients speak the v3 API to both.

mod clients;
mod driver;
mod faults;
mod host;
mod liveness;
mod operator;
mod peer_port;
mod rpc;
mod snapshots;
mod transport;
mod workload;
mod world;

pub(crate) use host::Implementation;
pub(crate) use world::run;

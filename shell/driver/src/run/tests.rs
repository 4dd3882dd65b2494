//! Tests the whole driver with a scripted machine, connections in memory and paused time.

mod busy;
mod clients;
mod counted;
mod http2;
mod peers;
mod script;
mod users;
mod v3;

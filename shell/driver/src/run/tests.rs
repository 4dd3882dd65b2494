//! Tests the whole driver with a scripted state machine, in-memory connections and paused time.

mod busy;
mod clients;
mod config;
mod http2;
mod metrics;
mod peers;
mod pipeline;
mod script;
mod users;
mod v3;

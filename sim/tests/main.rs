//! The tests of the simulator that need optimization, in one binary so that it is linked once.
//!
//! `cargo test --profile gate -p sim --test main` runs those of the gate. The ignored ones are release
//! checks: large models, and swarms with coverage floors.

mod bootstrap;
mod command_line;
mod contention;
mod lockstep;
mod migration;
mod model;
mod recordings;
mod regressions;
mod world;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

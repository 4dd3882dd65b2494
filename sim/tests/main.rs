//! The tests of the simulator, in one binary so that it is linked once.

mod adapter;
mod bootstrap;
mod command_line;
mod contention;
mod digests;
mod lockstep;
mod migration;
mod model;
mod recordings;
mod regressions;
mod world;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

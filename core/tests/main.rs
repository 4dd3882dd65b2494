//! Tests of the core through its public API, in one test binary.

mod clock_steps;
mod identities;
mod layers;
mod recovery;
mod refused_starts;
mod startup_network;

mod support {
    pub(crate) mod disk;
    pub(crate) mod member;
}

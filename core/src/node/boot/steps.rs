//! The writes that carry out a decision.

pub(super) mod first_log;
pub(super) mod force;
pub(super) mod set_aside;

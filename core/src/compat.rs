//! The released inputs and outputs, as an adapter around the internal ones.

pub(crate) mod adapter;
mod call_error;

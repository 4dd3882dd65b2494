//! The released driver, as an adapter around the internal one.

pub(crate) mod driver;

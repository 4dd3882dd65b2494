//! The channels that connect the tasks of a node with its event loop and its other threads.

pub(crate) mod audit;
pub(crate) mod effective_config;
pub(crate) mod mailbox;
pub(crate) mod node_client;
pub(crate) mod published;
pub(crate) mod read_ahead;

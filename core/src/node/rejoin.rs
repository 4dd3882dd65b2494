//! The successor of a single node, for callers that keep no [`Succession`](crate::internal::Succession).

use super::Node;
use crate::config::Config;
use crate::internal::Exit;
use crate::node::succession::successor_config;

impl Node {
    /// Like [`successor`](Self::successor), with the [internal](crate::internal) type.
    #[doc(hidden)]
    pub fn successor_after(config: &Config, exit: &Exit, entropy: [u8; 32]) -> Option<Config> {
        successor_config(config, exit, entropy)
    }
}

//! Entry points for the fuzz targets.

use std::convert::identity;

use quorate_core::config::Settings;
use quorate_core::{Config, Node};
use tokio::io::DuplexStream;

use super::{DisklessNode, MemoryPlatform, Network};
use crate::platform::Platform as _;
use crate::run::Driver;

/// Passes the bytes of an HTTP/2 connection through the authority rewriter, in chunks of `size`.
pub fn rewrite_authorities(bytes: &[u8], size: usize) -> Vec<u8> {
    crate::http::rewrite_authorities(bytes, size)
}

/// A single-member cluster with in-memory connections and a disk that stores nothing.
pub struct FuzzMember(MemoryPlatform);

impl FuzzMember {
    /// Starts a member on the current runtime.
    ///
    /// # Panics
    /// If the settings are invalid.
    pub fn start(settings: Settings) -> Self {
        let platform = MemoryPlatform::new(Network::default());
        let settings = settings
            .flag("listen-client-urls", "http://node:2379")
            .flag("advertise-client-urls", "http://node:2379");
        let config =
            Config::validate(settings, platform.entropy()).expect("the settings are valid");
        let node = DisklessNode(Node::new(config.clone(), platform.entropy(), platform.now()));
        tokio::spawn(Driver::from_config(platform.clone(), node, &config, identity).run());
        Self(platform)
    }

    /// Connects to the client port.
    ///
    /// # Panics
    /// If the member is not listening.
    pub async fn connect(&self) -> DuplexStream {
        self.0.dial(2379).await
    }
}

//! Tests that a driver follows the configuration from which it was created.

use std::convert::identity;
use std::time::Duration;

use quorate_core::config::Settings;
use quorate_core::{Config, Node};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::platform::Platform as _;
use crate::run::Driver;
use crate::testing::{DisklessNode, MemoryPlatform, Network};

#[tokio::test(start_paused = true)]
async fn driver_follows_the_settings_that_are_not_in_its_options() {
    let settings = Settings::new()
        .flag("listen-client-urls", "http://node:2379")
        .flag("advertise-client-urls", "http://node:2379")
        .flag("enable-v2", "false")
        .flag("max-client-memory-bytes", "33554432")
        .flag("raft-read-timeout", "9s")
        .flag("warning-apply-duration", "7s");
    let platform = MemoryPlatform::new(Network::default());
    let config = Config::validate(settings, platform.entropy()).unwrap();
    let node = DisklessNode(Node::new(config.clone(), platform.entropy(), platform.now()));
    let driver = Driver::from_config(platform.clone(), node, &config, identity);
    assert_eq!(driver.peer_links.read_timeout, Duration::from_secs(9));
    assert_eq!(driver.monitoring.slow_apply, Duration::from_secs(7));

    tokio::spawn(driver.run());
    // Paused time advances only once the member is idle.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let get = async |path: &str| {
        let mut stream = platform.dial(2379).await;
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    };
    let keys = get("/v2/keys/").await;
    assert!(keys.contains(" 404 Not Found\r\n"), "{keys}");
    let metrics = get("/metrics").await;
    assert!(metrics.contains("\nquorate_client_memory_limit_bytes 33554432\n"), "{metrics}");
}

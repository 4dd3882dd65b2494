//! Tests that use the `etcd-client` crate, each with a cluster of its own.

use std::error::Error;

use etcd_client::{Client, EventType, PutOptions};
use quorate::embed::Cluster;

#[tokio::test]
async fn watcher_sees_a_key_disappear_with_its_lease() -> Result<(), Box<dyn Error>> {
    let cluster = Cluster::start(1)?;
    let mut client = Client::connect(cluster.endpoints(), None).await?;

    let lease = client.lease_grant(60, None).await?.id();
    client.put("services/web", "10.0.1.10", Some(PutOptions::new().with_lease(lease))).await?;
    let mut watch = client.watch("services/web", None).await?;
    assert!(watch.message().await?.is_some_and(|response| response.created()));

    client.lease_revoke(lease).await?;
    let response = watch.message().await?.ok_or("the watch has ended")?;
    assert_eq!(response.events()[0].event_type(), EventType::Delete);
    Ok(())
}

#[tokio::test]
async fn restarted_member_has_the_writes_that_it_missed() -> Result<(), Box<dyn Error>> {
    let mut cluster = Cluster::start(3)?;
    let endpoints = cluster.endpoints();

    cluster.stop(0)?;
    let mut second = Client::connect([&endpoints[1]], None).await?;
    second.put("greeting", "hello", None).await?;

    cluster.restart(0)?;
    let mut first = Client::connect([&endpoints[0]], None).await?;
    let response = first.get("greeting", None).await?;
    assert_eq!(response.kvs()[0].value_str()?, "hello");
    Ok(())
}

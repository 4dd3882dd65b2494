//! The example in `docs/start/embedding.md`.

use quorate::embed::Cluster;

#[tokio::test]
async fn survives_a_restart() -> Result<(), Box<dyn std::error::Error>> {
    let mut cluster = Cluster::start(3)?;
    let mut client = etcd_client::Client::connect([&cluster.endpoints()[1]], None).await?;
    cluster.stop(0)?;
    client.put("greeting", "hello", None).await?;
    cluster.restart(0)?;
    Ok(())
}

//! Makes calls with the `etcd-client` crate, which uses tonic. `tests/failover/program.rs` describes
//! the input and the output.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use etcd_client::{Client, ConnectOptions};

fn main() -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Runtime::new()?;
    let mut kept: BTreeMap<String, Client> = BTreeMap::new();
    for line in std::io::stdin().lines() {
        let line = line?;
        let fields: Vec<&str> = line.split(' ').collect();
        let [id, _, lifetime, operation, seconds, endpoints] = fields[..] else {
            return Err(format!("malformed call: {line}").into());
        };
        let timeout = Duration::from_secs(seconds.parse()?);
        let client = match kept.get(endpoints) {
            Some(client) if lifetime == "kept" => client.clone(),
            // The client connects in the background, so this delays no other call.
            _ => runtime.block_on(Client::connect(
                Vec::from_iter(endpoints.split(',')),
                Some(ConnectOptions::new().with_timeout(timeout)),
            ))?,
        };
        if lifetime == "kept" {
            kept.insert(endpoints.to_owned(), client.clone());
        }
        let (id, is_write) = (id.to_owned(), operation == "put");
        runtime.spawn(async move {
            // The client's own timeout does not cover the wait for a connection.
            match tokio::time::timeout(timeout, call(client, is_write)).await {
                Ok(Ok(())) => println!("{id} ok"),
                Ok(Err(error)) => println!("{id} {}", error.to_string().replace('\n', " ")),
                Err(error) => println!("{id} {error}"),
            }
        });
    }
    Ok(())
}

async fn call(mut client: Client, is_write: bool) -> Result<(), etcd_client::Error> {
    if is_write {
        client.put("key", "", None).await.map(drop)
    } else {
        client.get("key", None).await.map(drop)
    }
}

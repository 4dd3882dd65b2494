//! `lease`: grants, inspects, renews and revokes leases.

use std::time::Duration;

use quorate_core::api::v3::{RpcError, RpcRequest};
use quorate_core::proto::lease::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
use quorate_core::proto::maintenance::HeaderResponse;
use quorate_shell::Platform;
use tokio::time::sleep;

use super::client::{CallError, Client};
use super::error::{BAD_CONNECTION, bad_arguments, error};
use super::report::Report;
use super::settings::WriteOut;
use super::{CommandLine, Context, go};
use crate::failure::CliError;

/// The shortest time between two renewals, and the shortest timeout of one.
const MIN_RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn run<P: Platform>(
    context: &Context<'_, P>,
    command: &str,
) -> Result<(), CliError> {
    let Context { line, client, printer, .. } = context;
    let unreachable = |error: CallError| error.with_status(BAD_CONNECTION);
    match command {
        "grant" => {
            let [ttl] = line.texts("lease grant command needs TTL argument")?;
            let ttl = go::parse_i64(&ttl, 10)
                .map_err(|cause| bad_arguments(format!("bad TTL ({cause})")))?;
            let granted = grant(client, ttl).await;
            let response = granted.map_err(|error| error.within("failed to grant lease"))?;
            printer.print(&Report::LeaseGrant(&response))
        }
        "revoke" => {
            let id = lease_id(line, "lease revoke command needs 1 argument")?;
            let revoked = client.call(revocation(id)).await;
            let response: HeaderResponse =
                revoked.map_err(|error| error.within("failed to revoke lease"))?;
            let summary = format!("lease {id:016x} revoked").into();
            printer.print(&Report::Done { response: &response, summary })
        }
        "timetolive" => {
            let id = lease_id(line, "lease timetolive command needs lease ID as argument")?;
            let with_keys = line.flags.is_set("keys");
            let request =
                RpcRequest::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: with_keys });
            let response = client.call(request).await.map_err(unreachable)?;
            printer.print(&Report::LeaseTtl { response: &response, with_keys })
        }
        "list" => {
            let request = RpcRequest::LeaseLeases(LeaseLeasesRequest {});
            printer.print(&Report::Leases(&client.call(request).await.map_err(unreachable)?))
        }
        _ => keep_alive(context).await,
    }
}

async fn keep_alive<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let Context { line, client, printer, .. } = context;
    let id = lease_id(line, "lease keep-alive command needs lease ID as argument")?;
    let once = line.flags.is_set("once");
    let unreachable = |error: CallError| error.with_status(BAD_CONNECTION);
    let mut response: LeaseKeepAliveResponse =
        client.call(renewal(id)).await.map_err(unreachable)?;
    while response.ttl > 0 {
        printer.print(&Report::LeaseRenewal(&response))?;
        if once {
            return Ok(());
        }
        sleep(renewal_interval(response.ttl)).await;
        response = renew(client, id, response.ttl).await.map_err(unreachable)?;
    }
    match printer.format {
        _ if once => Err(error(BAD_CONNECTION, RpcError::LeaseNotFound.text())),
        WriteOut::Simple => printer.line(format!("lease {id:016x} expired or revoked.")),
        _ => Ok(()),
    }
}

pub(super) async fn grant<P: Platform>(
    client: &Client<P>,
    ttl: i64,
) -> Result<LeaseGrantResponse, CallError> {
    client.call(RpcRequest::LeaseGrant(LeaseGrantRequest { ttl, id: 0 })).await
}

/// Renews a lease at any member that responds. The response has no TTL if the lease has expired.
///
/// A member that hangs gets only a part of the TTL, so that the lease outlives the failover.
pub(super) async fn renew<P: Platform>(
    client: &Client<P>,
    id: i64,
    ttl: i64,
) -> Result<LeaseKeepAliveResponse, CallError> {
    let timeout = (renewal_interval(ttl) / 2).max(MIN_RENEWAL_INTERVAL);
    let (response, stream) = client.persist_within(&renewal(id), timeout).await?;
    stream.finish().await;
    Ok(response)
}

/// Returns the time between two renewals, which is a third of the TTL as in etcd's client.
pub(super) fn renewal_interval(ttl: i64) -> Duration {
    (Duration::from_secs(ttl.unsigned_abs()) / 3).max(MIN_RENEWAL_INTERVAL)
}

const fn renewal(id: i64) -> RpcRequest {
    RpcRequest::LeaseKeepAlive(LeaseKeepAliveRequest { id })
}

pub(super) const fn revocation(id: i64) -> RpcRequest {
    RpcRequest::LeaseRevoke(LeaseRevokeRequest { id })
}

fn lease_id(line: &CommandLine, usage: &str) -> Result<i64, CliError> {
    let [id] = line.texts(usage)?;
    go::parse_i64(&id, 16)
        .map_err(|cause| bad_arguments(format!("bad lease ID arg ({cause}), expecting ID in Hex")))
}

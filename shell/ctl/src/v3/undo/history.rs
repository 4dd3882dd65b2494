//! `quorate history`: watches keys from the compacted revision up to the current one, or reads a
//! backup.

use std::ops::ControlFlow;
use std::ops::Range;
use std::time::Duration;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::{RangeRequest, RangeResponse};
use quorate_core::proto::maintenance::{StatusRequest, StatusResponse};
use quorate_core::proto::watch::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchRequestUnion, WatchResponse,
};
use quorate_core::tools::backup::continuous::{HistoryEvent, HistoryReader};
use quorate_shell::Platform;
use tokio::time::timeout;

use super::listing::Listing;
use super::pages::{KeyPages, KeySource};
use super::{current_header, refused};
use crate::Host;
use crate::failure::CliError;
use crate::v3::error::{FAILED, INTERRUPTED, error};
use crate::v3::key_range::OPEN_END;
use crate::v3::report::Printer;
use crate::v3::{CommandLine, Context};

/// How many bytes of the lines from before the compaction are sorted at a time.
const SORTED_BYTES: usize = 32 << 20;

/// After this silence, the server is asked whether it has sent all events.
const QUIET_TIME: Duration = Duration::from_millis(50);
/// etcd before 3.4.31 and 3.5.13 may say yes too early. It sends old events every 100 ms.
const OLD_ETCD_QUIET_TIME: Duration = Duration::from_secs(2);

/// The history fails after this many quiet times without an event that is known to exist.
const MAX_QUIET_TIMES: u32 = 30;

/// What shows that a watch has sent all events.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EndProof {
    /// The server reports its progress truthfully.
    Progress,
    /// The watch covers all keys. Each revision has an event, so the last one must arrive.
    LastEvent,
    /// The user may not read all keys, so only a long silence suggests the end.
    Silence,
}

/// Lists the changes in the backup of `--from`. That needs no cluster.
pub(in crate::v3) fn of_backup(
    line: &CommandLine,
    host: &impl Host,
    printer: Printer,
) -> Result<(), CliError> {
    let mut listing = Listing::new(line, printer)?;
    let (mut printed, mut gaps) = (Ok(()), Vec::new());
    let mut sink = |event: HistoryEvent<'_>| {
        match event {
            HistoryEvent::Change(change, time) if listing.selects(change.raw_key()) => {
                printed = listing.add(&change.event(false).kv.unwrap_or_default(), time);
            }
            HistoryEvent::Change(..) => {}
            HistoryEvent::Begins(first) => printer.console.hint(format!(
                "the history before revision {first} is compacted, and is not listed"
            )),
            HistoryEvent::Gap(gap) => gaps.push(format!("{} to {}", gap.start(), gap.end())),
        }
        if printed.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let reader = HistoryReader::new(line.flags.number("rev"), &mut sink);
    let read = host.read_history(
        line.flags.value("from").unwrap_or_default(),
        &Vec::from_iter(line.flags.values("identity")),
        reader,
    );
    printed.and_then(|()| listing.flush())?;
    if gaps.is_empty() {
        return read.map_err(refused);
    }
    let message =
        format!("the history is incomplete: the backup lacks the revisions {}", gaps.join(", "));
    let hints = read.err().into_iter().flat_map(|it| [it.message].into_iter().chain(it.hints));
    Err(hints.fold(error(INTERRUPTED, message), CliError::hint))
}

pub(in crate::v3) async fn run<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let Context { printer, line, .. } = context;
    let listing = &mut Listing::new(line, *printer)?;
    let end = current_header(context, &listing.keys).await?.revision;
    let first = line.flags.number("rev").max(1);
    if first > end {
        return Err(error(
            FAILED,
            format!("--rev is {first}, but the cluster is at revision {end}"),
        ));
    }
    // A store is at revision 1 until its first write.
    if end == 1 {
        return Ok(());
    }
    let proof = end_proof(context).await;
    let Some(compacted) = print_events(context, listing, [first, end], proof).await? else {
        return Ok(());
    };
    printer.console.hint(format!(
        "the history before revision {compacted} is compacted: of those changes, only the last PUT \
         of each remaining key is known"
    ));
    print_last_puts(context, listing, first..compacted, compacted).await?;
    // etcd drops the deletions of the compacted revision, so that one may have no event.
    let proof =
        if proof == EndProof::LastEvent && compacted >= end { EndProof::Silence } else { proof };
    let mut refused = print_events(context, listing, [compacted, end], proof).await?;
    // Data that was converted from etcd's has no events of that revision at all.
    if refused == Some(compacted) {
        print_last_puts(context, listing, compacted..end.min(compacted) + 1, compacted).await?;
        if compacted >= end {
            return Ok(());
        }
        refused = print_events(context, listing, [compacted + 1, end], proof).await?;
    }
    refused.map_or(Ok(()), |_| Err(incomplete("it was compacted meanwhile")))
}

/// Prints the keys, as of the `compacted` revision, that were last changed in these `revisions`.
async fn print_last_puts<P: Platform>(
    context: &Context<'_, P>,
    listing: &Listing<'_>,
    revisions: Range<i64>,
    compacted: i64,
) -> Result<(), CliError> {
    let Context { client, printer, .. } = context;
    let mut pages = KeyPages::new(KeySource::Cluster(client), &listing.keys, compacted);
    let mut is_done = listing.min_deletions.is_some();
    while !is_done {
        let (mut lines, mut bytes) = (Vec::new(), 0);
        while !is_done && bytes < SORTED_BYTES {
            let next = pages.next().await?;
            is_done = next.is_none();
            if let Some(kv) =
                next.filter(|kv| revisions.contains(&kv.mod_revision) && listing.selects(&kv.key))
            {
                let line = listing.describe(&kv, None);
                bytes += line.len();
                lines.push((kv.mod_revision, line));
            }
        }
        lines.sort_by_key(|(revision, _)| *revision);
        lines.into_iter().try_for_each(|(_, line)| printer.line(line))?;
    }
    Ok(())
}

fn all_keys() -> RangeRequest {
    RangeRequest { key: OPEN_END.into(), range_end: OPEN_END.into(), ..RangeRequest::default() }
}

async fn end_proof<P: Platform>(context: &Context<'_, P>) -> EndProof {
    let client = &context.client;
    let status = client.try_call::<StatusResponse>(RpcRequest::Status(StatusRequest {})).await;
    if status.is_some_and(|status| reports_exact_progress(&status.version)) {
        return EndProof::Progress;
    }
    let count = RpcRequest::Range(RangeRequest { count_only: true, ..all_keys() });
    client.try_call::<RangeResponse>(count).await.map_or(EndProof::Silence, |_| EndProof::LastEvent)
}

/// Prints the events of these revisions. Returns the compacted revision instead, if it is later.
async fn print_events<P: Platform>(
    context: &Context<'_, P>,
    listing: &mut Listing<'_>,
    [start_revision, end]: [i64; 2],
    proof: EndProof,
) -> Result<Option<i64>, CliError> {
    let message = |request| RpcRequest::Watch(WatchRequest { request_union: Some(request) });
    let RangeRequest { key, range_end, .. } =
        if proof == EndProof::LastEvent { all_keys() } else { listing.keys.clone() };
    let quiet_time = if proof == EndProof::Progress { QUIET_TIME } else { OLD_ETCD_QUIET_TIME };
    // Without `fragment`, because etcd takes quadratic time to split a response.
    let create = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    let create = message(WatchRequestUnion::CreateRequest(create));
    let (mut response, mut stream) = context.client.open::<WatchResponse>(&create).await?;
    let (mut has_printed, mut quiet_times) = (false, 0);
    loop {
        match response.compact_revision {
            0 if response.canceled => return Err(incomplete(&response.cancel_reason)),
            0 => {}
            _ if has_printed => return Err(incomplete("it was compacted meanwhile")),
            compacted => return Ok(Some(compacted)),
        }
        let kvs = || response.events.iter().filter_map(|event| event.kv.as_ref());
        for kv in kvs().filter(|kv| kv.mod_revision <= end) {
            if listing.selects(&kv.key) {
                listing.add(kv, None)?;
                has_printed = true;
            }
        }
        listing.flush()?;
        let is_at_end = !response.created && response.header.unwrap_or_default().revision >= end;
        match (kvs().next_back(), proof) {
            (Some(last), _) if last.mod_revision >= end => return Ok(None),
            (Some(_), _) => quiet_times = 0,
            (None, _) if !is_at_end => {}
            (None, EndProof::Progress) => return Ok(None),
            (None, EndProof::LastEvent) if quiet_times < MAX_QUIET_TIMES => quiet_times += 1,
            (None, EndProof::LastEvent) => {
                return Err(incomplete(&format!("the member has not sent revision {end}")));
            }
            (None, EndProof::Silence) => {
                context.printer.console.warn("the history may be incomplete: etcd before 3.4.31 and 3.5.13 cannot confirm its end");
                return Ok(None);
            }
        }
        response = loop {
            match timeout(quiet_time, stream.next()).await {
                Ok(Ok(Some(response))) => break response,
                Ok(Ok(None)) => return Err(incomplete("the member canceled the watch")),
                Ok(Err(cause)) => return Err(incomplete(&cause.summary())),
                Err(_) => {
                    stream
                        .send(&message(WatchRequestUnion::ProgressRequest(WatchProgressRequest {})))
                        .await;
                }
            }
        };
    }
}

fn incomplete(cause: &str) -> CliError {
    error(INTERRUPTED, format!("the history is incomplete: {cause}")).hint("run the command again")
}

fn reports_exact_progress(version: &str) -> bool {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|part| part.parse().ok()).collect();
    matches!(numbers[..], [3, 4, patch] if patch >= 31) || numbers >= vec![3, 5, 13]
}

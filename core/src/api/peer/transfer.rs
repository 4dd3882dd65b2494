//! The resources of a checkpoint [transfer](crate::wire::transfer).

use alloc::string::ToString as _;
use alloc::vec;

use crate::base::http::{Head, Reply};
use crate::base::reply;
use crate::interface::View;
use crate::wire::transfer::{APPLIED_BYTES, Report, requested_range};

/// How far this member is with fetching a checkpoint.
pub(super) fn status(view: &View) -> Reply {
    let report = Report {
        member: view.member.unwrap_or_default(),
        status: view.transfers().incoming.clone().unwrap_or_default(),
        damaged: view.transfers().damaged.clone(),
    };
    reply::json(200, serde_json::to_vec(&report).unwrap_or_default().into())
}

/// A chunk of the file `name`. Only a follower to which the file is offered gets it.
pub(super) fn chunk(head: &Head, name: &str, view: &View) -> Result<Reply, Reply> {
    let not_offered = || reply::text(404, "this file is not offered\n");
    let from = view.local().ok_or_else(not_offered)?.check_download(head)?;
    let transfers = view.transfers();
    let offered = transfers.offered.as_ref().filter(|_| transfers.outgoing(from).is_some());
    let file = offered.and_then(|files| files.get(name)).ok_or_else(not_offered)?;
    let range = requested_range(&head.query).filter(|range| range.end <= file.len());
    let range = range.ok_or_else(|| reply::text(416, "offset and length do not fit the file\n"))?;
    let headers = vec![
        ("Content-Type", "application/octet-stream".into()),
        (APPLIED_BYTES, transfers.applied_bytes.to_string()),
    ];
    Ok(Reply { status: 200, headers, body: file.slice(range) })
}

//! Backs up two clusters with the same ID into one directory, as after the loss of all volumes.
//! The backups of one must never replace those of the other.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::base::http::{Method, RequestHead};
use quorate_core::base::time::Now;
use quorate_core::interface::View;
use quorate_core::tools::backup::continuous::{
    ChangeFeed, ChangesRequest, FollowRun, FollowerLimits, PollResponse,
};
use quorate_core::tools::backup::fetch::BackupSources;
use quorate_core::tools::backup::retention::{BackupName, expired};
use quorate_core::tools::backup::{self, BackupHeader, BackupWriter, Lineage};

use crate::environment::archive::ArchiveDisk;
use crate::rng::SimRng;

const SCHEDULED_RUNS: usize = 6;

/// Checks both kinds of backups with the views of two such clusters.
pub(crate) fn check_lineages(views: [&View; 2], now: Now, rng: &mut SimRng) -> Result<(), String> {
    check_scheduled(views, now, rng)?;
    check_continuous(views, now)
}

fn check_scheduled(views: [&View; 2], now: Now, rng: &mut SimRng) -> Result<(), String> {
    let keep = 1 + rng.index(2);
    let mut dir: Vec<(BackupName, Lineage)> = Vec::new();
    let mut kept = [Vec::new(), Vec::new()];
    for _ in 0..SCHEDULED_RUNS {
        let cluster = rng.index(2);
        let mut header = BackupHeader::of(views[cluster], 0, rng.seed(), now.wall)
            .ok_or("the member has no ID")?;
        if rng.coin() {
            // The IDs of earlier releases do not name the lineage.
            header.id.copy_from_slice(&rng.seed()[..16]);
        }
        let file = BackupWriter::streaming(header, backup::state(views[cluster]));
        let (_, lineage) = Lineage::read(file).ok_or("a backup has no lineage")?;
        let name = BackupName::next(&Vec::from_iter(dir.iter().map(|it| it.0)), now.wall);
        let (deleted, own) = (expired(&lineage, &dir, keep), &mut kept[cluster]);
        own.push(name);
        let expected: Vec<_> = own.drain(..own.len().saturating_sub(keep)).collect();
        if deleted != expected {
            return Err(format!("-keep {keep} deletes {deleted:?}, and not {expected:?}"));
        }
        dir.retain(|(name, _)| !deleted.contains(name));
        dir.push((name, lineage));
    }
    Ok(())
}

fn check_continuous(views: [&View; 2], now: Now) -> Result<(), String> {
    let disk = &mut ArchiveDisk::default();
    let sources = BackupSources::parse("http://a:1,http://b:1,http://c:1", false)
        .expect("the URLs are valid");
    let run = FollowRun::start(disk, sources, Duration::MAX, FollowerLimits::default(), now);
    let mut run = run.map_err(|refusal| refusal.message)?;
    let [old, new] = views.map(|view| Some(position_of(view, now)));
    // First one of three endpoints has the new cluster, and then two have.
    let responses = [&old, &new, &None, &None, &new, &None, &new];
    let mut files = None;
    for (turn, body) in (1..).zip(responses) {
        let response =
            body.clone().map_or_else(|| PollResponse::Broken("down".into()), PollResponse::Body);
        let next = run.handle_response(disk, response, now).map_err(|refusal| refusal.message)?;
        if next.successor.is_some() != (turn == responses.len()) {
            return Err(format!("the next lineage is {:?} after {turn} responses", next.successor));
        }
        if *files.get_or_insert_with(|| disk.visible().0.clone()) != disk.visible().0 {
            return Err("another cluster has changed the files of a backup".to_owned());
        }
    }
    Ok(())
}

fn position_of(view: &View, now: Now) -> Bytes {
    let (path, (query, headers)) = ("/quorate/backup/changes".to_owned(), Default::default());
    let request = ChangesRequest::parse(&RequestHead { method: Method::Get, path, query, headers });
    let mut feed = ChangeFeed::new(0);
    feed.record(view, now);
    feed.read(request.expect("it asks for changes"), view, Some(now.wall), now.mono).encode()
}

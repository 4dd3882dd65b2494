//! Writes the data directory that `quorate restore` writes, cuts its power, and starts a member on it.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_core::base::disk::DiskOps;
use quorate_core::base::time::{Duration, Instant, Now, WallTime};
use quorate_core::config::Settings;
use quorate_core::interface::{Input, Output, View};
use quorate_core::state::v2::store::StoreImage;
use quorate_core::storage::directory::{DataDirContent, DataDirWriter};
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::backup::{self, BackupHeader, RevisionBump};
use quorate_core::{Config, Node};

use super::keys_of;
use crate::environment::clock::START_UNIX_NANOS;
use crate::environment::disk::Disk;
use crate::environment::machine::Machine as _;
use crate::oracles::replicated_state::compare_stores;
use crate::rng::SimRng;

const PEER_URL: &str = "http://10.0.1.1:2380";
const SEGMENT_BYTES: u64 = 65_536;
/// Far more loop iterations than a sole member needs to elect itself.
const MAX_ITERATIONS: usize = 2000;

/// The directories of the v2 store with the clients' keys, and with their users.
const V2_DATA: [&str; 2] = ["/1", "/2"];

/// Restores a backup as a new cluster of one member, which must serve the data of the backup.
/// Returns its view, once it has a nonce or needs none.
pub(crate) fn start_restored_member(
    header: &BackupHeader,
    state: &StateSnapshot,
    rng: &mut SimRng,
) -> Result<Arc<View>, String> {
    let settings = Settings::default()
        .flag("name", "restored")
        .flag("initial-cluster", format!("restored={PEER_URL}"))
        .flag("initial-advertise-peer-urls", PEER_URL);
    let mut config = Config::validate(settings, rng.seed()).expect("the flags are valid");
    config.storage.wal_segment_bytes = SEGMENT_BYTES;
    let (restored, written) =
        backup::restore(header, state.clone(), &config, RevisionBump::ByClock)
            .map_err(|refusal| format!("{header} cannot be restored: {refusal:?}"))?;
    let mut disk = write_directory(restored.content, written.clone(), rng)?;
    disk.lose_power(rng);
    let mut now = Now {
        mono: Instant::default(),
        wall: header.taken.max(WallTime::from_unix_nanos(START_UNIX_NANOS)),
    };
    let mut node = Node::new(config, rng.seed(), now);
    let (mut inputs, mut is_compared, mut has_served) = (VecDeque::new(), false, false);
    for _ in 0..MAX_ITERATIONS {
        let mut outputs = Vec::new();
        for input in inputs.drain(..).chain([Input::Wake]) {
            node.handle(now, input, &mut outputs);
        }
        // The new leader soon expires keys, so only the loaded state equals the backup.
        if let (Some(store), Some(keys), false) = (node.image(), node.keys(), is_compared) {
            is_compared = true;
            let expected = if state.store.is_migrating() { &written } else { state };
            compare_stores([store, &written.store], [keys, &keys_of(expected)])
                .and_then(|()| compare_v2_data(store, &state.store))
                .map_err(|cause| format!("the restored member differs: {cause} in the backup"))?;
        }
        for output in outputs {
            match output {
                Output::Disk(op) => inputs.extend(disk.perform(op).map(Input::Disk)),
                Output::Compute { call, task } => {
                    let result = task.run_with_files(|path, _| disk.files().read_uncached(path));
                    inputs.push_back(Input::Computed { call, result });
                }
                Output::Listen { .. } => inputs.push_back(Input::Listening { result: Ok(()) }),
                Output::Publish(view) if view.ready && view.leader.is_some() => {
                    if !std::mem::replace(&mut has_served, true) {
                        check_view(&view, header, state)?;
                    }
                    if view.cluster.nonce.is_some() || view.store.is_migrating() {
                        return Ok(view);
                    }
                }
                Output::Halt(exit) => return Err(format!("the restored member exits: {exit:?}")),
                _ => {}
            }
        }
        if inputs.is_empty() {
            let timer = node.deadline().map_or(now.mono, |(at, _)| at);
            now.mono = timer.max(now.mono + Duration::from_millis(1));
        }
    }
    Err("the restored member does not become ready".to_owned())
}

pub(crate) fn write_directory(
    content: DataDirContent,
    state: StateSnapshot,
    rng: &mut SimRng,
) -> Result<Disk, String> {
    let (mut disk, mut ops) = (Disk::default(), DiskOps::default());
    let mut writer =
        DataDirWriter::begin(content, rng.seed(), SEGMENT_BYTES, &mut ops).with_state(Some(state));
    loop {
        let results: Vec<_> = ops.drain().filter_map(|op| disk.perform(op)).collect();
        if results.is_empty() {
            return Err("the restore waits, but no disk operation is under way".to_owned());
        }
        for done in results {
            if writer.handle(&done, &mut ops).map_err(|refusal| refusal.message)? {
                return Ok(disk);
            }
        }
    }
}

fn compare_v2_data(here: &StoreImage, there: &StoreImage) -> Result<(), String> {
    for dir in V2_DATA {
        let [here, there] = [here, there].map(|it| it.read(dir, true).ok().map(|event| event.node));
        if here != there {
            return Err(format!("{here:?} here, and {there:?}"));
        }
    }
    Ok(())
}

/// Checks that the member has the users of the backup, but neither its revisions nor its identity.
fn check_view(view: &View, header: &BackupHeader, state: &StateSnapshot) -> Result<(), String> {
    let (members, removed) = (view.cluster.members.len(), view.cluster.removed.len());
    if view.cluster_id == Some(header.cluster) || (members, removed) != (1, 0) {
        return Err(format!("the restored cluster {:?} is {:?}", view.cluster_id, view.cluster));
    }
    if view.keys.compacted() <= keys_of(state).revision()
        || view.store.history().start() <= state.store.index() + 1000
    {
        return Err(format!("the restored member serves {:?} without a raise", view.keys));
    }
    match &state.v3 {
        Some(v3) if view.users != v3.users => {
            Err(format!("the restored member has {:?}, and the backup {:?}", view.users, v3.users))
        }
        _ => Ok(()),
    }
}

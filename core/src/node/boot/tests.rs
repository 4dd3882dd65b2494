//! Tests what a start reports: why it waits, and damaged files in both layouts of a directory.

mod peers;
mod resumed;
mod stray;

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::base::corruption::CheckEvent;
use crate::base::disk::DiskOps;
use crate::base::disk::mock::MockDisk;
use crate::base::error::Refusal;
use crate::base::failure::FailureKind;
use crate::base::http::CallResponse;
use crate::base::id::{LogOwner, MemberId};
use crate::base::note::Note;
use crate::base::repair::RepairEvent;
use crate::base::time::{Duration, Instant, Now, WallTime};
use crate::config::{Config, Settings};
use crate::interface::{Exit, FailureCause, Input, Output, View};
use crate::node::Node;
use crate::state::cluster::identity::Nonce;
use crate::state::cluster::json;
use crate::state::cluster::list::InitialCluster;
use crate::state::v2::auth::new_root;
use crate::storage::disk_state::{IDENTITY, PEERS, PROXY, REGISTRATION, WAL};
use crate::storage::layout::DirLayout;
use crate::storage::origin;
use crate::storage::roster::Roster;
use crate::storage::wal::MIN_SEGMENT_BYTES;

/// Each layout, with the real name of its main directory.
const LAYOUTS: [(DirLayout, &str); 2] =
    [(DirLayout::Legacy, "quorate"), (DirLayout::Member, "member")];

const RUN_TIME: Duration = Duration::from_secs(3);

/// Runs a node for a while, and returns its log events and its exit. No peer responds. The disk
/// keeps the paths of the operations, which are the same in both layouts.
fn run(settings: Settings, layout: DirLayout, disk: &mut MockDisk) -> (Vec<Note>, Option<Exit>) {
    run_with_contact(settings, layout, disk, None)
}

/// Like [`run`]. The member `contact` keeps contacting the node.
fn run_with_contact(
    settings: Settings,
    layout: DirLayout,
    disk: &mut MockDisk,
    contact: Option<MemberId>,
) -> (Vec<Note>, Option<Exit>) {
    let Run { notes, exit, .. } = run_among(settings, layout, disk, contact, |_| None);
    (notes, exit)
}

/// What a node has reported.
#[derive(Default)]
struct Run {
    notes: Vec<Note>,
    exit: Option<Exit>,
    /// The last view.
    view: Option<Arc<View>>,
}

/// Like [`run_with_contact`]. `respond` gives the response at a URL, if a peer runs there.
fn run_among(
    settings: Settings,
    layout: DirLayout,
    disk: &mut MockDisk,
    contact: Option<MemberId>,
    respond: impl Fn(&str) -> Option<CallResponse>,
) -> Run {
    let mut settings = settings.flag("data-dir", "dir");
    settings.layout_found(layout);
    let mut config = Config::validate(settings, [7; 32]).unwrap();
    config.storage.wal_segment_bytes = MIN_SEGMENT_BYTES;
    let mut now = Now { mono: Instant::from_nanos(1), wall: WallTime::from_unix_nanos(1) };
    let end = now.mono + RUN_TIME;
    let mut node = Node::new(config, [1; 32], now);
    let (mut inputs, mut run) = (VecDeque::new(), Run::default());
    disk.kill_process();
    while now.mono < end {
        let input = inputs.pop_front().unwrap_or_else(|| {
            now.mono = now.mono.max(node.deadline().map_or(end, |(at, _)| at));
            Input::Wake
        });
        let mut outputs = Vec::new();
        if let Some(from) = contact {
            node.handle(now, Input::Unlisted { from }, &mut outputs);
        }
        node.handle(now, input, &mut outputs);
        for output in outputs {
            match output {
                Output::Disk(op) => disk.push(op),
                Output::Listen { .. } => inputs.push_back(Input::Listening { result: Ok(()) }),
                Output::Http { call, request } => {
                    let result = respond(&request.url).ok_or_else(|| "refused".into());
                    inputs.push_back(Input::Http { call, result });
                }
                Output::Note(note) => run.notes.push(note),
                Output::Publish(view) => run.view = Some(view),
                Output::Halt(exit) => return Run { exit: Some(exit), ..run },
                _ => {}
            }
        }
        inputs.extend(disk.run_all().into_iter().map(Input::Disk));
    }
    run
}

/// The settings for flags in the form `NAME=VALUE`.
fn settings(flags: &[&str]) -> Settings {
    let pairs = flags.iter().map(|flag| flag.split_once('=').unwrap());
    pairs.fold(Settings::new(), |settings, (flag, value)| settings.flag(flag, value))
}

/// The directory of the only member of a cluster, after its first run.
fn used_disk(layout: DirLayout) -> MockDisk {
    let mut disk = MockDisk::default();
    let (notes, exit) = run(Settings::new(), layout, &mut disk);
    assert!(exit.is_none() && notes.contains(&Note::Formed), "{exit:?}, {notes:?}");
    disk
}

fn damage(disk: &mut MockDisk, path: &str) {
    disk.add_durable(path, b"damaged");
}

fn refusal(settings: Settings, layout: DirLayout, disk: &mut MockDisk) -> (Refusal, FailureCause) {
    match run(settings, layout, disk) {
        (_, Some(Exit::Refused(refusal, cause))) => (refusal, cause),
        other => panic!("the start is not refused: {other:?}"),
    }
}

const fn damage_of(kind: FailureKind) -> FailureCause {
    FailureCause { kind, needs_replacement: true }
}

/// Damages the first file of the log, and returns its name.
fn damage_log(disk: &mut MockDisk) -> String {
    let name = disk.list(WAL).into_iter().find(|it| it.name.ends_with(".wal")).unwrap().name;
    let path = format!("{WAL}/{name}");
    let mut file = disk.read(&path).to_vec();
    file[20] ^= 1;
    // The header alone could be rebuilt, so the first entry is damaged too.
    file[320] ^= 1;
    disk.add_durable(&path, &file);
    name
}

#[test]
fn damaged_identity_of_a_single_member_is_named_by_its_real_path() {
    for (layout, root) in LAYOUTS {
        let mut disk = used_disk(layout);
        damage(&mut disk, IDENTITY);
        let (refusal, cause) = refusal(Settings::new(), layout, &mut disk);
        let message = format!("the file {root}/identity in the data directory is damaged");
        assert_eq!((refusal.message, cause), (message, damage_of(FailureKind::DamagedIdentity)));
    }
}

#[test]
fn damaged_advisory_file_is_written_again() {
    for (layout, root) in LAYOUTS {
        for (path, name) in [(PEERS, "peers"), (origin::PATH, "origin")] {
            let mut disk = used_disk(layout);
            damage(&mut disk, path);
            let (notes, exit) = run(Settings::new(), layout, &mut disk);
            let event = RepairEvent::Damaged { path: format!("{root}/{name}") };
            assert!(
                exit.is_none() && notes.contains(&Note::CorruptionCheck(CheckEvent::Repair(event))),
                "{exit:?}, {notes:?}"
            );
            assert!(disk.read(path).starts_with(b"QUOR"), "{name}");
        }
    }
}

#[test]
fn damaged_file_of_a_first_start_is_named_by_its_real_path() {
    let discovery = || Settings::new().flag("discovery", "http://service.example/token");
    for (settings, path, real_path) in [
        (discovery(), REGISTRATION, "member/registration"),
        (Settings::new(), PROXY, "member/quorate.proxy"),
    ] {
        let mut disk = MockDisk::default();
        damage(&mut disk, path);
        let (refusal, cause) = refusal(settings, DirLayout::Member, &mut disk);
        let message = format!("the file {real_path} in the data directory is damaged");
        assert_eq!((refusal.message, cause), (message, damage_of(FailureKind::Other)));
    }
}

#[test]
fn damaged_log_is_named_by_its_real_path_before_the_remedies() {
    for (layout, root) in LAYOUTS {
        let mut disk = used_disk(layout);
        let name = damage_log(&mut disk);
        let (refusal, cause) = refusal(Settings::new(), layout, &mut disk);
        let message = format!("{root}/wal/{name}: the header of the segment is damaged");
        assert_eq!((&refusal.message, cause), (&message, damage_of(FailureKind::DamagedLogHeader)));
        let [.., remedy, join, restore, salvage] = &refusal.hints[..] else {
            panic!("{refusal:?}");
        };
        assert!(remedy.starts_with("nothing was changed; replace the member"), "{remedy}");
        assert!(join.contains("quorate join") && restore.contains("quorate restore"));
        assert!(salvage.contains(": quorate salvage dir -to "), "{salvage}");
    }
}

#[test]
fn member_that_waits_for_a_repair_logs_the_real_path() {
    let list = "default=http://localhost:2380,b=http://b:1,c=http://c:1";
    let settings =
        || Settings::new().flag("initial-cluster", list).flag("initial-cluster-form", "majority");
    for (layout, root) in LAYOUTS {
        let mut disk = MockDisk::default();
        let (notes, _) = run(settings(), layout, &mut disk);
        let owner = notes.iter().find_map(|note| match *note {
            Note::BootDecided { member, cluster, .. } => Some(LogOwner { member, cluster }),
            _ => None,
        });
        // A member writes its roster only once it has had a leader.
        let roster = Roster {
            owner: owner.unwrap(),
            nonce: Nonce::new(&[1; 32]),
            wal_dir: None,
            is_reset: false,
            members_index: 0,
            incarnation: None,
            is_marked_migrating: false,
            required_secret: None,
            members: json::encode_members(
                &InitialCluster::parse(list).unwrap().members("etcd-cluster"),
            ),
        };
        let mut ops = DiskOps::default();
        let mut file = roster.write(&mut ops);
        disk.submit(&mut ops);
        while let Some(done) = disk.run_all().pop() {
            file.done(done.ticket, &mut ops);
            disk.submit(&mut ops);
        }
        let name = damage_log(&mut disk);
        let (notes, exit) = run(settings(), layout, &mut disk);
        let cause = format!("{root}/wal/{name}: the header of the segment is damaged");
        let waiting = Note::CorruptionCheck(CheckEvent::Repair(RepairEvent::Waiting { cause }));
        assert!(exit.is_none() && notes.contains(&waiting), "{exit:?}, {notes:?}");
    }
}

#[test]
fn damaged_root_password_is_logged_with_its_real_path() {
    for (layout, root) in LAYOUTS {
        let mut disk = used_disk(layout);
        damage(&mut disk, new_root::PATH);
        let (notes, _) = run(Settings::new(), layout, &mut disk);
        let cause = format!("the file {root}/new-root in the data directory is damaged");
        assert!(notes.contains(&Note::RootUnchanged { cause }), "{notes:?}");
    }
}

#[test]
fn wait_to_form_is_blocked_only_after_a_contact_from_an_unlisted_member() {
    let list = "default=http://localhost:2380,b=http://b:1";
    for contact in [None, Some(MemberId(9))] {
        let settings = Settings::new().flag("initial-cluster", list);
        let (notes, _) =
            run_with_contact(settings, DirLayout::Member, &mut MockDisk::default(), contact);
        let waits = Vec::from_iter(notes.iter().filter(|note| note.readiness().is_some()));
        match (contact, &waits[..]) {
            (None, [Note::WaitingToForm { .. }]) | (Some(_), [Note::FormingBlocked { .. }]) => {}
            other => panic!("{other:?}"),
        }
    }
}

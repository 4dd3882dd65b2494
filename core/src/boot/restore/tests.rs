//! A member that was ended right after its first start.

use alloc::string::String;
use alloc::vec;

use super::*;
use crate::base::disk::double::Disk;
use crate::base::id::{ClusterId, MemberId};
use crate::base::url::Url;
use crate::config::Settings;
use crate::interface::Effects;

/// Carries out what waits, until nothing follows from the results.
fn settle(disk: &mut Disk, script: &mut Script, mut handle: impl FnMut(&Done, &mut Script)) {
    loop {
        disk.take(script);
        if !disk.is_busy() {
            return;
        }
        disk.finish().iter().for_each(|done| handle(done, script));
    }
}

fn load(config: &Config, disk: &Disk) -> Loaded {
    let mut script = Script::default();
    let mut restore = Restore::begin(config, &mut script);
    loop {
        for op in script.drain().collect::<Vec<Op>>() {
            let (ticket, found) = match op {
                Op::List { path, ticket } => (ticket, Found::Entries(disk.list(&path))),
                Op::Read { path, ticket } => (ticket, Found::Bytes(disk.read(&path))),
                op => panic!("nothing is changed yet: {op:?}"),
            };
            let done = Done { ticket, result: Ok(found) };
            let (mut calls, mut out) = (0, Vec::new());
            let mut fx = Effects::new(&mut script, &mut calls, &mut out);
            let handled = restore.handle(Completion::Disk(&done), &mut fx);
            if let Some(loaded) = handled.expect("all files are sound") {
                return loaded;
            }
        }
    }
}

#[test]
fn a_member_that_joined_knows_the_others_before_its_log_does() {
    let mut config = Config::validate(Settings::new(), [7; 32]).unwrap();
    config.wal_segment_bytes = wal::MIN_SEGMENT_BYTES;
    let member = |id, learner| Member {
        id: MemberId(id),
        name: String::new(),
        peer_urls: vec![Url::parse("http://h:1").unwrap()],
        client_urls: Vec::new(),
        learner,
    };
    let members = vec![member(1, true), member(2, false)];
    let (mut disk, mut script) = (Disk::default(), Script::default());
    let mut file = told::write(&members, &mut script);
    settle(&mut disk, &mut script, |done, script| {
        file.done(done.ticket, script);
    });
    let owner = Owner { member: MemberId(1), cluster: ClusterId(9) };
    let (start, base) = (HardState::default(), LogId::default());
    let mut log = Wal::create(owner, 1, wal::MIN_SEGMENT_BYTES, start, base, &mut script);
    // It has heard of a term, but of no entry.
    let hard_state = Some(HardState { term: 3, ..start });
    log.append(&wal::Batch { hard_state, ..wal::Batch::default() }, &mut script);
    settle(&mut disk, &mut script, |done, script| {
        log.handle(done, script);
    });
    let Loaded::Member(found) = load(&config, &disk) else { panic!("it has taken part") };
    assert_eq!((found.hard.term, found.told), (3, members));
}

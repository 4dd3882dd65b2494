//! The example from the crate documentation of the first release still compiles and works.

use quorate_core::config::{Config, Settings};
use quorate_core::disk::{DiskError, DiskErrorKind, Done, Found, Op};
use quorate_core::time::{Instant, Now, Wall};
use quorate_core::{Input, Node, Output};

/// Answers a disk operation as an empty disk that never fails would.
#[expect(clippy::needless_pass_by_value, reason = "as the documentation had it")]
fn carry_out(op: Op) -> Option<Done> {
    let (ticket, found) = match op {
        Op::List { ticket, .. } => (ticket, Ok(Found::Entries(Vec::new()))),
        Op::Read { ticket, .. } => {
            let message = "no such file".to_string();
            (ticket, Err(DiskError { kind: DiskErrorKind::NotFound, message }))
        }
        Op::Lock { ticket }
        | Op::Preallocate { ticket, .. }
        | Op::Sync { ticket, .. }
        | Op::SyncDir { ticket, .. } => (ticket, Ok(Found::Nothing)),
        _ => return None,
    };
    Some(Done { ticket, result: found })
}

#[test]
fn released_example_elects_a_leader() {
    let settings = Settings::default().flag("name", "infra0");
    let config = Config::validate(settings, [7; 32]).unwrap();
    let mut now = Now { mono: Instant::default(), wall: Wall::from_unix_nanos(1_000_000_000) };
    let mut node = Node::new(config, [1; 32], now);
    let mut inputs = Vec::new();
    let mut leader = None;

    while leader.is_none() {
        let mut outputs = Vec::new();
        for input in inputs.drain(..).chain([Input::Wake]) {
            node.handle(now, input, &mut outputs);
        }
        for output in outputs {
            match output {
                Output::Disk(op) => inputs.extend(carry_out(op).map(Input::Disk)),
                Output::Listen { .. } => inputs.push(Input::Listening { result: Ok(()) }),
                Output::Publish(view) => leader = view.leader,
                _ => {}
            }
        }
        if inputs.is_empty() {
            let (due, _why) = node.deadline().expect("it waits for something");
            now.mono = now.mono.max(due);
        }
    }
    assert_eq!(leader, node.inspect().map(|inside| inside.raft.id()));
}

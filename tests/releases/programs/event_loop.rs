//! The example in the crate documentation of `quorate-core`.

use quorate_core::config::{Config, Settings};
use quorate_core::base::disk::{DiskError, DiskErrorKind, Op, OpOutput, OpResult};
use quorate_core::base::time::{Instant, Now, WallTime};
use quorate_core::{Input, Node, Output};

/// Completes a disk operation on an empty disk that never fails.
fn execute(op: Op) -> Option<OpResult> {
    let (ticket, result) = match op {
        Op::List { ticket, .. } => (ticket, Ok(OpOutput::Entries(Vec::new()))),
        Op::Read { ticket, .. } => {
            let message = "no such file".to_string();
            (ticket, Err(DiskError { kind: DiskErrorKind::NotFound, message }))
        }
        Op::Lock { ticket }
        | Op::Preallocate { ticket, .. }
        | Op::Sync { ticket, .. }
        | Op::SyncDir { ticket, .. } => (ticket, Ok(OpOutput::Nothing)),
        _ => return None,
    };
    Some(OpResult { ticket, result })
}

#[test]
fn documented_loop_elects_a_leader() {
    let settings = Settings::default().flag("name", "infra0");
    let config = Config::validate(settings, [7; 32]).unwrap();
    let mut now = Now { mono: Instant::default(), wall: WallTime::from_unix_nanos(1_000_000_000) };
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
                Output::Disk(op) => inputs.extend(execute(op).map(Input::Disk)),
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
    assert_eq!(leader, node.inspect().map(|member| member.raft.id()));
}

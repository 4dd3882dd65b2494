use quorate_core::base::id::{LogId, MemberId};
use quorate_core::raft::{Body, Message};

use super::*;

fn entry(actor: Actor, event: Traced) -> TraceEntry {
    TraceEntry { time: 12_034_887_120, actor, event }
}

fn message() -> Box<Message> {
    let prev = LogId { index: 7, term: 2 };
    let body = Body::Append { prev, entries: Vec::new(), commit: 5 };
    Box::new(Message { from: MemberId(1), to: MemberId(2), term: 3, body })
}

#[test]
fn lines_have_four_columns() {
    let send = entry(Actor::Node(1), Traced::Send { to: Some(0), message: message() });
    assert_eq!(
        TraceLine(&send).to_string(),
        " 12.034887120 n1    send     to n0 term 3 append after 7 of term 2 up to 7, commit 5"
    );
    let sent = 12_000_001_000;
    let receive = entry(Actor::Node(0), Traced::Receive { from: 1, sent, message: message() });
    assert_eq!(
        TraceLine(&receive).to_string(),
        " 12.034887120 n0    receive  from n1 sent 12.000001 term 3 append after 7 of term 2 up to \
         7, commit 5"
    );
    let liveness_begin = entry(Actor::World, Traced::LivenessBegin(vec![0, 2]));
    assert_eq!(
        TraceLine(&liveness_begin).to_string(),
        " 12.034887120       calm     healthy: [0, 2]"
    );
}

#[test]
fn disabled_recorder_builds_no_events() {
    let off = Recorder::new(false);
    off.record(1, Actor::World, || unreachable!("the recorder is off"));
    assert_eq!(off.take(), []);
    let on = Recorder::new(true);
    let copy = on.clone();
    copy.record(1, Actor::Node(0), || Traced::Pause);
    assert_eq!(on.take(), [TraceEntry { time: 1, actor: Actor::Node(0), event: Traced::Pause }]);
    assert_eq!(copy.take(), []);
}

#[test]
fn brief_truncates_at_a_character_boundary() {
    let text = brief(&"ä".repeat(400));
    assert!(text.ends_with('…') && text.len() <= 303, "{text}");
    assert_eq!(brief(&1), "1");
}

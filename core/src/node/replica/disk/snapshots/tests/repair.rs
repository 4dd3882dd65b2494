//! Tests a member that replaces a damaged segment.

use super::*;

#[test]
fn late_verdict_of_the_scrubber_starts_no_second_repair() {
    let repairs_after_a_minute = |member: &mut Member| {
        (0..60).for_each(|_| member.pass(SECOND));
        member.view.status.activity.repairs
    };
    let mut member = Member::start(settings().flag("corrupt-check-time", "10s"));
    member.receive(&member.etcd_body(&keys(1))).unwrap();
    member.lose_scrubbed_segment();
    assert_eq!(repairs_after_a_minute(&mut member), 1, "a listing finds the loss");
    member.deliver_late_verdict();
    assert_eq!(repairs_after_a_minute(&mut member), 1);
}

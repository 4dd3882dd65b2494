use super::*;
use crate::report::record::{Actor, Traced};

fn script(text: &str) -> Script {
    Script::parse(text).expect("a valid script")
}

#[test]
fn comments_blanks_and_line_endings_do_not_matter() {
    let clean = script("finds Bug by ttl\nmembers a b\nspares c\nset tls=1\nadd c via a auto");
    let untidy = "\u{feff}finds Bug by ttl\r\n members\ta  b # c\r\nspares c\r\nset tls=1\r\n\
                  add c  via a auto\r\n\r\n# the end";
    assert_eq!(script(untidy), clean);
    assert_eq!((clean.options.members, clean.options.spares, clean.options.tls), (2, 1, 1));
    assert_eq!(clean.finds, [("Bug".to_owned(), "ttl".to_owned())]);
}

#[test]
fn invalid_line_is_rejected_with_its_number() {
    let table = [
        ("kill c", "unknown step, role or argument; the roles are a, b"),
        ("kill a c", "unknown step"),
        ("explode a", "unknown step"),
        ("cut a from", "unknown step"),
        ("add a via b soon", "unknown step"),
        ("wait a notes Ready", "\"notes\" is not a kind of event"),
        ("sleep 5", "\"5\" is not a time"),
        ("put a size=3", "\"size=3\" is not count=N"),
        ("set speed=1", "there is no option \"speed\""),
        ("set members=3", "roles set that"),
        ("spares a", "\"a\" is already a role"),
        ("finds Bug by script", "a stuck script finds no bug"),
    ];
    for (line, cause) in table {
        let error = Script::parse(&format!("members a b\n\n{line}")).expect_err(line);
        assert!(error.starts_with(&format!("line 3: {cause}")), "{line}: {error}");
    }
    assert!(Script::parse("settle").is_err(), "there are no members");
    assert!(Script::parse("members a").is_err(), "there are no steps");
}

#[test]
fn step_that_never_fires_fails_the_run() {
    let table = [
        ("wait a note BroughtBack", STUCK),
        ("expect a note BroughtBack", EXPECTATION),
        ("start a", STUCK),
        ("restore a", STUCK),
    ];
    for (step, oracle) in table {
        let script = script(&format!("members a\nsettle a\n{step}"));
        let error = script.check(1, None).expect_err(step);
        assert!(error.contains(&format!("{oracle}: line 3, `{step}`")), "{error}");
    }
}

#[test]
fn check_demands_the_named_oracle() {
    let clean = script("members a\nsettle a");
    assert_eq!(clean.check(1, None), Ok(()));
    assert_eq!(clean.check(1, Some("ttl")), Err("ttl does not fire".to_owned()));
    let failing = script("members a\nexpect a note BroughtBack");
    assert_eq!(failing.check(1, Some(EXPECTATION)), Ok(()));
    assert!(failing.check(1, Some("ttl")).is_err());
}

#[test]
fn role_goes_to_the_host_that_fires_its_trigger() {
    // The others must be a quorum, although the first election can precede a founder's start.
    let script = script("members a b c d leader\nwait leader note BecameLeader\nkill leader");
    let trace = script.run(1, true).recording;
    let elected = Trigger::parse(&["note", "BecameLeader"]).expect("a trigger");
    let elected = trace.iter().find(|entry| elected.matches(&entry.event)).expect("an election");
    let killed = trace.iter().find(|entry| matches!(entry.event, Traced::Terminated(_)));
    assert_eq!(killed.map(|entry| (entry.time, entry.actor)), Some((elected.time, elected.actor)));
    let stays_down =
        |entry: &&crate::report::record::TraceEntry| match (&entry.event, elected.actor) {
            (Traced::LivenessBegin(healthy), Actor::Node(host)) => !healthy.contains(&host),
            _ => false,
        };
    assert_eq!(trace.iter().filter(stays_down).count(), 1);
}

#[test]
fn recording_does_not_change_a_run() {
    let script = script("members a b c\nsettle a b c\nrestart a\nwait a note Ready");
    assert_eq!(script.run(1, true).digest, script.run(1, false).digest);
    assert_ne!(script.run(1, false).digest, script.run(2, false).digest);
}

//! Tests that command lines are parsed as `etcdctl` parses them.

use super::*;
use crate::commands::{COMMANDS, GLOBAL_FLAGS, find};

/// Returns the global flags of a command line, and the command's flags and arguments.
fn parse_line(text: &str) -> Result<(ParsedArgs, ParsedArgs), String> {
    let args: Vec<String> = text.split(' ').map(str::to_owned).collect();
    let (mut global, rest) = parse_global(&GLOBAL_FLAGS, &args)?;
    let command = find(&COMMANDS, &rest[0]).expect("there is such a command");
    let parsed = parse_command(command, &GLOBAL_FLAGS, &rest[1..], &mut global)?;
    Ok((global, parsed))
}

#[test]
fn flags_may_follow_the_arguments() {
    for text in ["set /a b --ttl 5", "set --ttl 5 /a b", "set /a -ttl=5 b", "set --ttl=5 -- /a b"] {
        let (_, parsed) = parse_line(text).unwrap();
        assert_eq!(
            (parsed.number("ttl"), parsed.arguments.join(" ")),
            (5, "/a b".into()),
            "{text}"
        );
    }
}

#[test]
fn value_may_begin_with_a_dash() {
    for (text, value) in
        [("set /a -5", "-5"), ("set /a -- -5", "-5"), ("set /a --no-sync", "--no-sync")]
    {
        assert_eq!(parse_line(text).unwrap().1.arguments, ["/a", value], "{text}");
    }
}

#[test]
fn global_flags_may_follow_the_command() {
    for text in [
        "--endpoints x get /a",
        "get --endpoints x /a",
        "get /a --endpoints=x",
        "set /a b --endpoints x",
    ] {
        assert_eq!(parse_line(text).unwrap().0.value("endpoints"), Some("x"), "{text}");
    }
}

#[test]
fn exec_watch_passes_trailing_flags_to_its_command() {
    for (text, arguments) in [
        ("exec-watch /a -- sh -c x", "/a sh -c x"),
        ("exec-watch --recursive /a sh -c x", "/a sh -c x"),
        ("exec-watch /a --recursive -- env", "/a env"),
    ] {
        assert_eq!(parse_line(text).unwrap().1.arguments.join(" "), arguments, "{text}");
    }
}

#[test]
fn flag_errors_match_go_messages() {
    for (text, cause) in [
        ("get --bad /a", "flag provided but not defined: -bad"),
        ("--bad get /a", "flag provided but not defined: -bad"),
        ("get ---sort /a", "bad flag syntax: ---sort"),
        ("set /a b --ttl", "flag needs an argument: -ttl"),
        ("set /a b --ttl x", "invalid value \"x\" for flag -ttl: parse error"),
        (
            "set /a b --ttl 99999999999999999999",
            "invalid value \"99999999999999999999\" for flag -ttl: value out of range",
        ),
        ("get --quorum=maybe /a", "invalid boolean value \"maybe\" for -quorum: parse error"),
        ("--timeout 1 get /a", "invalid value \"1\" for flag -timeout: parse error"),
        ("get -q --quorum /a", "Cannot use two forms of the same flag: q quorum"),
    ] {
        assert_eq!(parse_line(text).map(drop), Err(cause.to_owned()), "{text}");
    }
}

#[test]
fn numbers_parse_as_in_go() {
    for (text, value) in [("10", 10), ("0x10", 16), ("010", 8), ("0b11", 3), ("-7", -7), ("+7", 7)]
    {
        assert_eq!(parse_int(text), Ok(value), "{text}");
    }
    assert!(parse_int("").is_err() && parse_int("0x").is_err() && parse_int("1_0").is_err());
}

#[test]
fn durations_parse_as_in_go() {
    for (text, millis) in
        [("2s", 2_000), ("300ms", 300), ("1m30s", 90_000), ("1.5h", 5_400_000), ("0", 0)]
    {
        assert_eq!(parse_duration(text), Some(Duration::from_millis(millis)), "{text}");
    }
    for text in ["", "1", "s", "1x", "-1s", "1s2", "1..s"] {
        assert_eq!(parse_duration(text), None, "{text}");
    }
}

//! Tests that all commands have the same help and the same errors, and generates their reference.

use std::fmt::Write as _;

use crate::support::QUORATE;
use crate::support::cluster::clean_command;
use crate::support::generated::assert_generated;

/// The commands of `etcdctl`, whose errors keep its prefix and its status.
const OF_ETCDCTL: &str = "put get del txn watch compaction lease lock elect member endpoint alarm \
                          snapshot move-leader defrag downgrade user role auth";
/// Quorate's own commands that were released with the statuses of `etcdctl`.
const WITH_ITS_STATUSES: [&str; 3] = ["status", "history", "revert"];

/// Returns the exit status, the standard output and the standard error.
fn quorate(line: &str) -> (Option<i32>, String, String) {
    let dir = tempfile::tempdir().expect("a directory for the test");
    let mut command = clean_command(QUORATE);
    let output = command.args(line.split_whitespace()).current_dir(dir.path()).output();
    let output = output.expect("the command runs");
    assert_eq!(dir.path().read_dir().expect("it is listed").count(), 0, "{line} left files");
    let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

fn printed(line: &str) -> String {
    let (status, stdout, stderr) = quorate(line);
    assert_eq!((status, stderr.as_str()), (Some(0), ""), "{line}");
    stdout
}

/// Returns the section of a help page that has this heading.
fn section<'a>(help: &'a str, heading: &str) -> Option<&'a str> {
    help.split("\n\n").find(|it| it.starts_with(&format!("{heading}:\n"))).map(str::trim_end)
}

/// Returns the first word of each row of a section.
fn names<'a>(help: &'a str, heading: &str) -> Vec<&'a str> {
    let rows = section(help, heading).unwrap_or_default().lines().skip(1);
    let rows = rows.filter(|row| !row.starts_with("    "));
    rows.filter_map(|row| row.trim_start().split([' ', ',']).next()).collect()
}

/// Returns the name and the help of each command that `help` lists, and of their subcommands.
fn commands_below(path: &str, help: &str, heading: &str) -> Vec<(String, String)> {
    let mut commands = Vec::new();
    for name in names(help, heading) {
        let path = format!("{path} {name}").trim_start().to_owned();
        // As in etcdctl for v2, it takes `--help` for the name of a command.
        if path == "ctl help" {
            continue;
        }
        let help = printed(&format!("{path} --help"));
        let below = ["Commands", "COMMANDS"].map(|heading| commands_below(&path, &help, heading));
        commands.push((path, help));
        commands.extend(below.concat());
    }
    commands
}

fn all_commands() -> Vec<(String, String)> {
    let commands = commands_below("", &printed("--help"), "Commands");
    for expected in ["backup", "lease grant", "migrate check", "revert", "man"] {
        assert!(commands.iter().any(|(name, _)| name == expected), "{expected} is not listed");
    }
    commands
}

#[test]
#[ignore = "slow"]
fn all_commands_have_the_same_help_and_errors() {
    for (name, help) in all_commands() {
        for line in [format!("{name} -help"), format!("help {name}")] {
            assert_eq!(printed(&line), help, "{line}");
        }
        // `quorate ctl` has the help and the errors of etcdctl for v2.
        if name == "ctl" {
            continue;
        }
        let usage = help.split("\n\n").nth(1).unwrap_or_default();
        assert!(usage.starts_with(&format!("Usage: quorate {name}")), "{help}");
        assert!(help.lines().all(|line| line.len() <= 100), "{help}");
        if section(&help, "Commands").is_some() {
            continue;
        }
        assert!(names(&help, "Flags").contains(&"-h"), "{help}");
        // These two were released as ignoring any flag.
        if name == "version" || name == "help" {
            continue;
        }
        let first = name.split(' ').next().unwrap_or_default();
        let (prefix, expected) = match first {
            _ if OF_ETCDCTL.split_whitespace().any(|it| it == first) => ("Error: ", 1),
            _ if WITH_ITS_STATUSES.contains(&first) => ("quorate: ", 1),
            _ => ("quorate: ", 2),
        };
        assert!(names(&help, "Exit status").contains(&&*expected.to_string()), "{help}");
        let start = if usage.contains(" start ") { "start" } else { "" };
        for flag in ["-zzz", "--zzz"] {
            let (status, stdout, stderr) = quorate(&format!("{name} {start} {flag}"));
            assert_eq!((status, stdout.as_str()), (Some(expected), ""), "{name}: {stderr}");
            let lines: Vec<_> = stderr.lines().collect();
            assert!(lines[0].starts_with(prefix), "{name}: {stderr}");
            assert!(lines[1..].iter().all(|it| it.starts_with("  hint: ")), "{name}: {stderr}");
            assert!(stderr.ends_with(&format!("hint: see 'quorate {name} --help'\n")), "{stderr}");
        }
    }
}

#[test]
fn short_help_of_each_command_fits_on_two_screens_and_has_an_example() {
    for (name, full) in all_commands() {
        let help = printed(&format!("{name} -h"));
        assert!(help.lines().count() <= 48, "{help}");
        assert!(help.lines().all(|line| line.len() <= 100), "{help}");
        let examples = section(&help, "Examples").unwrap_or_default();
        assert!(
            examples.contains(&format!("\n  quorate {name}")),
            "add an example of {name} to shell/ctl/src/page/short.rs"
        );
        // The examples of a group are checked with its commands.
        if section(&full, "Commands").is_some() {
            continue;
        }
        let flags = section(&help, "Flags").unwrap_or_default();
        for flag in examples.split_whitespace().filter(|it| it.starts_with("--") && *it != "--") {
            assert!(flags.split_whitespace().any(|it| it == flag), "{flag} is unknown: {help}");
        }
        assert!(flags.is_empty() || help.contains(&format!("'quorate {name} --help'")), "{help}");
    }
}

#[test]
fn missing_argument_is_refused_with_a_hint() {
    for (name, prefix, expected) in [
        ("backup", "quorate: ", 2),
        ("restore", "quorate: ", 2),
        ("import", "quorate: ", 2),
        ("verify", "quorate: ", 2),
        ("salvage", "quorate: ", 2),
        ("replay", "quorate: ", 2),
        ("migrate back", "quorate: ", 2),
        ("history", "quorate: ", 128),
        ("revert", "quorate: ", 128),
        ("snapshot status", "Error: ", 128),
    ] {
        let (status, _, stderr) = quorate(name);
        assert_eq!(status, Some(expected), "{name}: {stderr}");
        assert!(stderr.starts_with(prefix) && stderr.contains("\n  hint: "), "{name}: {stderr}");
    }
}

#[test]
fn reference_of_commands_is_current() {
    let (put, ctl) = (printed("put --help"), printed("ctl --help"));
    let shared = ["Global flags", "Exit status"].map(|it| section(&put, it).expect("it is there"));
    let mut text = format!(
        "## Shared by the client's commands\n\nA command below that omits one of these sections \
         has it as shown here.\n\n```text\n{}\n```\n",
        shared.join("\n\n")
    );
    let v2 = commands_below("ctl", &ctl, "V2 COMMANDS");
    let (ctl, others): (Vec<_>, Vec<_>) = all_commands().into_iter().partition(|it| it.0 == "ctl");
    for (name, help) in others.into_iter().chain(ctl).chain(v2) {
        let parts = help.split("\n\n").map(str::trim_end).filter(|it| !shared.contains(it));
        // The version would make the page stale with each release.
        let parts = parts.filter(|it| !it.starts_with("VERSION:")).map(|part| match part {
            _ if part.starts_with("Member flags:") && part.lines().count() > 100 => {
                "Member flags: nearly all; see flags.md."
            }
            _ => part,
        });
        let page = parts.collect::<Vec<_>>().join("\n\n");
        let page = page.lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
        let page = page.replace(env!("CARGO_PKG_VERSION"), "VERSION");
        let level = "#".repeat(name.split(' ').count() + 1);
        let _ = write!(text, "\n{level} quorate {name}\n\n```text\n{page}\n```\n");
    }
    assert_generated("generated/commands.md", "commands", &text);
}

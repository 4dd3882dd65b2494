//! Runs commands that are expected to exit, and checks their error messages and hints.

use std::fs;
use std::process::{Command, Output};

use serde_json::Value;

use super::cluster::{clean_command, clear_etcd_env};
use super::process::Process;
use super::{QUORATE, binary};

/// How a process exited.
#[derive(Debug)]
pub(crate) struct ProcessExit {
    pub(crate) status: Option<i32>,
    /// Standard output and standard error.
    pub(crate) output: String,
}

/// Runs a command until it exits. For a member, also checks that `quorate explain` predicted the
/// error message and the hints.
pub(crate) fn run(mut command: Command) -> ProcessExit {
    let dir = tempfile::tempdir().expect("a directory for the output");
    clear_etcd_env(&mut command);
    let starts_member =
        command.get_args().next().is_some_and(|arg| arg.as_encoded_bytes()[0] == b'-');
    let is_quorate = command.get_program() == QUORATE || command.get_program() == binary();
    let explanation = (is_quorate && starts_member).then(|| run_explain(&command));
    let mut process = Process::start(command, &dir.path().join("output"));
    let status = process.wait().code();
    let exit = ProcessExit { status, output: process.log() };
    // A dry run assumes that the etcd or the member on its data directory will be stopped.
    let explanation = explanation
        .filter(|_| !exit.output.contains("etcd is still running"))
        .map(|explanation| explanation.filter(|it| it["isRunning"] != true));
    // A decision to wait predicts nothing, because peers may respond later. A malformed command
    // line has no explanation.
    if let Some(explanation) =
        explanation.flatten().filter(|explanation| explanation["decision"] != "wait")
    {
        assert_eq!(refusal_lines(&exit.output), explained_refusal(&explanation), "{exit:?}");
    }
    exit
}

/// Runs `quorate explain -json` with a member's arguments. Returns `None` if they are malformed.
pub(crate) fn run_explain(start: &Command) -> Option<Value> {
    let mut command = clean_command(start.get_program());
    command.args(["explain", "-json"]).args(start.get_args());
    let output = command.output().expect("the command failed to start");
    if output.status.code() == Some(2) {
        return None;
    }
    let explanation: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {command:?} {output:?}"));
    let refuses = explanation["decision"] == "refuse";
    assert_eq!(output.status.code(), Some(refuses.into()), "{explanation:#}");
    Some(explanation)
}

/// Extracts the error message and hints from a member's output.
pub(crate) fn refusal_lines(output: &str) -> Vec<String> {
    let lines = output.lines().skip_while(|line| !line.starts_with("quorate: "));
    let text = |line: &str| {
        let text = line.strip_prefix("quorate: ").or_else(|| line.strip_prefix("  hint: "));
        text.unwrap_or(line).to_owned()
    };
    lines.map(text).collect()
}

/// Extracts the error message and hints from the output of `quorate explain -json`.
pub(crate) fn explained_refusal(explanation: &Value) -> Vec<String> {
    let hints = explanation["hints"].as_array().into_iter().flatten();
    let texts = [&explanation["refusal"]].into_iter().chain(hints);
    texts
        .flat_map(|text| text.as_str().expect("a JSON string").lines())
        .map(str::to_owned)
        .collect()
}

impl ProcessExit {
    /// Checks that it exited with `status` after the line `quorate: <text>` and at least one hint.
    ///
    /// # Panics
    /// If not.
    pub(crate) fn assert_refused(&self, status: i32, text: &str) {
        assert_eq!(self.status, Some(status), "exit status of {self:#?}");
        let line = format!("quorate: {text}");
        let mut lines = self.output.lines().skip_while(|other| !other.starts_with("quorate: "));
        assert_eq!(lines.next(), Some(line.as_str()), "in {self:#?}");
        let hints: Vec<&str> = lines.collect();
        let is_hint = |line: &&str| line.starts_with("  hint: ") && line.len() > 8;
        assert!(!hints.is_empty() && hints.iter().all(is_hint), "hints of {self:#?}");
    }

    /// The hints, without their prefix.
    pub(crate) fn hints(&self) -> Vec<&str> {
        self.output.lines().filter_map(|line| line.strip_prefix("  hint: ")).collect()
    }
}

/// The command or the flags that end the hint with this text.
pub(crate) fn printed<'a>(output: &'a str, hint: &str) -> &'a str {
    let line = output.lines().find(|line| line.contains("hint: ") && line.contains(hint));
    line.and_then(|line| line.rsplit(": ").next()).unwrap_or_else(|| panic!("{hint}: {output}"))
}

/// The first printed command that contains `words`. It is in single quotes, or ends its line.
pub(crate) fn printed_command<'a>(output: &'a str, words: &str) -> &'a str {
    let is_command = |text: &&str| {
        ["quorate ", "etcdctl ", "curl "].iter().any(|program| text.starts_with(program))
            && text.contains(words)
    };
    let found = output.lines().find_map(|line| {
        let end = line.trim().rsplit(": ").take(1);
        end.chain(line.split('\'')).find(is_command)
    });
    found.unwrap_or_else(|| panic!("{words}: {output}"))
}

/// Runs a command that must succeed, and returns its standard output.
pub(crate) fn succeed(command: &mut Command) -> String {
    let output = command.output().expect("the command starts");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// A printed command that takes further arguments, and replaces its shell.
pub(crate) fn exec_command(line: &str) -> Command {
    let mut command = shell_command(&format!("exec {line} \"$@\""));
    command.arg("sh");
    command
}

/// A shell that runs a printed command, with the binary under test in its `PATH`.
pub(crate) fn shell_command(line: &str) -> Command {
    let path = std::env::var("PATH").unwrap_or_default();
    let mut command = clean_command("sh");
    command.env("PATH", format!("{}:{path}", binary().with_file_name("").display()));
    command.args(["-c", line]);
    command
}

/// Whether `path` does not exist.
pub(crate) fn is_absent(path: &std::path::Path) -> bool {
    fs::symlink_metadata(path).is_err()
}

/// Checks that a command failed with a message that contains `text` and at least one hint, and
/// wrote nothing to standard output.
pub(crate) fn assert_refused(output: &Output, text: &str) {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains(text) && error.contains("  hint: "), "{text}: {error}");
    assert!(output.stdout.is_empty(), "{output:?}");
}

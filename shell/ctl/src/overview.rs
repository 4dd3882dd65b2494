//! The top-level help of `quorate ctl`, and of `etcdctl` for v2.

use std::fmt::Write as _;

use crate::args::Command;
use crate::commands::{COMMANDS, GLOBAL_FLAGS, visible};
use crate::help::{option_lines, push_commands};
use crate::{ProgramName, v3};

/// How a command line selects an API.
const DESCRIPTION: &str = "\
   The v3 and v2 APIs have separate keys and users. Use v3 unless your data is in v2:

   $ quorate put greeting hello
   $ quorate get greeting
   $ quorate help get

   Those commands always use v3. 'quorate ctl' chooses the API from the command line.
   -3 selects the commands and output of etcdctl for v3. So does a command or flag that only v3
   has, and calling the binary through a link named etcdctl. Other lines are those of etcdctl for
   v2; with --api 3 or ETCDCTL_API=3 they use the v3 keys. Each global option of v3 has a variable,
   such as ETCDCTL_ENDPOINTS.";

/// Returns the text of `quorate ctl -h`. It omits the v3 commands, which need no `ctl`.
pub fn short_ctl_help() -> String {
    let summary = "Run a command of etcdctl for the v2 API";
    let description = "The v2 and v3 APIs have separate keys and users. For v3, omit 'ctl'.";
    v3::help::group(summary, "quorate ctl", description, visible(&COMMANDS))
        .section("Global flags", GLOBAL_FLAGS.iter().map(v3::help::flag_row))
        .into_short("ctl")
}

/// Returns the top-level help of a program that has the v2 syntax.
pub fn help(program: ProgramName) -> String {
    let description = match program.is_of_etcd() {
        true => "ETCDCTL_API=2 selects the V2 commands. They have separate keys and users.",
        false => DESCRIPTION,
    };
    let program = program.as_str();
    let mut text = format!(
        "NAME:\n   {program} - A simple command line client for etcd and Quorate.\n\nUSAGE:\n   \
         {program} [global options] command [command options] [arguments...]\n\nVERSION:\n   \
         {}\n\nDESCRIPTION:\n   {description}\n",
        env!("CARGO_PKG_VERSION")
    );
    let is_status = |command: &&Command| command.name == "status";
    text.push_str("\nFOR BOTH APIS:\n");
    push_commands(&mut text, visible(&COMMANDS).filter(is_status));
    for (prefix, commands, flags) in
        [("V3", &v3::COMMANDS[..], &v3::GLOBAL_FLAGS[..]), ("V2", &COMMANDS, &GLOBAL_FLAGS)]
    {
        let _ = writeln!(text, "\n{prefix} COMMANDS:");
        push_commands(&mut text, visible(commands).filter(|it| !is_status(it)));
        let _ = writeln!(text, "\n{prefix} GLOBAL OPTIONS:");
        for line in option_lines(flags.iter()) {
            let _ = writeln!(text, "   {line}");
        }
    }
    text
}

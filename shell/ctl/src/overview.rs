//! The top-level help, which lists the commands and flags of both syntaxes.

use std::fmt::Write as _;

use crate::commands::{COMMANDS, GLOBAL_FLAGS};
use crate::help::{PROGRAM, option_lines, push_commands};
use crate::v3;

/// How a command line selects an API.
const DESCRIPTION: &str = "\
   The v3 and v2 APIs have separate keys and users. Use v3 unless your data is in v2:

   $ quorate ctl -3 put greeting hello
   $ quorate ctl -3 get greeting
   $ quorate ctl -3 help get

   -3 selects the commands and output of etcdctl for v3. So does a command or flag that only v3
   has, and calling the binary through a link named etcdctl. Other lines are those of etcdctl for
   v2; with --api 3 or ETCDCTL_API=3 they use the v3 keys. Each global option of v3 has a variable,
   such as ETCDCTL_ENDPOINTS. 'quorate ctl status' diagnoses the cluster.";

/// Returns the top-level help of `quorate ctl`.
pub fn help() -> String {
    let mut text = format!(
        "NAME:\n   {PROGRAM} - A simple command line client for etcd and Quorate.\n\nUSAGE:\n   \
         {PROGRAM} [global options] command [command options] [arguments...]\n\nVERSION:\n   \
         {}\n\nDESCRIPTION:\n   {DESCRIPTION}\n",
        env!("CARGO_PKG_VERSION")
    );
    for (prefix, commands, flags) in
        [("V3", &v3::COMMANDS[..], &v3::GLOBAL_FLAGS[..]), ("V2", &COMMANDS, &GLOBAL_FLAGS)]
    {
        let _ = writeln!(text, "\n{prefix} COMMANDS:");
        push_commands(&mut text, commands);
        let _ = writeln!(text, "\n{prefix} GLOBAL OPTIONS:");
        for line in option_lines(flags.iter()) {
            let _ = writeln!(text, "   {line}");
        }
    }
    text
}

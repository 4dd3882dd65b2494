//! Tests of the `sim` binary.

use std::io;
use std::process::Command;

#[test]
fn closed_pipe_ends_the_command_silently() {
    for arguments in ["run --seeds 1", "replay 1"] {
        let (reader, writer) = io::pipe().expect("a pipe");
        drop(reader);
        let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
        let output = command.args(arguments.split(' ')).stdout(writer).output().expect("sim runs");
        assert!(output.status.code() == Some(141) && output.stderr.is_empty(), "{output:?}");
    }
}

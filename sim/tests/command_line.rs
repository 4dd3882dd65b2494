//! Tests of the `sim` binary.

use std::io;
use std::process::Command;

use sim::worlds::WorldKind;

/// The two processes run the seeds in opposite orders, so state that outlives a run shows too.
#[test]
fn digests_equal_those_of_another_process() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
    let output = command.args(["digests", "--seeds", "2"]).output().expect("sim runs");
    let mut printed = str::from_utf8(&output.stdout).expect("text").lines();
    for world in WorldKind::ALL.iter().rev() {
        for seed in (0..2).rev() {
            let digest = world.run(&world.scenario(seed), false).digest;
            assert_eq!(printed.next_back(), Some(&*format!("{world} {seed} {digest:016x}")));
        }
    }
}

#[test]
fn closed_pipe_ends_the_command_silently() {
    for arguments in ["run --world bootstrap --seeds 1", "replay --world bootstrap 1"] {
        let (reader, writer) = io::pipe().expect("a pipe");
        drop(reader);
        let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
        let output = command.args(arguments.split(' ')).stdout(writer).output().expect("sim runs");
        assert!(output.status.code() == Some(141) && output.stderr.is_empty(), "{output:?}");
    }
}

#[test]
fn replay_filters_by_member_kind_and_time() {
    let arguments =
        "replay 1 --set safety_ms=9000 --member n0 --kind note,timer --from 1 --until 8";
    let output = Command::new(env!("CARGO_BIN_EXE_sim")).args(arguments.split(' ')).output();
    let text = String::from_utf8(output.expect("sim runs").stdout).expect("the log is text");
    let events = Vec::from_iter(text.lines().take_while(|line| !line.is_empty()));
    assert!(!events.is_empty(), "{text}");
    for event in events {
        let words = Vec::from_iter(event.split_whitespace());
        let is_in_time = (1.0..=8.0).contains(&words[0].parse::<f64>().expect("a time"));
        assert!(is_in_time && words[1] == "n0" && ["note", "timer"].contains(&words[2]), "{event}");
    }
}

#[test]
fn run_names_failed_seeds_last() {
    // No cluster converges within a millisecond. Runs with `-auto-join` would get more time.
    let arguments =
        "run --seeds 1 --first 1 --set LIVENESS_MS=1 --set safety_ms=1 --set auto_join=0"
            .split(' ');
    let output =
        Command::new(env!("CARGO_BIN_EXE_sim")).args(arguments).output().expect("sim runs");
    assert!(output.stdout.ends_with(b"FAILED: lockstep seed 1, by liveness\n"), "{output:?}");
}

#[test]
fn shrunk_file_replays_in_its_own_world() {
    let sim = |arguments: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sim"));
        command.current_dir(env!("CARGO_TARGET_TMPDIR")).args(arguments.split(' '));
        command.output().expect("sim runs")
    };
    let failing = "--world migration 1 --set liveness_ms=1 --set safety_ms=1 --set auto_join=0";
    let shrunk = sim(&format!("shrink {failing} --tries 2 -o shrunk.json"));
    assert!(shrunk.status.success(), "{shrunk:?}");
    let replayed = sim("replay shrunk.json");
    assert_eq!(replayed.status.code(), Some(11));
    assert_eq!(replayed, sim("replay --world migration shrunk.json"));
    assert_eq!(sim("replay --world lockstep shrunk.json").status.code(), Some(2));
}

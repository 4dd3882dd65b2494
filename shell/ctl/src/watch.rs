//! `watch` and `exec-watch`.

use std::process::{Command, Stdio};
use std::thread;

use quorate_shell::Platform;

use crate::failure::{BAD_ARGUMENTS, CliError, SERVER_ERROR};
use crate::keys::{KeysResponse, WatchOptions};
use crate::run::CommandRun;
use crate::store::KeysClient;

fn watch_options(run: &CommandRun<'_>, key: &str) -> WatchOptions {
    let after = run.args.number("after-index").cast_unsigned();
    let since = if after == 0 { 0 } else { after + 1 };
    WatchOptions { key: key.to_owned(), recursive: run.args.is_set("recursive"), since }
}

pub(crate) async fn print<P: Platform>(
    store: &KeysClient<'_, P>,
    run: &CommandRun<'_>,
) -> Result<(), CliError> {
    let key = run.args.arguments.first().ok_or_else(|| CliError::missing_argument("key"))?;
    let mut events = store.watch(watch_options(run, key));
    loop {
        let event = events.next().await.map_err(|error| error.with_status(SERVER_ERROR))?;
        if event.node.dir {
            continue;
        }
        if run.args.is_set("recursive") {
            let head = format!("[{}] ", event.action);
            run.console.println([head.as_bytes(), &event.node.key.0].concat());
        }
        run.print(&event);
        if !run.args.is_set("forever") {
            return Ok(());
        }
    }
}

/// Runs a command for each event, and does not wait for its end.
pub(crate) async fn execute<P: Platform>(
    store: &KeysClient<'_, P>,
    run: &CommandRun<'_>,
) -> Result<(), CliError> {
    let [key, rest @ ..] = run.args.arguments.as_slice() else {
        return Err(CliError::missing_argument("key and command to exec"));
    };
    let words = rest.strip_prefix(&["--".to_owned()]).unwrap_or(rest);
    let [program, arguments @ ..] = words else {
        return Err(CliError::missing_argument("key and command to exec"));
    };
    let mut events = store.watch(watch_options(run, key));
    loop {
        let event = events.next().await.map_err(|error| error.with_status(SERVER_ERROR))?;
        if event.node.dir {
            let key = String::from_utf8_lossy(&event.node.key.0);
            run.console.eprint(format!("Ignored dir {key} change\n"));
            continue;
        }
        let mut command = Command::new(program);
        command.args(arguments).envs(environment(&event)).stdin(Stdio::null());
        let mut child = command.spawn().map_err(|error| CliError {
            status: BAD_ARGUMENTS,
            text: format!("exec: {program:?}: {error}\n"),
        })?;
        thread::spawn(move || child.wait());
    }
}

/// The variables for the command. They cannot hold a zero byte, so the text ends there.
fn environment(event: &KeysResponse) -> [(&'static str, std::ffi::OsString); 4] {
    use std::os::unix::ffi::OsStringExt as _;
    let text = |bytes: &[u8]| {
        let end = bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len());
        std::ffi::OsString::from_vec(bytes[..end].to_vec())
    };
    [
        ("ETCD_WATCH_ACTION", text(event.action.as_bytes())),
        ("ETCD_WATCH_MODIFIED_INDEX", event.node.modified_index.to_string().into()),
        ("ETCD_WATCH_KEY", text(&event.node.key.0)),
        ("ETCD_WATCH_VALUE", text(&event.node.value.0)),
    ]
}

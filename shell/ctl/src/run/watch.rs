//! `watch` and `exec-watch`: print each change of a key, or run a command for it.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::process::{Command, Stdio};
use std::thread;

use quorate_shell::Platform;

use super::CommandRun;
use crate::failure::{CliError, RequestError};
use crate::keys::{KeysResponse, WatchOptions};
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
        let event = events.next().await.map_err(RequestError::into_server_error)?;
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

/// Spawns a command for each event, without waiting for it to exit.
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
        let event = events.next().await.map_err(RequestError::into_server_error)?;
        if event.node.dir {
            let key = String::from_utf8_lossy(&event.node.key.0);
            run.console.eprint(format!("Ignored dir {key} change\n"));
            continue;
        }
        let mut command = Command::new(program);
        command.args(arguments).envs(environment(&event)).stdin(Stdio::null());
        let failed = |error| CliError::new(format!("exec: {program:?}: {error}\n"));
        let mut child = command.spawn().map_err(failed)?;
        thread::spawn(move || child.wait());
    }
}

/// Returns the command's environment. A value with a NUL byte fails the command's start.
fn environment(event: &KeysResponse) -> [(&'static str, OsString); 4] {
    let text = |bytes: &[u8]| OsString::from_vec(bytes.to_vec());
    [
        ("ETCD_WATCH_ACTION", text(event.action.as_bytes())),
        ("ETCD_WATCH_MODIFIED_INDEX", event.node.modified_index.to_string().into()),
        ("ETCD_WATCH_KEY", text(&event.node.key.0)),
        ("ETCD_WATCH_VALUE", text(&event.node.value.0)),
    ]
}

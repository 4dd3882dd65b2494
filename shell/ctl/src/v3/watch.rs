//! `watch`: prints the changes of a key or a range, and may run a command for each.

mod watcher;

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;

use bytes::Bytes;
use quorate_core::api::v3::RpcError;
use quorate_core::proto::watch::{WatchCreateRequest, WatchResponse};
use quorate_shell::Platform;

pub(super) use watcher::Watcher;

use super::error::{FAILED, INTERRUPTED, INVALID_INPUT, bad_arguments, error};
use super::go::quote;
use super::report::{Report, event_name};
use super::txn::split_words;
use super::{CommandLine, Context, key_range, process};
use crate::failure::CliError;
use crate::settings::Environment;

/// Linux refuses to start a program with a variable of 128 KiB.
const MAX_VARIABLE_BYTES: usize = (128 << 10) - 64;

/// A watch, and the command to run for each event.
struct Subscription {
    request: WatchCreateRequest,
    command: Vec<Bytes>,
}

pub(super) async fn run<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    if context.line.flags.is_set("interactive") {
        return run_interactive(context).await;
    }
    let Subscription { request, command } = Subscription::parse(context.line, context.environment)?;
    follow(context, Watcher::new(&context.client, request), command).await?;
    Err(error(INTERRUPTED, "watch is canceled by the server"))
}

impl Subscription {
    fn parse(line: &CommandLine, environment: &Environment) -> Result<Self, CliError> {
        let bad_count = |detail| bad_arguments(format!("bad number of arguments{detail}"));
        let (keys, command) =
            line.arguments.split_at(line.separator.unwrap_or(line.arguments.len()));
        if line.separator.is_some() && command.is_empty() {
            return Err(bad_count(" (found separator --, but no commands)"));
        }
        let variables = ["ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"];
        let keys = match variables.map(|name| environment.get(name)) {
            [None, None] => keys.to_vec(),
            [None, Some(end)] => {
                let [key_name, end_name] = variables;
                return Err(bad_arguments(format!(
                    "{key_name} is empty but got {end_name}={end:?}"
                )));
            }
            _ if !keys.is_empty() => return Err(bad_count(" (found conflicting environment key)")),
            given => given.into_iter().flatten().map(|key| key.to_owned().into()).collect(),
        };
        let flags = &line.flags;
        let (key, range_end) = match (keys.as_slice(), flags.is_set("prefix")) {
            ([key], true) => key_range::prefix_range(key),
            ([key], false) => (key.clone(), Bytes::new()),
            ([key, end], false) => (key.clone(), end.clone()),
            ([_, _], true) => {
                return Err(bad_arguments("`range_end` and `--prefix` are mutually exclusive"));
            }
            _ => return Err(bad_count("")),
        };
        let request = WatchCreateRequest {
            key,
            range_end,
            start_revision: flags.number("rev"),
            progress_notify: flags.is_set("progress-notify"),
            prev_kv: flags.is_set("prev-kv"),
            ..WatchCreateRequest::default()
        };
        Ok(Self { request, command: command.to_vec() })
    }
}

/// Prints a watch's responses until the server cancels it.
async fn follow<P: Platform>(
    context: &Context<'_, P>,
    mut watcher: Watcher<'_, P>,
    command: Vec<Bytes>,
) -> Result<(), CliError> {
    let printer = context.printer;
    loop {
        let response = watcher.next().await?;
        if response.canceled {
            let reason = match response.compact_revision {
                0 => &response.cancel_reason,
                _ => RpcError::Compacted.text(),
            };
            printer.console.eprint(format!("watch was canceled ({reason})\n"));
        } else if response.events.is_empty() {
            let revision = response.header.unwrap_or_default().revision;
            printer.line(format!("progress notify: {revision}"))?;
        }
        printer.print(&Report::Watch(&response))?;
        if response.canceled {
            return Ok(());
        }
        if !command.is_empty() {
            run_for_each_event(&command, &response).await?;
        }
    }
}

async fn run_for_each_event(command: &[Bytes], response: &WatchResponse) -> Result<(), CliError> {
    for event in &response.events {
        let kv = event.kv.clone().unwrap_or_default();
        let mut variables = vec![
            (
                "ETCD_WATCH_REVISION",
                response.header.unwrap_or_default().revision.to_string().into(),
            ),
            ("ETCD_WATCH_EVENT_TYPE", quote(event_name(event).as_bytes()).into_bytes()),
        ];
        for (name, bytes) in [("ETCD_WATCH_KEY", &kv.key), ("ETCD_WATCH_VALUE", &kv.value)] {
            match quote(bytes) {
                quoted if quoted.len() <= MAX_VARIABLE_BYTES => {
                    variables.push((name, quoted.into()));
                }
                // Without the variable, the command would take the value for empty.
                _ => {
                    return Err(error(FAILED, format!("{name} would exceed 128 KiB"))
                        .hint(format!("the command has not run for revision {}", kv.mod_revision))
                        .hint("omit the command, and read the events from the output of -w json"));
                }
            }
        }
        process::execute(command, &variables).await.map_err(|failure| {
            let words: Vec<String> = command.iter().map(|word| quote(word)).collect();
            let text = format!("command [{}] error ({})\n", words.join(" "), failure.cause);
            CliError::with_status(FAILED, text)
        })?;
    }
    Ok(())
}

type RunningWatch<'a> = Pin<Box<dyn Future<Output = Result<(), CliError>> + 'a>>;

/// Starts a watch for each `watch` line of standard input, until that ends.
async fn run_interactive<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let progress = tokio::sync::watch::Sender::new(());
    let mut watches: Vec<RunningWatch<'_>> = Vec::new();
    loop {
        let line = read_line_beside(&mut watches).await?;
        if line.is_empty() {
            return Err(error(INVALID_INPUT, "error reading watch request line: EOF"));
        }
        let words = split_words(&line).unwrap_or_default();
        let shown = String::from_utf8_lossy(line.trim_ascii());
        let invalid = |cause: &str| {
            context.printer.console.eprint(format!("Invalid command {shown} ({cause})\n"));
        };
        match words.first().map(|word| &word[..]) {
            Some(b"progress") => progress.send_replace(()),
            Some(b"watch")
                if words.len() == 1 && context.environment.get("ETCDCTL_WATCH_KEY").is_none() =>
            {
                invalid("command type or key is not provided");
            }
            Some(b"watch") => {
                let parsed = CommandLine::parse(&words);
                match parsed.and_then(|line| Subscription::parse(&line, context.environment)) {
                    Ok(Subscription { request, command }) => {
                        let watcher = Watcher::new(&context.client, request);
                        let watcher = watcher.with_progress_requests(progress.subscribe());
                        watches.push(Box::pin(follow(context, watcher, command)));
                    }
                    Err(error) => context.printer.console.eprint(error.text()),
                }
            }
            _ => invalid("only support watch"),
        }
    }
}

/// Reads a line while the watches run. A canceled watch is removed, and a failed one is an error.
async fn read_line_beside(watches: &mut Vec<RunningWatch<'_>>) -> Result<Vec<u8>, CliError> {
    let mut reading = pin!(process::read_line());
    poll_fn(|task| {
        let mut failure = None;
        watches.retain_mut(|watch| match watch.as_mut().poll(task) {
            Poll::Pending => true,
            Poll::Ready(result) => {
                failure = failure.take().or_else(|| result.err());
                false
            }
        });
        failure.map_or_else(|| reading.as_mut().poll(task), |error| Poll::Ready(Err(error)))
    })
    .await
}

//! `export` and `import`: copy a tree of keys to and from a JSON file.

use std::fs::{self, OpenOptions};
use std::io::{self, Read as _, Write as _, stdin};
use std::os::unix::fs::OpenOptionsExt as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use quorate_core::tools::destination::check_destination;
use quorate_shell::Platform;
use quorate_shell::join::join_all;

use super::CommandRun;
use crate::failure::{CliError, KEY_EXISTS, RequestError};
use crate::keys::export::{ExportedNode, ImportEntry};
use crate::keys::{KeyAction, Precondition};
use crate::progress::{Progress, Unit};
use crate::settings::Api;
use crate::store::KeysClient;

/// The number of concurrent writes during an import.
const IMPORT_CONCURRENCY: usize = 16;

pub(crate) async fn export<P: Platform>(
    store: &KeysClient<'_, P>,
    run: &CommandRun<'_>,
    key: &str,
) -> Result<(), CliError> {
    let path = run.args.value("to").filter(|path| !path.is_empty());
    path.map_or(Ok(()), |path| check_destination("--to", path))?;
    let default = if run.settings.api == Api::V2 { "/" } else { "" };
    let directory = if key.is_empty() { default } else { key }.to_owned();
    let action = KeyAction::List { directory, recursive: true, sorted: true, quorum: true };
    let progress = Progress::new("receiving", Unit::Bytes, 0);
    let response = store.execute_with_progress(&action, |len| {
        progress.inc_length(len as u64);
        progress.inc(len as u64);
    });
    let response = response.await;
    progress.finish_and_clear();
    let mut node = response.map_err(RequestError::into_server_error)?.node;
    if node.key.0.is_empty() {
        node.key = "/".into();
    }
    let exported = ExportedNode::from_node(node);
    let text = serde_json::to_string_pretty(&exported);
    let text = text.map_err(|error| CliError::new(format!("Error:  {error}\n")))? + "\n";
    let unwritable = |to, error| CliError::new(format!("Error:  cannot write {to}: {error}\n"));
    let Some(path) = path else {
        return run.console.try_print(text.as_bytes()).map_err(|it| unwritable("the export", it));
    };
    write_private(path, text.as_bytes()).map_err(|error| unwritable(path, error))?;
    run.console.println(format!("{} written to {path}", format_key_count(exported.count() as u64)));
    Ok(())
}

/// Creates a file that only its owner can read, because values may be secrets.
fn write_private(path: &str, content: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    // A partial file would look like an export, and block the next attempt.
    file.write_all(content).and_then(|()| file.sync_all()).inspect_err(|_| {
        let _ = fs::remove_file(path);
    })
}

/// The numbers of keys imported, and skipped because they already existed.
#[derive(Default)]
struct ImportCounts {
    imported: AtomicU64,
    skipped: AtomicU64,
}

pub(crate) async fn import<P: Platform>(
    store: &KeysClient<'_, P>,
    run: &CommandRun<'_>,
    path: &str,
) -> Result<(), CliError> {
    if path.is_empty() {
        return Err(CliError::missing_argument("file"));
    }
    let import_error =
        |cause: String| CliError::new(format!("Error:  cannot import {path}: {cause}\n"));
    let text = read_input(path).map_err(|error| import_error(error.to_string()))?;
    let into = run.args.value("into").filter(|into| !into.is_empty());
    let entries = ExportedNode::parse(&text)
        .and_then(|exported| exported.entries(into))
        .map_err(import_error)?;
    let progress = Progress::new("importing", Unit::Keys, entries.len() as u64);
    let counts = ImportCounts::default();
    // Directories come first: a child would create its parent implicitly, without the TTL.
    let (directories, keys): (Vec<ImportEntry>, Vec<ImportEntry>) =
        entries.into_iter().partition(|entry| entry.value.is_none());
    let mut result = Ok(());
    for (entries, workers) in [(directories, 1), (keys, IMPORT_CONCURRENCY)] {
        let entries = Mutex::new(entries.into_iter());
        let next = || entries.lock().unwrap_or_else(PoisonError::into_inner).next();
        let failed = AtomicBool::new(false);
        let worker = async || -> Result<(), CliError> {
            loop {
                let entry = next().filter(|_| !failed.load(Ordering::Relaxed));
                let Some(entry) = entry else { return Ok(()) };
                let key = entry.key.clone();
                if let Err(error) = import_entry(store, run, entry, &counts).await {
                    failed.store(true, Ordering::Relaxed);
                    let mut failure = error.into_server_error();
                    failure.message.push_str(&format!("{key} was not imported\n"));
                    return Err(failure);
                }
                progress.inc(1);
            }
        };
        if result.is_ok() {
            let results = join_all((0..workers).map(|_| worker())).await;
            result = results.into_iter().collect();
        }
    }
    progress.finish_and_clear();
    let [imported, skipped] =
        [&counts.imported, &counts.skipped].map(|count| count.load(Ordering::Relaxed));
    let mut line = format!("{} imported", format_key_count(imported));
    if skipped > 0 {
        line.push_str(&format!(", and {skipped} existed already"));
    }
    if result.is_err() {
        line.push_str(" before the error. Import the file again to continue");
    }
    run.console.println(line);
    result
}

/// Returns "1 key was" or "N keys were".
fn format_key_count(keys: u64) -> String {
    if keys == 1 { "1 key was".to_owned() } else { format!("{keys} keys were") }
}

fn read_input(path: &str) -> io::Result<Vec<u8>> {
    if path != "-" {
        return fs::read(path);
    }
    let mut text = Vec::new();
    stdin().read_to_end(&mut text)?;
    Ok(text)
}

async fn import_entry<P: Platform>(
    store: &KeysClient<'_, P>,
    run: &CommandRun<'_>,
    entry: ImportEntry,
    counts: &ImportCounts,
) -> Result<(), RequestError> {
    let ImportEntry { key, value, ttl } = entry;
    let is_key = value.is_some();
    if !is_key && run.settings.api == Api::V3 {
        return Ok(());
    }
    let exist = (run.args.is_set("new") || !is_key).then_some(false);
    let action = KeyAction::Set { key, value, ttl, exist, previous: Precondition::default() };
    let counter = match store.execute(&action).await {
        Ok(_) => &counts.imported,
        // An existing key is expected for directories and with `--new`.
        Err(error) if exist.is_some() && error.code == Some(KEY_EXISTS) => &counts.skipped,
        Err(error) => return Err(error),
    };
    counter.fetch_add(u64::from(is_key), Ordering::Relaxed);
    Ok(())
}

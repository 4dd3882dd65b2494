//! `export` and `import`: keys to a file and back.

use std::fs::File;
use std::io::{Read as _, Write as _, stdin};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use quorate_shell::Platform;

use crate::failure::{CliError, RequestError, SERVER_ERROR};
use crate::join;
use crate::keys::export::{ExportedNode, ImportEntry};
use crate::keys::{KeyAction, Precondition};
use crate::progress::{Progress, Unit};
use crate::run::CommandRun;
use crate::settings::Api;
use crate::store::KeysClient;

/// How many keys are on their way to the cluster at the same time.
const IMPORT_CONCURRENCY: usize = 16;

pub(crate) async fn export<P: Platform>(
    store: &KeysClient<'_, P>,
    run: &CommandRun<'_>,
    key: &str,
) -> Result<(), CliError> {
    let default = if run.settings.api == Api::V2 { "/" } else { "" };
    let directory = if key.is_empty() { default } else { key }.to_owned();
    let action = KeyAction::List { directory, recursive: true, sorted: true, quorum: true };
    let progress = Progress::new("receiving", Unit::Bytes, 0);
    let response = store.read_all(&action, |len| {
        progress.inc_length(len as u64);
        progress.inc(len as u64);
    });
    let response = response.await;
    progress.finish_and_clear();
    let mut node = response.map_err(|error| error.with_status(SERVER_ERROR))?.node;
    if node.key.0.is_empty() {
        node.key = "/".into();
    }
    let exported = ExportedNode::from_node(node);
    let text = serde_json::to_string_pretty(&exported);
    let text = text.map_err(|error| CliError::new(format!("Error:  {error}\n")))? + "\n";
    let Some(path) = run.args.value("to").filter(|path| !path.is_empty()) else {
        run.console.print(text);
        return Ok(());
    };
    let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| CliError::new(format!("Error:  cannot write {path}: {error}\n")))?;
    run.console.println(format!("{} written to {path}", format_key_count(exported.count() as u64)));
    Ok(())
}

/// What has become of the keys.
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
    let (counts, only_new) = (ImportCounts::default(), run.args.is_set("new"));
    // Parents come first, and their times to live must not end up on what a child has created.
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
                import_entry(store, run.settings.api, entry, only_new, &counts).await.map_err(
                    |error| {
                        failed.store(true, Ordering::Relaxed);
                        let mut failure = error.with_status(SERVER_ERROR);
                        failure.text.push_str(&format!("{key} was not imported\n"));
                        failure
                    },
                )?;
                progress.inc(1);
            }
        };
        if result.is_ok() {
            let results = join::join_all((0..workers).map(|_| worker())).await;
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

/// The beginning of a sentence about so many keys.
fn format_key_count(keys: u64) -> String {
    if keys == 1 { "1 key was".to_owned() } else { format!("{keys} keys were") }
}

fn read_input(path: &str) -> std::io::Result<Vec<u8>> {
    if path != "-" {
        return std::fs::read(path);
    }
    let mut text = Vec::new();
    stdin().read_to_end(&mut text)?;
    Ok(text)
}

async fn import_entry<P: Platform>(
    store: &KeysClient<'_, P>,
    api: Api,
    entry: ImportEntry,
    only_new: bool,
    counts: &ImportCounts,
) -> Result<(), RequestError> {
    let ImportEntry { key, value, ttl } = entry;
    let is_key = value.is_some();
    if !is_key && api == Api::V3 {
        return Ok(());
    }
    let exist = (only_new || !is_key).then_some(false);
    let action = KeyAction::Set { key, value, ttl, exist, previous: Precondition::default() };
    match store.execute(&action).await {
        Ok(_) => {
            counts.imported.fetch_add(u64::from(is_key), Ordering::Relaxed);
            Ok(())
        }
        // A directory may exist, and so may a key that must be new.
        Err(error) if exist.is_some() && error.text.starts_with("105:") => {
            counts.skipped.fetch_add(u64::from(is_key), Ordering::Relaxed);
            Ok(())
        }
        Err(error) => Err(error),
    }
}

//! Loads the bases of a continuous backup for the core, which decides what to restore from it.

use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::{self, LoadedBase, RestoredState, SpanBounds};
use quorate_core::tools::backup::unreadable;
use serde_json::json;

use super::file::{self, SpoolFile};
use crate::console;
use crate::report::Report;
use crate::repository::{Repository, RepositoryDir};

pub(super) fn load_base(dir: &RepositoryDir<'_>, name: &str, spool: &SpoolFile<'_>) -> LoadedBase {
    dir.clear_bar();
    let (repository, path) = (dir.repository, dir.file(name));
    match file::read(repository, &path, false, spool.another()) {
        Ok(loaded) => Ok(Ok(loaded.state)),
        Err(refusal) if repository.has_fault() => Err(refusal),
        Err(refusal) => match file::verify(repository, &path) {
            Ok(Ok(())) => Err(refusal),
            Ok(Err(damage)) => Ok(Err(damage.to_string())),
            Err(error) => Ok(Err(error.to_string())),
        },
    }
}

/// Builds a state with `restore`. Warns of problems with the files that this does not need.
pub(super) fn load(
    repository: &Repository,
    path: &str,
    spool: &SpoolFile<'_>,
    restore: impl FnOnce(
        &RepositoryDir<'_>,
        &dyn Fn(&str) -> LoadedBase,
    ) -> Result<RestoredState, Refusal>,
) -> Result<RestoredState, Refusal> {
    let mut dir = repository.dir(path);
    dir.progress = Some(("applying changes", None));
    let restored = restore(&dir, &|name| load_base(&dir, name, spool));
    dir.clear_bar();
    let restored = restored?;
    // The state may be an earlier one than was meant, and must not be written.
    if repository.has_fault() {
        return Err(unreadable(path, "a file has failed"));
    }
    for warning in &restored.warnings {
        console::error(format_args!("quorate: warning: {warning}"));
    }
    Ok(restored)
}

/// Verifies all files.
pub(super) fn check(
    repository: &Repository,
    path: &str,
    spool: &SpoolFile<'_>,
) -> Result<Report, Refusal> {
    let mut dir = repository.dir(path);
    let archive = continuous::scan(&dir)?;
    let bytes: u64 = archive.change_files().iter().map(|(_, bytes)| bytes).sum();
    dir.progress = Some(("verifying changes", Some(bytes)));
    let checked = continuous::check(&dir, archive, |name| load_base(&dir, name, spool));
    dir.clear_bar();
    let archive = checked?;
    let bounds = archive.span_bounds();
    let end = bounds.last().map(|it| format!("the last change has log index {}", it.last_index));
    let spans =
        bounds.into_iter().map(|SpanBounds { revisions: [first, last], times, last_index }| {
            let [from, to] = times.map(|time| time.to_string());
            json!({
                "first_revision": first,
                "last_revision": last,
                "last_log_index": last_index,
                "from": from,
                "to": to,
            })
        });
    let lines = archive.notices().chain(archive.spans()).chain(end);
    Ok(Report {
        lines: lines.chain(["it is intact".into()]).collect(),
        fields: json!({ "restored": false, "path": path, "spans": Vec::from_iter(spans) }),
    })
}

//! A restore with `-bump-revision` keeps the keys of the backup, and reuses no revision that a client
//! of the old cluster may have seen. Otherwise a resumed watch would miss events.

use quorate_core::base::time::WallTime;
use quorate_core::config::{Config, Settings};
use quorate_core::interface::View;
use quorate_core::storage::dump::StateSnapshot;
use quorate_core::tools::backup::{self, BackupHeader, RevisionBump};

use super::Violation;

const NAME: &str = "restores";

#[derive(Debug, Default)]
pub(super) struct Restores {
    /// A backup from the middle of the run. It is replaced each time the revision has doubled.
    backup: Option<(BackupHeader, StateSnapshot)>,
    backup_revision: i64,
    latest_revision: i64,
}

impl Restores {
    pub(super) fn on_publish(&mut self, view: &View) {
        let revision = view.keys.revision();
        // A fixed bump is not above a raise by the clock.
        if revision - self.backup_revision < 1_000_000_000 {
            self.latest_revision = self.latest_revision.max(revision);
        }
        if view.ready && view.has_v3 && revision >= 2 * self.backup_revision {
            let header = BackupHeader::of(view, 0, [1; 32], WallTime::default());
            self.backup = header.map(|header| (header, view.state_snapshot()));
            (self.backup_revision, self.latest_revision) =
                (revision, self.latest_revision.max(revision));
        }
    }

    /// Restores the backup, once a run.
    pub(super) fn on_converged(&mut self) -> Result<(), Violation> {
        let Some((header, state)) = self.backup.take() else { return Ok(()) };
        let key_count = state.v3.as_ref().map(|v3| v3.keys.len());
        let settings = Settings::default()
            .flag("name", "restored")
            .flag("initial-cluster", "restored=http://localhost:2380");
        let config = Config::validate(settings, [0; 32]).expect("the flags are valid");
        let bump = RevisionBump::Exact(1_000_000_000);
        let detail = match backup::restore(&header, state, &config, bump) {
            Err(refusal) => format!("the backup cannot be restored: {refusal:?}"),
            Ok((_, restored)) => match restored.v3.map(|v3| v3.keys) {
                Some(keys) if Some(keys.len()) != key_count => {
                    format!("{} keys are restored, of {key_count:?}", keys.len())
                }
                // A watch resumes at the revision after the last one that its client has seen.
                Some(keys) if keys.compacted() <= self.latest_revision + 1 => format!(
                    "the restored cluster is at revision {}, and clients have seen {}",
                    keys.revision(),
                    self.latest_revision
                ),
                Some(_) => return Ok(()),
                None => "the restored cluster has no v3 state".to_owned(),
            },
        };
        Err(Violation::global(NAME, detail))
    }
}

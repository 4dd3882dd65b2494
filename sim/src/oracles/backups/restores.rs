//! Restores copies of the directory, intact or with one damaged file. The result must be the state
//! that the cluster had at that point, or a refusal that the files justify.

use bytes::Bytes;
use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::{
    self, ArchiveFiles as _, LoadedBase, RestorePoint, RestoredState,
};

use super::catalog::{Catalog, TIME_PRECISION};
use super::follower::FollowerOracle;
use super::format::read_base;
pub(crate) use super::restored_member::start_restored_member;
use super::{Truth, keys_of};
use crate::environment::archive::ArchiveCopy;
use crate::report::stats::Stats;
use crate::rng::SimRng;

const SECOND: i64 = 1_000_000_000;

/// Draws a point in or just beside what a directory can restore.
pub(crate) fn draw_point(files: &ArchiveCopy, rng: &mut SimRng) -> Result<RestorePoint, String> {
    let spans: Vec<_> = Catalog::of(files)?.spans().collect();
    let Some(last) = spans.last() else { return Ok(RestorePoint::Latest) };
    let first = spans[rng.index(spans.len())].base;
    let kind = rng.below(5);
    let mut between = |low: i64, high: i64| low + rng.below(high.abs_diff(low) + 1).cast_signed();
    Ok(match kind {
        0 => RestorePoint::Latest,
        1 | 2 => RestorePoint::Revision(between(first.revision - 1, last.revision + 1).max(1)),
        _ => RestorePoint::Time(between(first.taken - SECOND / 2, last.until + SECOND / 2)),
    })
}

fn load_base(files: &ArchiveCopy) -> impl Fn(&str) -> LoadedBase {
    move |name| Ok(files.read(name).and_then(|file| read_base(&file)).map(|(_, state)| state))
}

fn check(files: &ArchiveCopy) -> Result<Vec<String>, Refusal> {
    continuous::check(files, continuous::scan(files)?, load_base(files)).map(|it| it.spans())
}

fn is_named(name: &str, refusal: &Refusal) -> bool {
    refusal.hints.iter().any(|hint| hint.contains(name))
}

impl Truth<'_> {
    /// Restores an intact directory to `point`. Returns the state, unless it cannot be restored.
    pub(crate) fn check_restore(
        &self,
        files: &ArchiveCopy,
        point: RestorePoint,
        stats: &mut Stats,
    ) -> Result<Option<RestoredState>, String> {
        match (
            continuous::restore(files, point, load_base(files)),
            Catalog::of(files)?.index_of(point),
        ) {
            (Ok(restored), expected) => {
                self.check_restored(&restored, point, &[expected], stats)?;
                Ok(Some(restored))
            }
            (Err(_), None) => {
                stats.restores_refused += 1;
                Ok(None)
            }
            (Err(refusal), Some(index)) => {
                Err(format!("entry {index} is stored, but a restore says {refusal:?}"))
            }
        }
    }

    fn check_restored(
        &self,
        restored: &RestoredState,
        point: RestorePoint,
        expected: &[Option<u64>],
        stats: &mut Stats,
    ) -> Result<(), String> {
        let (index, revision) = (restored.header.last.index, keys_of(&restored.state).revision());
        let is_wrong = matches!(point, RestorePoint::Revision(wanted) if wanted != revision);
        if is_wrong || !expected.contains(&Some(index)) {
            return Err(format!(
                "a restore to {point} ends at entry {index} and revision {revision}, not at \
                 {expected:?}"
            ));
        }
        let is_compared = self.compare(index, &restored.state);
        let is_compared = is_compared.map_err(|cause| format!("a restore to {point}: {cause}"))?;
        stats.restores_compared += u64::from(is_compared);
        // The backup's clock is right here, so no error of a member's clock excuses a later entry.
        if let (RestorePoint::Time(time), Some((first, _))) = (point, self.history.published(index))
            && first > time + TIME_PRECISION + SECOND
        {
            return Err(format!(
                "a restore to {point} has entry {index}, which took effect at {first}"
            ));
        }
        // The followed member may have applied the next entry long after clients saw its effect.
        if let (RestorePoint::Time(time), Some((next, _))) =
            (point, self.history.published(index + 1))
            && next + TIME_PRECISION + self.clock_error < time
        {
            return Err(format!(
                "a restore to {point} lacks entry {}, which took effect at {next}",
                index + 1
            ));
        }
        Ok(())
    }

    /// Runs `-check` on the directory that a follower has just stored a position in. Then damages or
    /// deletes one file of a copy, and checks and restores that.
    pub(crate) fn check_damage(
        &self,
        follower: &FollowerOracle,
        files: &ArchiveCopy,
        rng: &mut SimRng,
        stats: &mut Stats,
    ) -> Result<(), String> {
        if follower.has_lost_file {
            return Ok(());
        }
        match (check(files), follower.is_complete()) {
            (Ok(_), true) => {}
            (Err(_), false) => return Ok(()),
            (verdict, is_complete) => {
                return Err(format!("-check says {verdict:?}; complete: {is_complete}"));
            }
        }
        let point = draw_point(files, rng)?;
        // Bases and the newest files are few, but matter most.
        let suffix = [".backup", ".changes", ""][rng.index(3)];
        let is_candidate = |name: &&String| !name.starts_with('.') && name.ends_with(suffix);
        let names: Vec<&String> = files.0.keys().rev().filter(is_candidate).collect();
        let name = names[rng.index(names.len()).min(rng.index(names.len()))];
        let mut copy = files.clone();
        let content = copy.0.remove(name).unwrap_or_default();
        let (intact, usable) = (&follower.durable, Catalog::of(&copy)?);
        let damaged = damage(&content, rng);
        let is_damaged = damaged.is_some();
        copy.0.extend(damaged.map(|content| (name.clone(), content)));
        stats.archives_damaged += 1;
        let what = format!("{name} is {}", if is_damaged { "damaged" } else { "deleted" });
        let is_noticeable = is_damaged || usable.span_of(RestorePoint::Latest).is_none();
        match check(&copy) {
            Err(refusal) if is_damaged && !is_named(name, &refusal) => {
                return Err(format!("{what}, but -check says {refusal:?}"));
            }
            Ok(lines) if is_noticeable => return Err(format!("{what}, but -check says {lines:?}")),
            _ => {}
        }
        let end = |catalog: &Catalog| catalog.span_of(point).map(|span| span.last);
        match continuous::restore(&copy, point, load_base(&copy)) {
            Ok(restored) => {
                let expected = [intact.index_of(point), usable.index_of(point)];
                let verdict = self.check_restored(&restored, point, &expected, stats);
                verdict.map_err(|cause| format!("{what}: {cause}"))
            }
            Err(_) if end(intact).is_none() || intact.is_skipped(point) => Ok(()),
            Err(_) if intact.is_undated(point) || usable.is_undated(point) => Ok(()),
            Err(refusal)
                if end(intact) == end(&usable) || is_damaged && !is_named(name, &refusal) =>
            {
                Err(format!("{what}, and a restore says {refusal:?}"))
            }
            Err(_) => Ok(()),
        }
    }
}

/// Flips a bit, or changes the length. Returns `None` for a file that is deleted instead.
pub(crate) fn damage(content: &Bytes, rng: &mut SimRng) -> Option<Bytes> {
    let mut damaged = content.to_vec();
    match rng.below(6) {
        0 | 1 => return None,
        2 => damaged.truncate(rng.index(content.len())),
        3 => damaged.push(0),
        _ => damaged[rng.index(content.len())] ^= 1 << rng.below(8),
    }
    Some(damaged.into())
}

//! Lets the newest of several continuous backups at one prefix write, and the others stand by.
//!
//! This is no lock, so a killed job blocks nobody. A job claims the prefix with its first write, so one that
//! reaches no member displaces nobody. A late write of the earlier job does no harm, because files of
//! changes may overlap, and are never replaced.

use std::cell::{Cell, RefCell};
use std::io::{self, ErrorKind};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_core::base::error::Refusal;
use quorate_core::tools::backup::continuous::{POSITION_FILE, path_of};

use super::{Fault, FaultKind, Repository};
use crate::platform::TokioPlatform;

/// Has the random ID of the job that started last.
const CLAIM_FILE: &str = ".quorate-job";

/// The writes after one poll share a check.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A running job writes its position within this time.
const STANDBY_TIME: Duration = Duration::from_secs(75);

pub(crate) struct Claim {
    id: Bytes,
    /// The directory that this job has claimed, and when it last checked that.
    held: RefCell<Option<(String, Instant)>>,
    /// Whether it has ever had one, and so has working settings.
    pub(crate) was_held: Cell<bool>,
}

impl Claim {
    pub(crate) fn new() -> Self {
        let id = String::from_iter(TokioPlatform::random().map(|byte| format!("{byte:02x}")));
        Self { id: id.into(), held: RefCell::default(), was_held: Cell::default() }
    }

    /// Checks that this job may write to `dir`. Any error is a fault of the repository.
    pub(super) fn confirm(&self, repository: &Repository, dir: &str) -> io::Result<()> {
        let checked_at = self.held.borrow().as_ref().filter(|it| it.0 == dir).map(|it| it.1);
        if checked_at.is_some_and(|at| at.elapsed() < CHECK_INTERVAL) {
            return Ok(());
        }
        let raise =
            |kind, message| repository.fault.raise(Fault { refusal: Refusal::new(message), kind });
        let claim = |replaces| repository.storage.write(dir, CLAIM_FILE, &self.id, replaces);
        let result = match repository.storage.read(&path_of(dir, CLAIM_FILE)) {
            Ok(id) if id == self.id => Ok(()),
            Ok(_) if checked_at.is_some() => {
                return Err(raise(
                    FaultKind::Displaced,
                    format!("another job has taken over {dir}"),
                ));
            }
            Ok(_) => {
                claim(true)?;
                Err(raise(FaultKind::TookOver, format!("this job has taken over {dir}")))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(claim(false)?),
            Err(error) => return Err(error),
        };
        self.held.replace(Some((dir.to_owned(), Instant::now())));
        self.was_held.set(true);
        result
    }

    /// Gives up the directory, and waits until no other job writes its position.
    pub(crate) fn stand_by(&self, repository: &Repository) {
        let Some((dir, _)) = self.held.take() else { return };
        let mut earlier = None;
        loop {
            let position = repository.storage.read(&path_of(&dir, POSITION_FILE)).ok();
            let position = repository.take_fault().is_none().then_some(position);
            if position.is_some() && position == earlier {
                return;
            }
            earlier = position;
            thread::sleep(STANDBY_TIME);
        }
    }
}

//! The ages of the sessions, as one member measures them on its monotonic clock.
//!
//! A session's timestamp comes from the wall clock of another member, so it says little about the
//! session's age. The timers are not replicated.

use alloc::vec::Vec;

use archery::ArcTK;
use rpds::RedBlackTreeMap;
use serde::{Deserialize, Serialize};

use super::UsersImage;
use super::session::{add_duration, login_index};
use crate::base::time::{Duration, ExpiryClock, Instant, Now, WallTime};

/// The timers of a member, by login index. Cloning is O(1).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Vec<(u64, SessionTimer)>", into = "Vec<(u64, SessionTimer)>")]
pub(crate) struct SessionTimers(RedBlackTreeMap<u64, SessionTimer, ArcTK>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct SessionTimer {
    /// The timestamp of the login or renewal that is timed.
    renewed: WallTime,
    started: Instant,
    /// The timer's value at its start: `renewed` plus the estimated age.
    initial: WallTime,
}

impl SessionTimers {
    fn get(&self, login: u64, renewed: WallTime) -> Option<SessionTimer> {
        self.0.get(&login).copied().filter(|timer| timer.renewed == renewed)
    }

    /// Starts the timer of a session whose login or renewal was just applied.
    pub(crate) fn start(&mut self, users: &UsersImage, login: u64, now: Instant) {
        if let Some(renewed) = users.state().sessions.renewed(login)
            && self.get(login, renewed).is_none()
        {
            self.0.insert_mut(login, SessionTimer { renewed, started: now, initial: renewed });
        }
    }

    /// Whether most timers belong to removed sessions.
    pub(crate) fn needs_rebuild(&self, users: &UsersImage) -> bool {
        self.0.size() > 2 * users.state().sessions.len()
    }

    /// Drops the timers of removed sessions. A session without a timer gets one, with the age that
    /// its timestamp has at `time`.
    pub(crate) fn rebuild(&mut self, users: &UsersImage, now: Instant, time: WallTime) {
        let timers = users.state().sessions.renewals().map(|(renewed, login)| {
            let estimated = SessionTimer { renewed, started: now, initial: time.max(renewed) };
            (login, self.get(login, renewed).unwrap_or(estimated))
        });
        self.0 = timers.collect();
    }

    /// When the timer of the session with the oldest timestamp was started.
    pub(crate) fn oldest_start(&self, users: &UsersImage) -> Option<Instant> {
        let (renewed, login) = users.state().sessions.oldest_renewal()?;
        Some(self.get(login, renewed)?.started)
    }

    /// The latest timestamp up to which all timers have run for `idle`. Estimated ages do not
    /// count, so that a wrong clock removes no session.
    pub(crate) fn idle_until(
        &self,
        users: &UsersImage,
        now: Instant,
        idle: Duration,
    ) -> Option<WallTime> {
        let mut until = None;
        for (renewed, login) in users.state().sessions.renewals() {
            if self.get(login, renewed).is_none_or(|timer| now.since(timer.started) < idle) {
                // An idle session can have the same timestamp as this one.
                let before = WallTime::from_unix_nanos(renewed.unix_nanos().saturating_sub(1));
                return until.min(Some(before));
            }
            until = Some(renewed);
        }
        until
    }
}

impl From<Vec<(u64, SessionTimer)>> for SessionTimers {
    fn from(timers: Vec<(u64, SessionTimer)>) -> Self {
        Self(timers.into_iter().collect())
    }
}

impl From<SessionTimers> for Vec<(u64, SessionTimer)> {
    fn from(timers: SessionTimers) -> Self {
        timers.0.iter().map(|(login, timer)| (*login, *timer)).collect()
    }
}

impl UsersImage {
    /// Adds a member's timers, for its view.
    pub(crate) fn with_timers(self, timers: SessionTimers) -> Self {
        Self { timers, ..self }
    }

    /// The time at which to check a token: its session's timestamp plus the session's age. Without
    /// a timer, it is the time on `clock`.
    pub(crate) fn session_time(&self, token: &str, clock: ExpiryClock, now: Now) -> WallTime {
        plant!(ExpireSessionsByWallClock, return clock.read(now));
        let timer = |login| self.timers.get(login, self.state().sessions.renewed(login)?);
        match login_index(token).and_then(timer) {
            Some(timer) => add_duration(timer.initial, now.mono.since(timer.started)),
            None => clock.read(now),
        }
    }

    /// The timestamp for a login or renewal at `time`. It follows those of all sessions, so that
    /// their order is that of their ages, even if clocks disagree.
    pub(crate) fn next_timestamp(&self, time: WallTime) -> WallTime {
        let newest = self.state().sessions.renewals().next_back();
        newest.map_or(time, |(newest, _)| time.max(add_duration(newest, Duration::from_nanos(1))))
    }
}

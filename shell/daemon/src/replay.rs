//! `quorate replay`: re-executes recorded members and prints their log.

mod timeline;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorate_core::base::error::Refusal;
use quorate_core::base::member::display_name;
use quorate_core::base::time::rfc3339::{self, Rfc3339};
use quorate_core::interface::Output;
use quorate_core::node::Inspection;
use quorate_core::tools::recording::{
    Divergence, RecordedEvent, Recording, RecordingError, RecordingHeader, Replayer,
};
use quorate_shell::log::OutputLogger;
use tracing::level_filters::LevelFilter;

use crate::flags::CommandLine;
use crate::logging::CapturedLog;
use crate::{EXIT_FAULT, console, logging, recording};
use timeline::TimelineBuilder;

/// The value of `-until`.
#[derive(Clone, Debug, PartialEq, Eq)]
enum StopCondition {
    /// Before the input with this number, counted from 1.
    Input(u64),
    /// At this time, in Unix nanoseconds.
    Time(i64),
    /// After the first line with this text.
    Text(String),
}

impl StopCondition {
    fn parse(text: &str) -> Self {
        if let Ok(number) = text.parse() {
            return Self::Input(number);
        }
        rfc3339::parse(text).map_or_else(|| Self::Text(text.to_owned()), Self::Time)
    }
}

/// Why a replay stopped early.
enum ReplayStop {
    /// The stop condition was met.
    Reached,
    /// The recording cannot be read.
    Refused(Refusal),
    /// The replay's outputs differ from the recorded ones.
    Diverged(Divergence),
}

/// Replays the recordings in `dirs`, one after the other.
pub(crate) fn run(parsed: &CommandLine, dirs: &[String]) -> Result<ExitCode, Refusal> {
    let log = logging::capture(LevelFilter::DEBUG);
    let until = parsed.local("until").map(StopCondition::parse);
    let mut timeline = parsed.local("timeline").map(|_| TimelineBuilder::default());
    let mut status = ExitCode::SUCCESS;
    for dir in dirs {
        let mut player = Player { log: &log, until: until.as_ref(), session: None };
        let stopped = files(Path::new(dir))
            .map_err(ReplayStop::Refused)
            .and_then(|files| files.iter().try_for_each(|file| player.play(file, &mut timeline)));
        if let Some(replay) = player.finish()
            && parsed.is_local_set("state")
            && replay.node().inspect().is_some()
        {
            console::line(format_args!("{:#?}", replay.node()));
        }
        match stopped {
            Err(ReplayStop::Reached) => {}
            Ok(()) => {
                if let Some(until) = parsed.local("until") {
                    console::error(format_args!(
                        "quorate: {dir} ends before it comes to {until:?}"
                    ));
                }
            }
            Err(ReplayStop::Refused(refusal)) => return Err(refusal),
            Err(ReplayStop::Diverged(difference)) => {
                console::error(format_args!(
                    "quorate: the replay differs from the recording: {difference}"
                ));
                console::error(
                    "  hint: this is a bug in quorate; please report it, with the recording",
                );
                status = ExitCode::from(EXIT_FAULT);
            }
        }
    }
    if let (Some(timeline), Some(path)) = (timeline, parsed.local("timeline"))
        && let Err(cause) = fs::write(path, timeline.html())
    {
        return Err(Refusal::new(format!("cannot write the timeline to {path}: {cause}")));
    }
    Ok(status)
}

/// Lists the files of a recording. `path` is its directory, or a single file.
fn files(path: &Path) -> Result<Vec<PathBuf>, Refusal> {
    if path.is_file() {
        return Ok(vec![path.into()]);
    }
    let files = recording::list(path).map_err(|cause| {
        Refusal::new(format!("cannot read the recording in {}: {cause}", path.display()))
    })?;
    if files.is_empty() {
        return Err(Refusal::new(format!("{} has no recording", path.display())).hint(format!(
            "the files of a recording end with {}; a member records if it has -record, or gets \
             SIGUSR1",
            recording::SUFFIX
        )));
    }
    Ok(files.into_iter().map(|(_, path, _)| path).collect())
}

/// Replays the files of one member.
struct Player<'a> {
    log: &'a CapturedLog,
    until: Option<&'a StopCondition>,
    session: Option<ReplaySession>,
}

/// A member that is being replayed.
struct ReplaySession {
    replay: Replayer,
    head: RecordingHeader,
    logger: OutputLogger,
}

impl Player<'_> {
    fn play(
        &mut self,
        path: &Path,
        timeline: &mut Option<TimelineBuilder>,
    ) -> Result<(), ReplayStop> {
        let refused = |cause: &dyn std::fmt::Display| {
            ReplayStop::Refused(Refusal::new(format!("cannot replay {}: {cause}", path.display())))
        };
        let file = fs::read(path).map_err(|cause| refused(&cause))?;
        let recording = match Recording::read(file.into(), env!("CARGO_PKG_VERSION")) {
            // The process exited, or the disk filled up, just as the file was started.
            Err(error @ RecordingError::Short) => {
                console::line(format_args!("{}: {error}", path.display()));
                self.session = None;
                return Ok(());
            }
            read => read.map_err(|error| refused(&error))?,
        };
        match &mut self.session {
            Some(session) if recording.head.continues => {
                session.replay.resume(&recording).map_err(ReplayStop::Diverged)?;
            }
            _ => {
                self.finish();
                let session = ReplaySession::begin(&recording).map_err(|error| refused(&error))?;
                if let Some(timeline) = timeline {
                    timeline.begin(&session.head, session.replay.node());
                }
                self.session = Some(session);
            }
        }
        let Some(session) = &mut self.session else { return Ok(()) };
        for event in recording.events() {
            let event = event.map_err(|error| refused(&error))?;
            session.play(event, self.log, self.until, timeline)?;
        }
        if recording.cut > 0 {
            console::line(format_args!("{} ends with an incomplete part", path.display()));
        }
        Ok(())
    }

    /// Ends the current session, if any: prints a summary and returns the replayed member.
    fn finish(&mut self) -> Option<Replayer> {
        let replay = self.session.take()?.replay;
        let turns = replay.turns();
        console::line(format_args!("replayed {} inputs in {turns} turns", replay.inputs()));
        if let Some(Inspection { raft, cluster, ready, .. }) = replay.node().inspect() {
            let leader =
                raft.leader().map_or_else(|| "none".to_owned(), |id| cluster.display_name(id));
            console::line(format_args!(
                "term {}, leader {leader}, committed {}, applied {}, {}",
                raft.term(),
                raft.commit(),
                raft.applied_index(),
                if ready { "ready" } else { "not ready" }
            ));
        }
        Some(replay)
    }
}

impl ReplaySession {
    fn begin(recording: &Recording) -> Result<Self, RecordingError> {
        let replay = Replayer::begin(recording)?;
        let head = recording.head.clone();
        let values = if head.hides_values { ", without values" } else { "" };
        console::line(format_args!(
            "{} member {} of cluster {}{values}",
            Rfc3339(head.began.wall.unix_nanos()),
            display_name(&head.name, head.owner.member),
            head.owner.cluster
        ));
        Ok(Self { replay, logger: OutputLogger::new(head.name.clone()), head })
    }

    fn play(
        &mut self,
        event: RecordedEvent,
        log: &CapturedLog,
        until: Option<&StopCondition>,
        timeline: &mut Option<TimelineBuilder>,
    ) -> Result<(), ReplayStop> {
        let next = self.replay.inputs() + 1;
        let is_reached = match (&event, until) {
            (RecordedEvent::Input(_), Some(StopCondition::Input(number))) => next >= *number,
            (RecordedEvent::Time(now), Some(StopCondition::Time(time))) => {
                now.wall.unix_nanos() >= *time
            }
            _ => false,
        };
        if is_reached {
            return Err(ReplayStop::Reached);
        }
        if let (Some(timeline), RecordedEvent::Input(input)) = (&mut *timeline, &event) {
            timeline.input(self.head.owner.member, self.replay.now(), input);
        }
        let result = self.replay.play(event);
        let mut has_note = false;
        for output in self.replay.outputs() {
            has_note |= matches!(output, Output::Note(_));
            self.logger.log(output);
            if let Some(timeline) = timeline {
                timeline.output(self.head.owner.member, self.replay.now(), output);
            }
        }
        let lines = if has_note { log.take() } else { Vec::new() };
        let time = Rfc3339(self.replay.now().wall.unix_nanos());
        for line in &lines {
            console::line(format_args!("{time} #{next} {line}"));
        }
        result.map_err(ReplayStop::Diverged)?;
        match until {
            Some(StopCondition::Text(text)) if lines.iter().any(|line| line.contains(text)) => {
                Err(ReplayStop::Reached)
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn until_parses_as_number_time_or_text() {
        assert_eq!(StopCondition::parse("17"), StopCondition::Input(17));
        assert_eq!(
            StopCondition::parse("1970-01-01T00:00:01Z"),
            StopCondition::Time(1_000_000_000)
        );
        assert_eq!(
            StopCondition::parse("became the leader"),
            StopCondition::Text("became the leader".to_owned())
        );
    }
}

//! `quorate replay`: re-executes recorded members and prints their log.

mod timeline;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorate_core::base::error::Refusal;
use quorate_core::base::member::display_name;
use quorate_core::base::time::rfc3339::{self, Rfc3339};
use quorate_core::node::Inspection;
use quorate_core::tools::recording::{
    Divergence, RecordedEvent, Recording, RecordingError, RecordingHeader, Replayer,
};
use quorate_shell::log::OutputLogger;
use tracing::level_filters::LevelFilter;

use crate::flags::CommandLine;
use crate::logging::CapturedLog;
use crate::platform::layout_of;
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
    ConditionMet,
    /// The recording cannot be read.
    Unreadable(Refusal),
    /// The replay's outputs differ from the recorded ones.
    Diverged(Divergence),
}

/// Replays the recordings in `dirs`, one after the other.
pub(crate) fn run(cli: &CommandLine, dirs: &[String]) -> Result<ExitCode, Refusal> {
    let log = logging::capture(LevelFilter::DEBUG);
    let until = cli.subcommand_flag("until").map(StopCondition::parse);
    let mut timeline = cli.subcommand_flag("timeline").map(|_| TimelineBuilder::default());
    let mut status = ExitCode::SUCCESS;
    for dir in dirs {
        let mut player = Player { log: &log, until: until.as_ref(), session: None };
        let stopped = files(Path::new(dir))
            .map_err(ReplayStop::Unreadable)
            .and_then(|files| files.iter().try_for_each(|file| player.play(file, &mut timeline)));
        if let Some(replayer) = player.finish()
            && cli.is_subcommand_flag_set("state")
            && replayer.node().inspect().is_some()
        {
            console::line(format_args!("{:#?}", replayer.node()));
        }
        match stopped {
            Err(ReplayStop::ConditionMet) => {}
            Ok(()) => {
                if let Some(until) = cli.subcommand_flag("until") {
                    console::error(format_args!("quorate: {dir} ends before it reaches {until:?}"));
                }
            }
            Err(ReplayStop::Unreadable(refusal)) => return Err(refusal),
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
    if let (Some(timeline), Some(path)) = (timeline, cli.subcommand_flag("timeline"))
        && let Err(cause) = fs::write(path, timeline.html())
    {
        return Err(Refusal::new(format!("cannot write the timeline to {path}: {cause}"))
            .hint("set -timeline to a file in a directory that you can write to"));
    }
    Ok(status)
}

/// Lists the files of a recording. `path` is its directory, a data directory, or a single file.
fn files(path: &Path) -> Result<Vec<PathBuf>, Refusal> {
    if path.is_file() {
        return Ok(vec![path.into()]);
    }
    let in_data_dir = path.join(layout_of(path).path(recording::DEFAULT_DIR));
    let has_own_files = recording::list(path).is_ok_and(|files| !files.is_empty());
    let path = if !has_own_files && in_data_dir.is_dir() { &in_data_dir } else { path };
    let files = recording::list(path).map_err(|cause| {
        Refusal::new(format!("cannot read the recording in {}: {cause}", path.display()))
    })?;
    if files.is_empty() {
        return Err(Refusal::new(format!("{} has no recording", path.display())).hint(format!(
            "the files of a recording end with {}; to record a member, set -record or send it \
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
    replayer: Replayer,
    header: RecordingHeader,
    logger: OutputLogger,
}

impl Player<'_> {
    fn play(
        &mut self,
        path: &Path,
        timeline: &mut Option<TimelineBuilder>,
    ) -> Result<(), ReplayStop> {
        let refused = |cause: &dyn std::fmt::Display| {
            ReplayStop::Unreadable(Refusal::new(format!(
                "cannot replay {}: {cause}",
                path.display()
            )))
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
                session.replayer.resume(&recording).map_err(ReplayStop::Diverged)?;
            }
            _ => {
                self.finish();
                let session = ReplaySession::begin(&recording).map_err(|error| refused(&error))?;
                if let Some(timeline) = timeline {
                    timeline.begin(&session.header, session.replayer.node());
                }
                self.session = Some(session);
            }
        }
        let Some(session) = &mut self.session else { return Ok(()) };
        for event in recording.events() {
            let event = event.map_err(|error| refused(&error))?;
            session.play(event, self.log, self.until, timeline)?;
        }
        // `cut` counts the trailing bytes that do not form a valid frame.
        if recording.cut > 0 {
            console::line(format_args!("{} ends with an incomplete frame", path.display()));
        }
        Ok(())
    }

    /// Ends the current session, if any: prints a summary and returns the replayed member.
    fn finish(&mut self) -> Option<Replayer> {
        let replayer = self.session.take()?.replayer;
        let count = replayer.iterations();
        console::line(format_args!("replayed {} inputs in {count} iterations", replayer.inputs()));
        if let Some(Inspection { raft, cluster, ready, .. }) = replayer.node().inspect() {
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
        Some(replayer)
    }
}

impl ReplaySession {
    fn begin(recording: &Recording) -> Result<Self, RecordingError> {
        let replayer = Replayer::begin(recording)?;
        let header = recording.head.clone();
        let values = if header.hides_values { ", without values" } else { "" };
        console::line(format_args!(
            "{} member {} of cluster {}{values}",
            Rfc3339(header.began.wall.unix_nanos()),
            display_name(&header.name, header.owner.member),
            header.owner.cluster
        ));
        Ok(Self { replayer, logger: OutputLogger::new(header.name.clone()), header })
    }

    fn play(
        &mut self,
        event: RecordedEvent,
        log: &CapturedLog,
        until: Option<&StopCondition>,
        timeline: &mut Option<TimelineBuilder>,
    ) -> Result<(), ReplayStop> {
        let next = self.replayer.inputs() + 1;
        let is_condition_met = match (&event, until) {
            (RecordedEvent::Input(_), Some(StopCondition::Input(number))) => next >= *number,
            (RecordedEvent::Time(now), Some(StopCondition::Time(time))) => {
                now.wall.unix_nanos() >= *time
            }
            _ => false,
        };
        if is_condition_met {
            return Err(ReplayStop::ConditionMet);
        }
        if let (Some(timeline), RecordedEvent::Input(input)) = (&mut *timeline, &event) {
            timeline.input(self.header.owner.member, self.replayer.now(), input);
        }
        let result = self.replayer.play(event);
        let mut lines = Vec::new();
        for output in self.replayer.outputs() {
            self.logger.log_output(output);
            let logged = log.take();
            if let Some(timeline) = timeline {
                timeline.output(self.header.owner.member, self.replayer.now(), output, &logged);
            }
            lines.extend(logged);
        }
        let time = Rfc3339(self.replayer.now().wall.unix_nanos());
        for line in &lines {
            console::line(format_args!("{time} #{next} {line}"));
        }
        result.map_err(ReplayStop::Diverged)?;
        match until {
            Some(StopCondition::Text(text)) if lines.iter().any(|line| line.contains(text)) => {
                Err(ReplayStop::ConditionMet)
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

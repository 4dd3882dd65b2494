//! One member of an embedded cluster, and the thread that runs it.

use std::sync::Arc;
use std::thread::JoinHandle;

use quorate_core::base::error::Refusal;
use quorate_core::base::note::Readiness;
use quorate_core::config::Settings;
use quorate_core::interface::Exit;
use quorate_shell::Stopper;
use tokio::runtime::Runtime;
use tracing::info_span;

use super::states::{MemberState, MemberStates};
use crate::logging::AuditWriter;
use crate::serve::{self, MemberRunner};
use crate::{fd_limit, flags, panics, threads};

/// The size of a log file. It is preallocated, and a test suite may run many clusters on a tmpfs.
const WAL_SEGMENT_BYTES: u64 = 2 << 20;

/// What stays the same from one start of a member to the next.
pub(super) struct Member {
    pub(super) index: usize,
    pub(super) name: String,
    /// The client URL.
    pub(super) endpoint: String,
    pub(super) settings: Settings,
    /// `None` once the member was stopped. A member that has exited by itself keeps it.
    pub(super) thread: Option<MemberThread>,
}

/// One run of a member.
pub(crate) struct MemberThread {
    pub(crate) stopper: Stopper,
    /// Turns the recording on or off.
    pub(crate) toggle_recording: Arc<dyn Fn() + Send + Sync>,
    handle: JoinHandle<Exit>,
}

impl Member {
    /// Starts the member as one of `size` in this process. It reports to `states`.
    pub(super) fn spawn(
        &mut self,
        workers: &Runtime,
        size: usize,
        states: &Arc<MemberStates>,
    ) -> Result<(), Refusal> {
        let mut settings = self.settings.clone();
        serve::probe_host(&mut settings);
        let mut config = serve::member_config(&settings)?;
        config.storage.wal_segment_bytes = config.storage.wal_segment_bytes.min(WAL_SEGMENT_BYTES);
        fd_limit::raise_and_share(&mut config, size);
        let audit = AuditWriter::start(&settings)?;
        let span = Some(info_span!("member", node = %self.name));
        let command_line = flags::command_line(&settings);
        let mut runner =
            MemberRunner::new(workers, &config, command_line, &settings.recording(), span)?;
        runner.audit_to(audit.as_ref());

        let (index, states) = (self.index, Arc::clone(states));
        let reported = Arc::clone(&states);
        runner.on_readiness(Box::new(move |readiness, status| {
            let state = match readiness {
                Readiness::Serves => MemberState::Serving,
                Readiness::Waits => MemberState::Waiting(status.to_owned()),
            };
            reported.set(index, state);
        }));
        let (stopper, toggle_recording) = (runner.stopper(), Arc::new(runner.recording_toggle()));
        let earlier = states.get().swap_remove(index);
        states.set(index, MemberState::Waiting("it is starting".to_owned()));
        let reported = Arc::clone(&states);
        let spawned = threads::spawn(&self.name, move || {
            let exit = runner.run();
            drop(audit);
            reported.set(index, MemberState::Exited(exit.clone()));
            exit
        });
        let handle = spawned.inspect_err(|_| states.set(index, earlier))?;
        self.thread = Some(MemberThread { stopper, toggle_recording, handle });
        Ok(())
    }
}

impl MemberThread {
    /// Stops the member, unless it has exited already, and returns its exit.
    pub(super) fn stop(self) -> Exit {
        self.stopper.stop();
        self.handle.join().unwrap_or_else(|_| panics::exit_for_bug())
    }
}

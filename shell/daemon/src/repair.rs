//! The daemon's share of a repair: it reports damaged values to the node, and restarts in place.
//!
//! The event loop cannot wait in the middle of an entry, and only a start can discard a member's data.
//! The process then executes itself again. It keeps its process ID, so it needs no supervisor.

use std::env;
use std::os::unix::process::CommandExt as _;
use std::process::{self, Command};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_core::Config;
use quorate_core::base::damage::DamagedValue;
use quorate_core::base::note::RestartCause;
use quorate_core::interface::PanicCause;
use quorate_core::node::panic_restart::PanicRemedy;
use quorate_shell::DamageReporter;

use crate::{EXIT_FAULT, arguments, flags, signals};

/// The only member of this process.
static MEMBER: Mutex<Option<DamageReporter>> = Mutex::new(None);

/// Whether the member has verified its files. An earlier restart would only repeat itself.
static HAS_LOADED: AtomicBool = AtomicBool::new(false);

/// Turns repairs on. Without that, as in the offline commands, damage ends the process.
pub(crate) fn enable(reporter: DamageReporter) {
    *member() = Some(reporter);
}

fn member() -> MutexGuard<'static, Option<DamageReporter>> {
    MEMBER.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether a member runs, so that a restart can repair it.
pub(crate) fn has_loaded() -> bool {
    HAS_LOADED.load(Ordering::SeqCst) && member().is_some()
}

/// Records that the member has verified its files.
pub(crate) fn record_loaded() {
    HAS_LOADED.store(true, Ordering::SeqCst);
}

/// Lets the member repair a damaged value. If no member runs, ends the process with a message.
pub(crate) fn report_or_exit(value: DamagedValue) {
    let remedy = PanicRemedy::of(&PanicCause::Damage(value), has_loaded());
    if remedy == PanicRemedy::ExitForDamage(value) {
        exit(&value.to_string());
    }
    if let Some(member) = &*member() {
        member.report_value(value);
    }
}

/// Restarts the process as its member has asked. Returns only if the process is not the member's
/// alone, as in `quorate dev`.
///
/// A snapshot can be loaded without a restart too, so it gets none unless `can_start` expects it to succeed.
pub(crate) fn restart_for(cause: RestartCause, can_start: impl FnOnce() -> bool) {
    if !has_loaded() {
        return;
    }
    match cause {
        RestartCause::PeersCanRestore => {
            restart("the other members can restore this member's data")
        }
        RestartCause::DamagedValue(value) => restart(&value.to_string()),
        RestartCause::LargeSnapshot(_) if !can_start() => {}
        RestartCause::LargeSnapshot(index) => {
            tracing::warn!(
                event = "snapshot_restart",
                index,
                "installed a snapshot from the leader up to index {index}; restarting to load it, \
                 because it may not fit into the memory beside the old store"
            );
            execute_again("the leader's snapshot needs a restart")
        }
    }
}

/// Whether a new process would accept its arguments, and the configuration file as it is now.
pub(crate) fn has_valid_settings() -> bool {
    let cli = flags::parse(arguments::original().skip(1), env::vars_os());
    cli.is_ok_and(|cli| Config::validate(cli.settings, [0; 32]).is_ok())
}

/// Restarts the process for a repair.
pub(crate) fn restart(cause: &str) -> ! {
    tracing::error!(event = "repair_restart", "restarting for a repair: {cause}");
    execute_again(cause)
}

/// Replaces the process by a new one with the same arguments. For the files, that is like a kill.
fn execute_again(cause: &str) -> ! {
    // The new process would not know of the signal.
    if signals::is_stopping() {
        process::exit(0);
    }
    // An upgrade may have replaced the file. Its path is preferred, because it names the process.
    let binary = env::current_exe().ok().filter(|path| path.exists());
    let mut command = Command::new(binary.unwrap_or_else(|| "/proc/self/exe".into()));
    let mut args = arguments::original();
    let error = command.arg0(args.next().unwrap_or_default()).args(args).exec();
    exit(&format!("{cause}, and the restart has failed: {error}"))
}

/// Ends the process because of damage that it cannot repair.
pub(crate) fn exit(cause: &str) -> ! {
    print_fatal(cause);
    process::exit(EXIT_FAULT.into())
}

/// Writes to standard error without a lock or an allocation.
pub(crate) fn print_fatal(cause: &str) {
    let hint = "\n  hint: check the disk, then start again: a start verifies every file\n";
    for text in ["quorate: ", cause, hint] {
        let _ = rustix::io::write(rustix::stdio::stderr(), text.as_bytes());
    }
}

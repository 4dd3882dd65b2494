//! What a panic does to the process.
//!
//! A read of a damaged value panics by design, and starts a [`repair`]. Any other panic
//! is a bug, and ends the process with status 70. A thread or task that just died instead would
//! leave a member that looks alive, and may even lead, but has stopped doing a part of its work.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::{process, thread};

use quorate_core::base::damage::{DamagedValue, set_damage_handler};
use quorate_core::interface::Exit;

use crate::{EXIT_FAULT, repair};

/// What the code on a thread does about its panics.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Handling {
    Uncaught,
    /// A panic is a bug, but its catcher ends the process.
    Caught,
    /// A panic is how a library reports an error.
    Expected,
}

thread_local! {
    static HANDLING: Cell<Handling> = const { Cell::new(Handling::Uncaught) };
}

/// Makes a read of a damaged value panic with that value, so that its catcher can tell it from a bug.
pub(crate) fn set_typed_damage_panics() {
    set_damage_handler(|value| panic::panic_any(value));
}

/// Applies these rules to every thread of the process.
pub(crate) fn install_hook() {
    set_typed_damage_panics();
    let print_panic = panic::take_hook();
    panic::set_hook(Box::new(move |panic: &PanicHookInfo<'_>| {
        if let Some(value) = DamagedValue::in_panic(panic.payload()) {
            return repair::report_or_exit(value);
        }
        match HANDLING.get() {
            Handling::Uncaught => {
                print_panic(panic);
                exit_for_bug();
            }
            Handling::Caught => print_panic(panic),
            Handling::Expected => {}
        }
    }));
}

/// Runs `work`, and returns its panic instead of ending the process. The caller must see to that.
pub(crate) fn catch<T>(work: impl FnOnce() -> T) -> thread::Result<T> {
    run_with(Handling::Caught, work)
}

/// Runs a library call that reports an error by a panic. Prints nothing.
pub(crate) fn catch_expected<T>(call: impl FnOnce() -> T) -> thread::Result<T> {
    run_with(Handling::Expected, call)
}

fn run_with<T>(handling: Handling, work: impl FnOnce() -> T) -> thread::Result<T> {
    let outer = HANDLING.replace(handling);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    HANDLING.set(outer);
    result
}

/// Ends the process after a panic that the hook has printed.
pub(crate) fn exit_for_bug() -> ! {
    // The panicking thread may hold the lock of standard error.
    for text in ["quorate: a thread has panicked\n  hint: ", Exit::BUG_HINT, "\n"] {
        let _ = rustix::io::write(rustix::stdio::stderr(), text.as_bytes());
    }
    process::exit(EXIT_FAULT.into())
}

#[cfg(test)]
mod tests {
    use std::env;
    use std::process::Command;

    use super::*;

    /// Tells the test, in a child process, where to panic.
    const PLACE: &str = "QUORATE_TEST_PANIC";

    fn panic_in(place: &str) {
        install_hook();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let bug = || panic!("planted bug");
        match place {
            "thread" => drop(thread::spawn(bug).join()),
            "task" => drop(runtime.block_on(runtime.spawn(async move { bug() }))),
            "blocking task" => drop(runtime.block_on(runtime.spawn_blocking(bug))),
            "caught" => assert!(catch(bug).is_err()),
            "after a catch" => drop(thread::spawn(move || (catch(bug), bug())).join()),
            _ => unreachable!("{place}"),
        }
    }

    #[test]
    fn bug_on_any_thread_ends_the_process_with_status_70() {
        if let Ok(place) = env::var(PLACE) {
            return panic_in(&place);
        }
        let name = thread::current().name().unwrap().to_owned();
        for (place, status) in [
            ("thread", 70),
            ("task", 70),
            ("blocking task", 70),
            ("after a catch", 70),
            ("caught", 0),
        ] {
            let mut child = Command::new(env::current_exe().unwrap());
            let output = child.args([&name, "--exact", "--nocapture"]).env(PLACE, place).output();
            let output = output.unwrap();
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(status), "{place}: {stderr}");
            assert!(stderr.contains("planted bug"), "{place}: {stderr}");
        }
    }
}

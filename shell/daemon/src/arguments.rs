//! The arguments of this process. Every user of the machine can read them in the process list, so the
//! passwords are overwritten there, and the binary works with a copy.
#![allow(unsafe_code)]

use std::env;
use std::ffi::{CStr, OsString, c_char};
use std::os::unix::ffi::OsStrExt as _;
use std::sync::LazyLock;

use quorate_core::config::passwords::redact_arguments;

static ORIGINAL: LazyLock<Vec<OsString>> = LazyLock::new(|| env::args_os().collect());

unsafe extern "C" {
    /// `argv[0]`, in glibc and in musl.
    static program_invocation_name: *mut c_char;
}

/// The arguments as they were given, beginning with the name of the binary. `std::env::args_os` has
/// the redacted ones.
pub(crate) fn original() -> impl Iterator<Item = OsString> {
    ORIGINAL.iter().cloned()
}

/// Overwrites the passwords. Call it before any thread starts.
pub(crate) fn redact_in_process_list() {
    let originals = Vec::from_iter(ORIGINAL.iter().map(|argument| argument.as_bytes()));
    // SAFETY: the C library sets this before `main`, and nothing changes it afterwards.
    let mut next = unsafe { program_invocation_name };
    for (original, redacted) in originals.iter().zip(redact_arguments(&originals)) {
        // SAFETY: the kernel puts the arguments one after the other into writable memory, as C
        // strings that further ones follow. Only a string that equals its argument is overwritten,
        // and it keeps its length. No other thread exists that could read it.
        unsafe {
            if next.is_null() || CStr::from_ptr(next).to_bytes() != *original {
                return;
            }
            next.copy_from_nonoverlapping(redacted.as_ptr().cast(), redacted.len());
            next = next.add(redacted.len() + 1);
        }
    }
}

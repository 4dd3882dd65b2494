//! Keeps a statically linked glibc from loading the host's name service modules.
//!
//! `/etc/nsswitch.conf` may name modules such as `myhostname`, `resolve` or `mdns4_minimal`. glibc
//! would load them at a lookup, together with the host's own C library. That can crash a static
//! binary whose glibc is another version. The hosts file and DNS are built in since glibc 2.34.
#![allow(unsafe_code)]

use std::ffi::{c_char, c_int};
use std::sync::Once;

unsafe extern "C" {
    /// Overrides one line of `nsswitch.conf`. It is declared in `<nss.h>`.
    fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
}

/// Limits host lookups to the hosts file and DNS, if the binary is static. Call it before each one.
pub(super) fn use_built_in_sources() {
    static CONFIGURED: Once = Once::new();
    if cfg!(target_feature = "crt-static") {
        CONFIGURED.call_once(|| {
            // SAFETY: both arguments are C strings. Each lookup of a name passes this `Once` first,
            // so none runs meanwhile. The call fails only without memory.
            unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
        });
    }
}

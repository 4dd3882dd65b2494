//! Proof that the core links no std.
//!
//! A crate that defines the panic handler cannot be compiled together with std, which brings its
//! own: rustc answers E0152 and names the crate that pulled std in. So `.ci/run no-std`
//! passes exactly while the core and all it depends on are `no_std`. Only that step defines the
//! handler: with `--workspace`, the features of other packages bring std in.
#![no_std]

use quorate_core as _;

#[cfg(panic_handler)]
#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    loop {}
}

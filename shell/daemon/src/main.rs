//! The `quorate` binary. Its code is in the library.

use std::process::ExitCode;

/// The system allocator retains most of a large store's memory after its deletion, because one
/// thread allocates the store and readers on other threads free the last references.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate::main()
}

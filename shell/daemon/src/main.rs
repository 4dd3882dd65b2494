//! The `quorate` binary. Its code is in the library.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: quorate::CountingAllocator = quorate::CountingAllocator;

fn main() -> ExitCode {
    quorate::main()
}

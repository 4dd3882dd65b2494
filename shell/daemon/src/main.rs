//! The `quorate` binary. Its code is in the library.

use std::process::ExitCode;

use quorate::internal::CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn main() -> ExitCode {
    quorate::main()
}

//! The `quorate` binary. Apart from its allocator, its code is in the library.

mod allocator;

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::configure();
    quorate::main()
}

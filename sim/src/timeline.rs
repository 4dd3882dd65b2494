//! The timeline of a run, as a page for the browser.

mod build;

use quorate_core::tools::timeline;

use crate::report::Report;

/// The page of a recorded run.
pub fn html(world: &str, report: &Report) -> String {
    timeline::html(&build::chart(world, report))
}

#[cfg(test)]
mod tests;

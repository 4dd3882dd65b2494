//! The log lines of repairs.

use quorate_core::base::repair::RepairEvent;
use tracing::{error, info, warn};

/// The size of a response without records, which has only its checksum.
const EMPTY_PAGE_BYTES: usize = 4;

pub(super) fn log(event: &RepairEvent) {
    match event {
        RepairEvent::Damaged { path } => {
            error!(
                event = "file_damaged",
                "{path} is missing or damaged; repairing it. The disk may be failing"
            );
        }
        RepairEvent::Repaired { path } => warn!(event = "file_repaired", "repaired {path}"),
        // Without an intact copy, these would repeat every second, and bury the error.
        RepairEvent::Fetched { bytes: ..=EMPTY_PAGE_BYTES, .. } => {}
        RepairEvent::Fetched { url, bytes } => {
            info!(event = "repair_fetched", "repair: fetched {bytes} bytes from {url}");
        }
        RepairEvent::NoIntactCopy { keys } => error!(
            event = "repair_no_copy",
            "repair: no reachable member has an intact value of {}. Start any stopped members. \
             Otherwise, if this one serves, keep it running, overwrite or delete these keys, and \
             compact. See docs/operate/repair.md",
            keys.join(", ")
        ),
        RepairEvent::Waiting { cause } => error!(
            event = "repair_waiting",
            "waiting for the other members to repair this one: {cause}. Start them; if they are \
             lost, stop this member, and run quorate salvage"
        ),
        RepairEvent::Reset { cause } => error!(
            event = "repair_reset",
            "repair: the leader will restore this member's data: {cause}. The disk may be failing"
        ),
        _ => info!(event = "repair", "repair: {event:?}"),
    }
}

/// Asks the operator for a restart that the platform cannot perform.
pub(crate) fn log_restart_request() {
    error!(event = "repair_needs_restart", "restart this member, so that its peers repair it");
}

//! The log lines of repairs.

use quorate_core::base::repair::RepairEvent;
use tracing::{error, info, warn};

pub(super) fn log(event: &RepairEvent) {
    match event {
        RepairEvent::Damaged { path } => {
            error!("{path} is missing or damaged; repairing it. The disk may be failing");
        }
        RepairEvent::Repaired { path } => warn!("repaired {path}"),
        RepairEvent::Fetched { url, bytes } => info!("repair: fetched {bytes} bytes from {url}"),
        RepairEvent::NoIntactCopy { keys } => error!(
            "repair: no reachable member has an intact value of {}. Start any stopped members; \
             otherwise stop this one, and run quorate salvage. See docs/operate/repair.md",
            keys.join(", ")
        ),
        RepairEvent::Waiting { cause } => error!(
            "waiting for the other members to repair this one: {cause}. Start them; if they are \
             lost, stop this member, and run quorate salvage"
        ),
        RepairEvent::Reset { cause } => error!(
            "repair: the leader will restore this member's data: {cause}. The disk may be failing"
        ),
        RepairEvent::RestartNeeded => error!("restart this member, so that its peers repair it"),
        _ => info!("repair: {event:?}"),
    }
}

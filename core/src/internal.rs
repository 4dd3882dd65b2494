//! The items of all layers that only Quorate's own crates need.
//!
//! This file defines nothing. The core itself imports each item from its topic, so that the layers
//! stay visible.

pub use crate::api::audit::quota::{AuditClass, AuditQuota};
pub use crate::api::budget::windows::WindowPermit;
pub use crate::api::diagnosis::relay::{
    PeerSurvey, RELAY_PATH, RelayedReport, report_reply, reported_paths,
};
pub use crate::api::diagnosis::remedy::{NamedMember, QuorumRemedy, Survivor};
pub use crate::api::diagnosis::survey::{
    quorum_remedy, record_peer_report, record_survey_results, take_relay_urls,
};
pub use crate::api::discovery_service::backend::listing_call;
pub use crate::api::discovery_service::expiry::sweep_tokens;
pub use crate::api::discovery_service::listing::{DirListing, ListingParser};
pub use crate::api::discovery_service::public_url::service_config_for;
pub use crate::api::health::verdict::serving_status;
pub use crate::api::not_serving::{is_unapplied_reply, not_serving_cause};
pub use crate::api::peer::access::PeerAccess;
pub use crate::api::peer::refusal::{refusal_event, refusal_inputs};
pub use crate::api::readiness::{
    CallNeeds, Handshake, LastReport, Patience, handshake_delay, has_started, is_go_away,
};
pub use crate::api::v2::write_time::time_after_write;
pub use crate::api::v3::defragment::is_defragmented;
pub use crate::api::v3::pull::{
    MessageFormat, PulledResponse, SlicedRead, has_keys, lost_response,
};
pub use crate::api::v3::unapplied::{is_unapplied_call, mark_unapplied};
pub use crate::api::v3::write_reads::WriteReads;
pub use crate::base::command_line::quote as shell_quote;
pub use crate::base::escape::escape_controls;
pub use crate::base::http::call_error::{CallError, CallErrorKind};
pub use crate::base::http::prefer::PREFER_NO_WAIT;
pub use crate::base::links::StreamDirection;
pub use crate::base::phase::Phase;
pub use crate::base::thresholds::{Threshold, Thresholds};
pub use crate::config::host::{DiskSpace, HostSyscalls, locate_data, probe_host};
pub use crate::config::image_volume::{IMAGE_VOLUME_VARIABLE, check_image_volume};
pub use crate::config::resume::with_resumed_flags;
pub use crate::config::root_password::{
    load_root_password, set_root_hash, trim_login, trim_password,
};
pub use crate::config::storage::wal_segment_bytes;
pub use crate::interface::peer_url::current_url;
pub use crate::interface::routes::{PROXY_HEALTH_PATH, PROXY_METRICS_PATH};
pub use crate::node::inspect::recount;
pub use crate::node::panic_restart::{PanicRemedy, confirms_load};
pub use crate::node::succession::{AfterExit, Succession};
pub use crate::peer::checksum::{
    BodyCheck, CHECKSUM_HEADER, CHUNK_HEADER_BYTES, ChecksumMismatch, ChunkVerifier, SEALED_HEADER,
    StartLine, seal, seal_chunk, verify_head,
};
pub use crate::peer::report::PEER_REPORT_PATH;
pub use crate::state::v3::keyspace::remap::{
    first_damaged_value, remap_segment, unsaved_value_bytes,
};
pub use crate::storage::path_mapper::{DirSyscalls, PathMapper, RealPath};
pub use crate::storage::wal::unreadable::mark_unreadable_log_end;
pub use crate::tools::rollout::{RolloutMember, unsafe_restart};

/// The rules for elections after a restart, for the model checker.
pub mod log_comparison {
    pub use crate::node::replica::participation::log_comparison::rules::{
        Circumstances, MemberLog, Stance, stance,
    };
}

/// The decision of a start, for the model checker and the manual.
pub mod boot_decision {
    pub use crate::base::decision::*;
    pub use crate::node::boot::decision::{decide, evidence::*, facts::*, flags::*};
}

//! The interface between a node and Quorate's own driver and simulator.
//!
//! **This module is no part of the API.** It changes with any release. Programs use
//! [`Node::handle`](crate::Node::handle) and the types of [`interface`](crate::interface).
//!
//! Those types are released and exhaustive, so they cannot gain a variant. The types here can, and
//! the node uses only them. `compat/adapter.rs` translates between the two. They are exhaustive too,
//! so that the compiler names each place that a new variant concerns.

mod audit_quota;
pub(crate) mod decision;
mod decision_event;
mod defragment;
mod effects;
mod exit;
mod host;
mod image;
mod input;
mod notice;
mod output;
mod path_mapper;
mod peer_access;
mod restart;
mod rollout;
mod root_password;
mod succession;
mod task;
mod task_failure;
mod timer;

pub use crate::base::command_line::quote as shell_quote;
pub use crate::base::dns::settings::ResolverSettings;
pub use crate::base::escape::escape_controls;
pub use crate::base::failure::FailureKind;
pub use crate::base::http::call_error::{CallError, CallErrorKind};
pub use crate::base::links::StreamDirection;
pub use crate::base::phase::Phase;
pub use crate::base::thresholds::{Threshold, Thresholds};
pub use crate::compat::internal::*;
pub use crate::config::storage::wal_segment_bytes;
pub use crate::peer::checksum::{
    BodyCheck, CHECKSUM_HEADER, CHUNK_HEADER_BYTES, ChecksumMismatch, ChunkVerifier, SEALED_HEADER,
    StartLine, seal, seal_chunk, verify_head,
};
pub use crate::peer::report::PEER_REPORT_PATH;
pub use crate::state::v3::keyspace::damage::{
    DamagedValue, lost_pages, record_lost_page, set_copy_source, set_damage_handler,
};
pub use crate::state::v3::keyspace::remap::{
    first_damaged_value, remap_segment, unsaved_value_bytes,
};
pub use crate::storage::wal::unreadable::mark_unreadable_log_end;
pub use audit_quota::{AuditClass, AuditQuota};
pub use decision_event::{DataLossCause, DecisionEvent, ListSource};
pub use defragment::is_defragmented;
pub(crate) use effects::Effects;
pub use exit::{Exit, FailureCause, StopCause};
pub use host::{DiskSpace, HostSyscalls, detect_provenance, locate_data, probe_host};
pub use image::{IMAGE_VOLUME_VARIABLE, check_image_volume};
pub use input::Input;
pub use notice::Notice;
pub use output::{Output, RestartCause};
pub use path_mapper::{DirSyscalls, PathMapper, RealPath};
pub use peer_access::PeerAccess;
pub use restart::{PanicRemedy, confirms_load};
pub use rollout::{RolloutMember, unsafe_restart};
pub use root_password::{load_root_password, set_root_hash, trim_login, trim_password};
pub(crate) use succession::successor_config;
pub use succession::{AfterExit, Succession};
pub use task::{NodeTask, NodeTaskResult};
pub use task_failure::{Necessity, PanicCause, TaskFailure, TaskRemedy};
pub use timer::Timer;

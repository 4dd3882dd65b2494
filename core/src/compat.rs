//! The public paths of earlier releases, so that programs that use them still compile.
//!
//! Each module below holds the former names of the module with the same path, which re-exports them
//! in one line. No other code may use this file. `tests/released_api.rs` names every released path.

use alloc::{collections::BTreeMap, string::String, vec::Vec};

use crate::base::{error::Refusal, member::Member, note::{Note, Readiness}, server_url::ServerUrl};
use crate::base::{disk::DiskOps, http::{Reply, RequestHead}, id::MemberId, listen, time::Instant};
use crate::interface::{Routes, View, condition, progress, stats};
use crate::proto::{log::RequestHeader, maintenance::{AlarmMember, AlarmRequest}};
use crate::state::cluster::{self, change, identity::{Incarnation, Introduction}, list};
use crate::state::{self, entry::conf_change::ConfChange, v2::{auth, store}};
use crate::tools::recording::{Divergence, Recording, Redactor, Replayer};
use crate::{node::boot::forming, peer::headers::LocalMember};

/// Defines the former name of each method, which calls the method under its present name.
macro_rules! former_methods {
    ($($type:ty {$(
        $old:ident => $new:ident $(<$life:lifetime>)? ($($arg:ident: $arg_type:ty),*)
        $(-> $result:ty)? $(, $const:ident)?;
    )*})*) => {$(
        impl $type {$(
            #[doc(hidden)]
            pub $($const)? fn $old $(<$life>)? ($($arg: $arg_type),*) $(-> $result)? {
                Self::$new($($arg),*)
            }
        )*}
    )*};
}

former_methods! {
    auth::V2Credentials<'_> { visitor => identity(self: Self) -> auth::V2Identity; }
    Note { standing => readiness(self: &Self) -> Option<Readiness>, const; }
    cluster::Cluster {
        carry_out => apply_change(self: &mut Self, change: &ConfChange, store: &mut store::Store)
            -> Result<change::AppliedChange, change::ConfChangeError>;
        switch => adopt_nonce(self: &mut Self, request: &store::Command, store: &mut store::Store)
            -> bool;
        who => display_name(self: &Self, id: MemberId) -> String;
    }
    cluster::version::Version { unfit => incompatibility(self: Self) -> Option<String>; }
    crate::api::v3::caller::AuthVersion { hold_in => is_current(self: &Self, view: &View) -> bool; }
    crate::config::ClientLimits {
        in_words => describe(self: &Self, descriptors: u64, wanted: &Self) -> String;
    }
    crate::config::Settings { read_as_meant => sanitize(self: &mut Self) -> Option<String>; }
    crate::discovery::DiscoveryClient { news => take_notes(self: &mut Self) -> Vec<Note>; }
    crate::discovery::DiscoveryToken {
        place => server(self: &Self) -> &ServerUrl, const;
    }
    crate::raft::Raft {
        followed => follower_status(self: &Self, id: MemberId) -> Option<crate::raft::FollowerStatus>;
        set_standing => set_integrity(self: &mut Self, now: Instant, new: crate::raft::Integrity);
        standing => integrity(self: &Self) -> crate::raft::Integrity, const;
    }
    crate::storage::dump::StateSnapshot {
        encode_covered => encode_redacted(self: &Self, redactor: &Redactor) -> bytes::Bytes;
    }
    crate::storage::snap::SnapshotDir { give_way => free_space(self: &mut Self, ops: &mut DiskOps); }
    crate::storage::wal::Wal { give_way => free_space(self: &mut Self, ops: &mut DiskOps); }
    forming::ClusterFormation {
        looked_up => with_srv_token(self: Self, token: Option<String>) -> Self;
        met => incarnations(self: &Self) -> BTreeMap<MemberId, Incarnation>;
        spoken_to => record_contact(self: &mut Self, from: MemberId);
    }
    list::InitialCluster {
        is_of => match_running<'a>(
            self: &Self, running: &'a [Member], name: &str, hosts: &list::ResolvedHosts
        ) -> Result<&'a Member, Refusal>;
    }
    listen::ListenAddr {
        standing => availability<'a>(self: &Self, bound: impl IntoIterator<Item = &'a Self>)
            -> listen::Availability;
    }
    LocalMember<'_> {
        said_to => intro_for(self: &Self, peer: MemberId) -> Introduction;
        stranger => foreign_sender(self: &Self, head: &RequestHead) -> Option<(MemberId, String)>;
        told_of_another_cluster => explain_cluster_mismatch(
            self: &Self, status: u16, header: impl Fn(&str) -> Option<String>
        ) -> Option<String>;
        unfit => unsupported_sender(self: &Self, head: &RequestHead) -> Option<(MemberId, Introduction)>;
    }
    progress::PromotionBlocker { words => description(self: Self) -> &'static str, const; }
    Replayer { go_on => resume(self: &mut Self, recording: &Recording) -> Result<(), Divergence>; }
    Routes { nobody_answered => bad_gateway(self: &Self, tried: usize) -> Reply; }
    state::v3::alarms::Alarms { take => apply(self: &mut Self, alarm: &AlarmRequest) -> Vec<AlarmMember>; }
    stats::RecentStats { show => series(self: &Self, now: Instant) -> condition::RecentSeries; }
    View { said_to => intro_for(self: &Self, peer: MemberId) -> Introduction; }
}

impl RequestHeader {
    #[doc(hidden)]
    pub const NOBODY: Self = Self::ANONYMOUS;
}

pub mod root {
    pub use crate::base::{disk, dns, error, http, id, note, rng, time, tls, url};
    pub use crate::interface::stats;
    pub use crate::state::v3::alarms;
    pub use crate::storage::{directory, snap};
    pub mod auth {
        pub use crate::state::v2::auth::{*, PasswordClaim as Claim, V2Permissions as Permissions,
            V2Role as Role, V2Credentials as Shown, V2User as User, AuthVerdict as Verdict,
            PasswordCache as Verified, V2Identity as Visitor, authorize as judge,
            authorize_both_apis as judge_by_both, authorize_v3_root as judge_v3_root};
        pub mod password {
            pub use crate::state::v2::auth::password::{*, DEFAULT_COST as COST,
                hash_with_cost as hash_at};
        }
    }
    pub mod backup {
        pub use crate::tools::backup::{*, RevisionBump as Bump, BackupError as Damage,
            BackupHeader as Head, CHUNK_BYTES as PIECE, BackupWriter as Pieces,
            BackupReader as Reader, RestoredMember as Restored, missing_flag as absent,
            busy_response as busy, both_roots_response as needs_both_roots, no_id_response as no_id,
            encode_error_response as not_encoded};
        pub mod ask {
            pub use crate::api::router::BACKUP_PATH as PATH;
            pub use crate::tools::backup::fetch::BackupSources as Members;
        }
    }
    pub mod bolt {
        pub mod page {
            pub use crate::proto::bbolt::page::{*, ELEMENT_LEN as ELEMENT, HEADER_LEN as HEAD,
                PageHeader as Head};
        }
        pub mod read { pub use crate::proto::bbolt::read::{*, BoltError as Damaged}; }
        pub mod write {
            pub use crate::proto::bbolt::write::{BucketSource as Bucket, FileLayout as File,
                PAGE_SIZE as PAGE, FileChunks as Pieces, BucketRow as Row};
        }
    }
    pub mod boot {
        pub use crate::cluster::list;
        pub use crate::storage::disk_state;
        pub mod forming {
            pub use crate::node::boot::forming::{ClusterFormation as Forming,
                FormDecision as Verdict};
            pub use crate::peer::members::{MEMBER_HEADER, STATE_FORMED, STATE_FORMING,
                STATE_HEADER};
            pub mod known { pub use crate::peer::members::{KNOWN_HEADER, encode_known as header}; }
            pub mod unlisted {
                pub use crate::peer::members::{UNLISTED_HEADER, encode_unlisted as header};
            }
        }
        pub mod identity { pub use crate::state::cluster::identity::{Identity, Incarnation}; }
        pub mod table {
            pub use crate::node::boot::table::{*, BootAction as Cell, StartMode as Column,
                BootPlan as Plan, DirKind as Row};
        }
    }
    pub mod client {
        pub use crate::tools::client::{*, EndpointError as Failure, Failover as Request};
    }
    pub mod cluster {
        pub use crate::state::cluster::*;
        pub mod boots {
            pub use crate::state::cluster::boots::{*, AckPosition as Acked, BootHistory as Boots,
                PeerHistory as Evidence, KnownPeer as Known};
        }
        pub mod change {
            pub use crate::state::cluster::change::{AppliedChange as Carried,
                ConfChangeError as Refused};
        }
        pub mod json { pub use crate::state::cluster::json::{*, ConfChangeContext as Context}; }
        pub mod list { pub use crate::state::cluster::list::{*, ResolvedHosts as Resolved}; }
        pub mod record {
            pub use crate::state::cluster::record::{*, MEMBERS_DIR as MEMBERS,
                WriteEffect as Meaning, NONCE_PATH as NONCE, REMOVED_DIR as REMOVED,
                VERSION_KEY as VERSION};
        }
        pub mod version {
            pub use crate::state::cluster::version::{*, VersionProfile as Personality,
                DEFAULT_VERSION as UNSAID};
        }
    }
    pub mod database {
        pub use crate::storage::etcd_db::{DatabaseContents as Contents, DatabaseFile as File,
            LeaseRow as Grant, DatabaseChunks as Pieces, DatabaseRow as Row, BucketRows as Rows,
            minimal as smallest};
    }
    pub mod diagnosis {
        pub use crate::api::diagnosis::{*, SURVEY_PATHS as PATHS, ClusterReport as Report,
            MemberRole as Role};
    }
    pub mod entry {
        pub use crate::state::entry::*;
        pub mod command {
            pub use crate::state::entry::command::{*, CLOCK_OFFSET_PATH as CLOCK_DISTANCE,
                ClockUpdate as ClockNews};
        }
        pub mod request { pub use crate::state::entry::request::EntryRequest as Request; }
        pub mod veil { pub use crate::state::entry::redactor::Redactor as Veil; }
    }
    pub mod explain {
        pub use crate::tools::explain::{*, StartDecision as Decision, DnsLookup as Lookup,
            PeerReport as Peer};
    }
    pub mod import {
        pub use crate::tools::import::{*, ImportComparison as Compared, EtcdTornTail as Cut,
            EtcdFile as File, EtcdSubdir as Folder, ImportedMember as Imported,
            EtcdLayout as Layout, EtcdDirReader as Source, V3ImportSummary as V3Data};
    }
    pub mod keyspace {
        pub use crate::state::v3::keyspace::{*, KeyChange as Change, KeyspaceDecodeError as Damaged,
            KeyspaceError as Error, KeyspaceImage as Image, RecordImporter as Records,
            KeyRow as Row, KeyRows as Rows, RecordError as Unfit, WriteResult as Written};
        pub mod interest {
            pub use crate::state::v3::keyspace::watch_index::WatchIndex as Interest;
        }
        pub mod watch { pub use crate::state::v3::keyspace::watch::WatchStream as Stream; }
    }
    pub mod member {
        pub use crate::base::member::Member;
        pub use crate::cluster::{boots, change, json, list, record, version};
        pub use crate::state::cluster::*;
        pub mod identity { pub use crate::state::cluster::identity::{*, Introduction as Said}; }
    }
    pub mod messages {
        pub use crate::proto::*;
        pub mod kv { pub use crate::proto::kv::{*, OpResponse as Outcome}; }
        pub mod watch { pub use crate::proto::watch::{*, WatchRequestUnion as WatchAsked}; }
    }
    pub mod proxy {
        pub use crate::interface::{RouteDecision as Decision, Routes};
        pub use crate::node::proxy::{*, is_retryable as may_ask_another,
            is_end_to_end as passes_on};
    }
    pub mod recording {
        pub use crate::tools::recording::{*, Divergence as Difference, RecordedEvent as Event,
            RecordingHeader as Head, RecordingChunk as Piece, Replayer as Replay, Recorder as Tape,
            RecordingError as Unreadable, Redactor as Veil};
    }
    pub mod replica {
        pub mod durability {
            pub use crate::node::replica::durability::{*, PendingBatch as Pending};
        }
    }
    pub mod store {
        pub use crate::state::v2::store::{*, CommandResult as Applied, WatchStart as Begun,
            StoreChange as Change, StoreErrorCode as Code, Precondition as Condition,
            StoreDiff as Difference, StoreError as Error, StoreEvent as Event,
            StoreHistory as History, StoreImage as Image, Verb as Method, StoreStats as Stats,
            OpCounts as Tally};
        pub mod apply {
            pub use crate::state::v2::store::apply::{*, CommandResult as Applied, Verb as Method};
        }
        pub mod error {
            pub use crate::state::v2::store::error::{StoreErrorCode as Code, StoreError as Error};
        }
        pub mod event { pub use crate::state::v2::store::event::{*, StoreEvent as Event}; }
        pub mod history { pub use crate::state::v2::store::history::StoreHistory as History; }
        pub mod image {
            pub use crate::state::v2::store::image::{*, StoreDiff as Difference,
                StoreImage as Image};
        }
        pub mod stats {
            pub use crate::state::v2::store::stats::{StoreStats as Stats, OpCounts as Tally};
        }
        pub mod watch { pub use crate::state::v2::store::watch::{*, WatchStart as Begun}; }
        pub mod write { pub use crate::state::v2::store::write::{*, Precondition as Condition}; }
    }
    pub mod timeline {
        pub use crate::tools::timeline::{*, ChartBuilder as Lanes, LeaderSpan as Lead,
            ChartMark as Mark, ChartMember as Member, ChartMessage as Message,
            ChartOperation as Operation, StringTable as Words, describe_message as message_words};
    }
    pub mod users {
        pub use crate::state::v3::auth::{*, UsersDecodeError as Damaged, AuthError as Error,
            UsersImage as Image, UserPermissions as Rights, MAX_SESSIONS as SESSIONS,
            generate_token as draw_token, internal_header as header_of_member};
        pub mod signed {
            pub use crate::state::v3::auth::jwt::{*, JwtAlgorithm as Algorithm,
                HashAlgorithm as Digest, KeyFamily as Family, JwtCache as Known,
                JwtOptions as Terms, UnverifiedJwt as Unverified, join_token as sealed};
        }
    }
    pub mod view { pub use crate::interface::View; }
    pub mod wal {
        pub use crate::base::id::LogOwner as Owner;
        pub use crate::raft::HardState;
        pub use crate::storage::wal::{*, WalBatch as Batch, WalEvent as Event,
            MAX_MARKS as KEPT_MARKS, SnapshotMark as Mark, RecoveredWal as Recovered,
            WalReader as Replay, place};
    }
    pub mod wire {
        pub use crate::cluster::version;
        pub use crate::peer::{*, intro as said};
        pub use crate::state::entry::{conf_change, error};
        pub use crate::state::entry::error::WireError;
        pub mod channel { pub use crate::peer::channel::{*, OpenStreams as Open}; }
        pub mod headers {
            pub use crate::peer::headers::{*, LocalMember as Local, sender_intro as said,
                sender_peer_urls as said_peer_urls, sender_versions as said_versions};
        }
        pub mod leases {
            pub use crate::peer::leases::{LeaseInternalRequest as InternalRequest,
                LeaseInternalResponse as InternalResponse, KEEP_ALIVE_PATH as KEEP_ALIVE,
                TIME_TO_LIVE_PATH as TIME_TO_LIVE};
        }
        pub mod members {
            pub use crate::peer::members::{*, encode_known as known, find_incarnation as known_as,
                encode_unlisted as unlisted};
        }
        pub mod message { pub use crate::peer::message::{*, PeerFrame as Received}; }
        pub mod request {
            pub use crate::state::entry::command::CommandError as RequestError;
            pub use crate::state::v2::store::{Verb as Method, Command as Request};
        }
        pub mod stream { pub use crate::peer::stream::{*, MAX_FRAME_LEN as FRAME_MAX}; }
    }
}
pub mod api {
    pub use crate::api::{RenderContext as Context, KeyAction as Parsed, LocalRead as Read,
        KeyTarget as Target};
    pub use crate::api::v2::{auth, error, members, read, render, stats};
    pub use crate::base::gate;
    pub use crate::base::http::gate::OriginPolicy as Gate;
    pub use crate::interface::{Confirmation as Confirmed, RequestFailure as Failure, MembersFailure,
        MembersRequest, Request, Response, IndexStamp as Stamp, response};
    pub use crate::state::v2::store::{Command as KeysRequest, Verb, Watch as WatchRequest};
    pub mod budget { pub use crate::api::budget::BudgetExhausted as Exhausted; }
    pub mod front {
        pub use crate::api::router::{*, BACKUP_PATH as BACKUP, ViewResource as Resource,
            admit_on_metrics_port as admit_observer};
    }
    pub mod health { pub use crate::api::health::HealthQuery as Health; }
    pub mod keys {
        pub use crate::api::LocalRead as Read;
        pub use crate::api::v2::keys::{*, KeyAction as Parsed, KeyTarget as Target,
            body_truncated as body_is_cut_off, unauthorized as refused, is_watch as waits};
    }
    pub mod limits {
        pub use crate::api::limits::{body_truncated as body_is_cut_off,
            body_timeout as body_is_late, head_timeout as head_is_late};
    }
    pub mod log_level {
        pub use crate::api::log_level::no_content as done;
        pub use crate::config::logging::Level;
    }
    pub mod page {
        pub use crate::api::page::{REPORT_TTL as FRESH, SURVEY_TIMEOUT as PATIENCE,
            PageResource as Part, REPORT_PATH as REPORT, MAX_SURVEY_URLS as URLS, disabled as off,
            unauthorized as refused};
    }
    pub mod password_queue {
        pub use crate::api::password_queue::{Requester as Source, PasswordQueue as Turns};
    }
    pub mod peer {
        pub use crate::api::peer::{handle as answer, confirmation_reply as confirmed,
            parse_hash_request as hash_request, hash_reply as hashed};
        pub use crate::peer::members::{CONFIRMED_BY_QUORUM, CONFIRMED_HEADER, CONFIRM_QUERY,
            UNCONFIRMED_AS_MIXED};
        pub mod leases {
            pub use crate::api::peer::leases::{LeaseQuery as Question,
                is_lease_path as is_of_leases};
        }
    }
    pub mod progress {
        pub use crate::interface::progress::{PromotionBlocker as Hurdle, MemberProgress, Progress};
    }
    pub mod request {
        pub use crate::interface::{MembersRequest, Request};
        pub use crate::state::v2::store::{Command as KeysRequest, Verb, Watch as WatchRequest};
    }
    pub mod status { pub use crate::api::status::ProcessInfo as Process; }
    pub mod tokens {
        pub use crate::api::discovery_service::{*, ServiceRequest as Ask, RateLimiter as Limits,
            TokenOp as Of, ServiceConfig as Rules, TokenSweeper as Sweep, to_response as answer,
            token_expired as gone, page_reads as listing, created as made, create_commands as make,
            forward_response as pass_back, parse as read, rate_limited as too_many};
    }
    pub mod v2 {
        pub mod auth {
            pub use crate::api::v2::auth::{AuthAction as Parsed, AuthTarget as Target,
                unauthorized as refused};
            pub mod change {
                pub use crate::api::v2::auth::change::{AuthChange as Change, AuthStep as Step};
            }
        }
        pub mod error { pub use crate::api::v2::error::{V2Code as Code, V2Error as Error}; }
        pub mod keys {
            pub use crate::api::v2::keys::{KeyAction as Parsed, KeyTarget as Target,
                body_truncated as body_is_cut_off, unauthorized as refused, is_watch as waits};
        }
        pub mod members {
            pub mod change { pub use crate::api::v2::members::change::MemberTarget as Target; }
        }
        pub mod read { pub use crate::api::v2::read::LocalRead as Read; }
        pub mod render {
            pub use crate::api::v2::render::{RenderContext as Context, KeysHeaders as Marks,
                KeysReply as Success};
        }
        pub mod stats {
            pub use crate::api::v2::stats::{StatsResource as Resource, StatsSources as Sources};
        }
    }
    pub mod v3 {
        pub use crate::api::v3::{RpcResponse as Answer, GrpcCode as Code, RpcError as Error,
            RpcMethod as Method, RpcRequest as Request, V3Settings as Settings};
        pub mod answer { pub use crate::api::v3::response::RpcResponse as Answer; }
        pub mod call {
            pub use crate::api::v3::call::{PasswordClaim as Claim, Continuation as Next,
                CallContext as Scene, CallStep as Step};
        }
        pub mod caller {
            pub use crate::api::v3::caller::{StreamGuard as Guard, Identification as Identified,
                AuthVersion as Rules, strip_bearer as bare};
        }
        pub mod check {
            pub use crate::api::v3::check::{RequestLimits as Limits, MAX_TXN_DEPTH as NESTED_MAX};
        }
        pub mod error { pub use crate::api::v3::error::RpcError as Error; }
        pub mod frame { pub use crate::api::v3::frame::FrameReader as Reader; }
        pub mod gateway { pub use crate::api::v3::gateway::error_line as last_line; }
        pub mod listing { pub use crate::api::v3::large_range::LargeRange as Listing; }
        pub mod method {
            pub use crate::api::v3::method::{RpcMethod as Method, Streaming as Streams};
        }
        pub mod observe { pub use crate::api::v3::observe::ElectionObserver as Observer; }
        pub mod pieces {
            pub use crate::api::v3::chunks::{*, FramedResponse as Framed, RangeChunks as Pieces};
        }
        pub mod renewals { pub use crate::api::v3::renewals::SessionRenewals as Renewals; }
        pub mod request { pub use crate::api::v3::request::RpcRequest as Request; }
        pub mod settings { pub use crate::api::v3::settings::V3Settings as Settings; }
        pub mod snapshot { pub use crate::api::v3::snapshot::SnapshotStream as Snapshot; }
        pub mod status { pub use crate::api::v3::status::GrpcCode as Code; }
    }
    pub mod variables { pub use crate::api::status::{ProcessInfo as Process, variables as reply}; }
}
pub mod base {
    pub use crate::base::json::go as go_json;
    pub mod disk {
        pub use crate::base::disk::{OpResult as Done, OpOutput as Found, AtomicWrite as Replace,
            DiskOps as Script};
    }
    pub mod dns {
        pub use crate::base::dns::{DnsResult as Answer, DnsError as Failure, DnsQuery as Query,
            DnsRecords as Records, SrvRecord as Service};
        pub mod resolv_conf { pub use crate::base::dns::resolv_conf::NameServer as Server; }
    }
    pub mod gate { pub use crate::base::http::gate::{OriginPolicy as Gate, CorsGrant as Readable}; }
    pub mod happy_eyeballs {
        pub use crate::base::happy_eyeballs::{ConnectRace as Race, AddressCache as Winners};
    }
    pub mod http {
        pub use crate::base::http::{CallResponse as Answer, RequestHead as Head, HttpProxy as Via};
        pub mod extent {
            pub use crate::base::http::framing::{InvalidChunk as Broken, ChunkedState as Chunks,
                BodyFraming as Extent};
        }
        pub mod malformed { pub use crate::base::http::malformed::HeadError as Malformed; }
        pub mod received {
            pub use crate::base::http::head::{*, HeadEnd as End, RawHead as Received,
                head_len as end};
        }
        pub mod websocket {
            pub use crate::base::http::websocket::{WebSocketDecoder as Decoder,
                WebSocketEvent as Received};
        }
    }
    pub mod id { pub use crate::base::id::LogOwner as Owner; }
    pub mod listen {
        pub use crate::base::listen::{ListenAddr as Place, bind_order as in_order,
            loopback_warning as only_here};
    }
    pub mod member { pub use crate::base::member::display_name as named; }
    pub mod note { pub use crate::base::note::PeerUrlMismatch as Moved; }
    pub mod place { pub use crate::base::server_url::ServerUrl as Place; }
    pub mod rng { pub use crate::base::rng::RngStream as Stream; }
    pub mod time { pub use crate::base::time::WallTime as Wall; }
    pub mod tls {
        pub use crate::base::tls::{AllowedCerts as Allowed, HandshakeError as Failure,
            TlsRole as Role, CipherSuite as Suite, CipherSuites as Suites, TlsVersion as Version};
    }
    pub mod transfer { pub use crate::base::transfer::TransferDirection as Direction; }
    pub mod url { pub use crate::base::url::split_escaped_host as escaped_host; }
}
pub mod config {
    pub use crate::config::{FormPolicy as Form, GivenValue as Given, FlagGroup as Group,
        Retention as History, ClientLimits as Limits, LogConfig as Logging, MemberSource as Members,
        ProxyMode as Mode, ProxyConfig as Proxying, BoundsReached as Reached,
        RecordingConfig as Recording, JwtConfig as SignedTokens, ValueSource as Source,
        SrvDiscovery as Srv, ClusterState as State, StorageConfig as Storage, V3Config as V3,
        sanitize_value as meant, variable_name as variable};
    pub mod environment { pub use crate::config::environment::UnusedVariables as NotTaken; }
    pub mod first_start {
        pub use crate::config::first_start::{FormPolicy as Form, MemberSource as Members,
            SrvDiscovery as Srv, ClusterState as State};
    }
    pub mod flag { pub use crate::config::flag::FlagGroup as Group; }
    pub mod logging { pub use crate::config::logging::LogConfig as Logging; }
    pub mod security { pub use crate::config::security::{CertSource as Own, TlsConfig as Tls}; }
}
pub mod discovery {
    pub use crate::api::tokens as service;
    pub use crate::base::server_url::ServerUrl as Place;
    pub use crate::discovery::{DiscoveryClient as Client, DiscoveryEntry as Entry,
        TokenListing as Listing, DiscoveryToken as Token, DiscoveryStatus as Verdict};
}
pub mod interface {
    pub use crate::interface::{TaskResult as Computed, Confirmation as Confirmed,
        RouteDecision as Decision, RequestFailure as Failure, IndexStamp as Stamp};
    pub mod condition {
        pub use crate::interface::condition::{CertificateSummary as Certificate,
            MemberCondition as Condition, DiskUsage as Disk, OpenAccess as Opening,
            RecentSeries as Recent, StartSummary as Start, HostInfo as Surroundings};
    }
    pub mod input { pub use crate::interface::input::TaskResult as Computed; }
    pub mod progress { pub use crate::interface::progress::PromotionBlocker as Hurdle; }
    pub mod response {
        pub use crate::interface::response::{Confirmation as Confirmed, RequestFailure as Failure,
            IndexStamp as Stamp};
    }
    pub mod stats {
        pub use crate::interface::stats::{FollowerStats as Follower, RecentStats as Recent,
            MemberStats as Stats};
    }
    pub mod v3 {
        pub use crate::interface::v3::{NodeRequest as Ask, WriteOutcome as Outcome,
            NodeError as Refused, LeaseTtl as Remaining, ApplyCounters as Tally,
            NodeResponse as Told, WriteRequest as Write};
    }
}
pub mod node {
    pub use crate::base::id::{CallId, ClientId};
    pub use crate::interface::{TaskResult as Computed, LinkEvent, ListenError, Peer, Task, output};
    pub use crate::replica::durability;
    pub mod input {
        pub use crate::Input;
        pub use crate::base::id::{CallId, ClientId};
        pub use crate::interface::{TaskResult as Computed, LinkEvent, ListenError};
    }
}
pub mod raft {
    pub use crate::base::id::LogId;
    pub use crate::raft::{WriteBatch as Batch, MemberChange as Change, ReplicationMode as Feed,
        FollowerStatus as Followed, LagReason as Lag, RaftLimits as Limits,
        ProposeResult as Proposed, LimitsReached as Reached, EtcdRelease as Release,
        RaftSettings as Settings, Integrity as Standing, InitialState as Start, WriteId as Written};
    pub mod entry { pub use crate::base::id::LogId; }
    pub mod quorum {
        pub use crate::raft::quorum::{VoteResult as Outcome, committed_index as committed,
            vote_result as outcome};
    }
}
pub mod storage {
    pub mod checkpoint {
        pub use crate::storage::checkpoint::{CheckpointResult as Outcome, CheckpointTask as Work};
    }
    pub mod directory {
        pub use crate::storage::directory::{DataDirContent as Content, DataDirWriter as Making};
    }
    pub mod disk_state {
        pub use crate::storage::disk_state::{JOIN_MEMBERS as TOLD, classify as judge};
    }
    pub mod dump { pub use crate::storage::dump::{StateSnapshot as Dump, V3State as V3}; }
    pub mod etcd { pub use crate::storage::etcd::EtcdDatabaseState as Found; }
    pub mod snap {
        pub use crate::storage::snap::{SnapshotCandidate as Candidate, SnapshotChoice as Choice,
            SnapshotChunk as Piece, SnapshotEncoder as Pieces, SnapshotWriter as Saver,
            SnapshotDir as Shelf};
    }
    pub mod wal {
        pub use crate::storage::wal::{WalBatch as Batch, WalEvent as Event, MAX_MARKS as KEPT_MARKS,
            SnapshotMark as Mark, RecoveredWal as Recovered, WalReader as Replay};
        pub mod place { pub use crate::storage::wal::location::IN_DATA_DIR as WITHIN; }
    }
}

//! The interface and the public paths of earlier releases, so that programs that use them still work.
//!
//! `adapter` and `recorded` translate the released inputs and outputs. Each other module holds the
//! former names of the module with the same path, which re-exports them in one line. No other code may
//! use this file. `tests/releases/` names every released path.

mod adapter;
mod call_error;
mod failure;
mod readiness;
mod recorded;

use alloc::{collections::BTreeMap, collections::BTreeSet, string::String, vec::Vec};
use bytes::Bytes;
use core::{net::IpAddr, time::Duration};
use crate::api::{LocalRead, diagnosis::MemberReport, discovery_service::RateLimiter,
    peer::leases::LeaseQuery, v3::RpcMethod, v3::Status, v3::caller::AuthVersion};
use crate::base::{disk::DirEntry, disk::DiskError, disk::DiskErrorKind, disk::DiskOps,
    disk::SmallFile, disk::Ticket, error::Refusal, happy_eyeballs::ConnectRace, http::Call,
    http::CallResponse, http::Reply, http::RequestHead, http::framing::BodyFraming, id::CallId,
    id::LogId, id::MemberId, listen::Availability, listen::ListenAddr, member::Member, note::Note,
    note::Readiness, server_url::ServerUrl, time::ExpiryClock, time::Instant, time::Now,
    time::WallTime, tls::Certificate, url::Url};
use crate::config::{ClientLimits, Exposure, JwtConfig, Security, Settings};
use crate::discovery::{DiscoveryClient, DiscoveryToken};
use crate::interface::{Response, Routes, View, condition::RecentSeries, progress::PromotionBlocker,
    stats::MemberStats, stats::RecentStats, v3::NodeRequest, v3::WriteRequest};
use crate::node::{boot::forming::ClusterFormation, boot::forming::FormDecision,
    replica::disk::durability::Durability, replica::disk::durability::PendingBatch};
use crate::peer::headers::LocalMember;
use crate::proto::{log::Proposal, log::RequestHeader, maintenance::AlarmMember,
    maintenance::AlarmRequest};
use crate::raft::{FollowerStatus, HardState, Integrity, LimitsReached, Log, Message, Raft, Snapshot,
    WriteId};
use crate::state::{cluster::Cluster, cluster::boots::Boot, cluster::boots::BootHistory,
    cluster::change::AppliedChange, cluster::change::ConfChangeError,
    cluster::identity::Incarnation, cluster::identity::Introduction, cluster::list::InitialCluster,
    cluster::list::ResolvedHosts, cluster::record::WriteEffect, cluster::version::Version,
    entry::command::ClockUpdate, entry::conf_change::ConfChange, v2::auth::Access, v2::auth::Auth,
    v2::auth::PasswordCache, v2::auth::V2Credentials, v2::auth::V2Identity, v2::store::Command,
    v2::store::Store, v3::alarms::Alarms, v3::auth::AuthError, v3::auth::UserPermissions,
    v3::auth::Users, v3::auth::UsersDecodeError, v3::auth::UsersImage, v3::auth::jwt::Claims,
    v3::auth::jwt::JwtOptions, v3::keyspace::KeyspaceImage, v3::keyspace::watch::WatchStream,
    v3::keyspace::watch_index::WatchIndex};
use crate::storage::{checkpoint::CheckpointTask, dump::StateSnapshot, etcd::EtcdDatabaseState,
    etcd_db::DatabaseContents, etcd_db::DatabaseFile, snap::SnapshotDir, snap::SnapshotEncoder,
    wal::Wal};
use crate::tools::{backup::BackupError, recording::Divergence, recording::Recorder,
    recording::Recording, recording::Redactor, recording::Replayer, timeline::Chart,
    timeline::StringTable};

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
    Alarms { take => apply(self: &mut Self, request: &AlarmRequest) -> Vec<AlarmMember>; }
    AuthVersion { hold_in => is_current(self: &Self, view: &View) -> bool; }
    BackupError { of => to_refusal(self: &Self, file: &str) -> Refusal; }
    BodyFraming { is_over => is_complete(self: Self) -> bool, const; }
    BootHistory {
        settled => with_earlier_boots_expired(self: Self) -> Self, const;
        with => with_boot(self: Self, boot: Boot) -> Self;
    }
    CallResponse { outline => summary(self: &Self) -> String; }
    Certificate { names_host => is_valid_for_host(self: &Self, host: &str) -> bool; }
    Chart { since => shift_origin(self: &mut Self, first: u64); }
    CheckpointTask { is_first => begins_checkpoint(self: &Self) -> bool; }
    Claims { hold_at => is_valid_at(self: &Self, now: WallTime) -> bool; }
    ClientLimits {
        in_words => describe(self: &Self, descriptors: u64, wanted: &Self) -> String;
        share => fit_to_descriptors(self: &mut Self, descriptors: u64);
    }
    Cluster {
        carry_out => apply_change(self: &mut Self, change: &ConfChange, store: &mut Store) ->
            Result<AppliedChange, ConfChangeError>;
        meaning => classify_write(self: &Self, path: &str) -> WriteEffect;
        switch => adopt_nonce(self: &mut Self, request: &Command, store: &mut Store) -> bool;
        who => display_name(self: &Self, id: MemberId) -> String;
    }
    ClusterFormation {
        answered => handle_response(self: &mut Self, now: Instant, call: CallId, result:
            Result<CallResponse, String>) -> FormDecision;
        ask => due_requests(self: &mut Self, now: Instant, next_call: impl FnMut() -> CallId) ->
            Vec<(CallId, Call)>;
        looked_up => with_srv_token(self: Self, token: Option<String>) -> Self;
        met => incarnations(self: &Self) -> BTreeMap<MemberId, Incarnation>;
        or_join => with_may_join(self: Self, may_join: bool) -> Self, const;
        spoken_to => record_contact(self: &mut Self, from: MemberId);
        verdict => decision(self: &Self, now: Instant) -> FormDecision;
    }
    Command { clock_news => clock_update(self: &Self) -> Option<ClockUpdate>; }
    ConnectRace { is_lost => all_failed(self: &Self) -> bool; }
    DatabaseContents { lay_out => compute_layout(self: &Self) -> DatabaseFile; }
    DiscoveryClient { news => take_notes(self: &mut Self) -> Vec<Note>; }
    DiscoveryToken { place => server(self: &Self) -> &ServerUrl, const; }
    DiskErrorKind { is_lack => is_resource_exhausted(self: Self) -> bool, const; }
    Durability {
        began => record_submitted(self: &mut Self, ticket: Ticket, hard: Option<HardState>, written:
            Option<WriteId>);
        ended => mark_durable(self: &mut Self, ticket: Ticket) -> Vec<PendingBatch>;
    }
    EtcdDatabaseState { is_used => has_v3_data(self: &Self) -> bool; }
    ExpiryClock {
        reach => advance_to(self: &mut Self, mono: Instant, time: WallTime);
        runs => is_monotonic(self: &Self) -> bool, const;
    }
    Exposure {
        needed => required_access<'a>(self: &Self, view: &View, access: Access<'a>) -> Access<'a>;
    }
    InitialCluster {
        is_of => match_running<'a>(self: &Self, running: &'a [Member], name: &str, resolved:
            &ResolvedHosts) -> Result<&'a Member, Refusal>;
    }
    JwtConfig { terms => options(self: &Self) -> JwtOptions; }
    KeyspaceImage { raised => with_bumped_revision(self: Self, by: i64) -> Self; }
    LeaseQuery { ask => node_request(self: Self) -> NodeRequest; }
    ListenAddr {
        standing => availability<'a>(self: &Self, bound: impl IntoIterator<Item = &'a Self>) ->
            Availability;
    }
    LocalMember<'_> {
        introduction => member_list_header(self: &Self) -> (String, String);
        said_to => intro_for(self: &Self, peer: MemberId) -> Introduction;
        stranger => foreign_sender(self: &Self, head: &RequestHead) -> Option<(MemberId, String)>;
        told_of_another_cluster => explain_cluster_mismatch(self: &Self, status: u16, header: impl
            Fn(&str) -> Option<String>) -> Option<String>;
        unfit => unsupported_sender(self: &Self, head: &RequestHead) -> Option<(MemberId,
            Introduction)>;
        unlisted => unlisted_sender(self: &Self, head: &RequestHead) -> Option<MemberId>;
    }
    LocalRead { answer => execute(self: &Self, view: &View) -> Response; }
    Log { agreement => find_conflict_by_term(self: &Self, index: u64, term: u64) -> LogId; }
    MemberReport {
        answers => has_responded(self: &Self) -> bool;
        is_there => is_reachable(self: &Self) -> bool;
    }
    MemberStats {
        lost => record_lost(self: &mut Self, peer: MemberId);
        received => record_received(self: &mut Self, now: Now, message: &Message);
        sent => record_sent(self: &mut Self, now: Now, message: &Message);
    }
    Note { standing => readiness(self: &Self) -> Option<Readiness>, const; }
    PasswordCache {
        knows => is_known_correct(self: &Self, user: &str, password: &str, hash: &str) -> bool;
        refuses => is_known_wrong(self: &Self, password: &str, hash: &str) -> bool;
    }
    PromotionBlocker { words => description(self: Self) -> &'static str, const; }
    Raft {
        closed => handle_peer_closed(self: &mut Self, now: Instant, peer: MemberId);
        followed => follower_status(self: &Self, follower: MemberId) -> Option<FollowerStatus>;
        hand_to => transfer_leadership_to(self: &mut Self, now: Instant, to: MemberId) -> bool;
        reached => limits_reached(self: &Self) -> LimitsReached, const;
        set_full => set_disk_full(self: &mut Self, now: Instant, disk_full: bool);
        set_standing => set_integrity(self: &mut Self, now: Instant, integrity: Integrity);
        standing => integrity(self: &Self) -> Integrity, const;
        take_incoming => take_incoming_snapshot(self: &mut Self) -> Option<Snapshot>;
    }
    RateLimiter {
        poll => admit_poll(self: &mut Self, address: Option<IpAddr>) -> bool;
        polled => end_poll(self: &mut Self, address: Option<IpAddr>);
        token => admit_token(self: &mut Self, address: Option<IpAddr>, now: Instant) -> bool;
    }
    RecentStats {
        answered => record_request(self: &mut Self, now: Instant, latency: Duration);
        show => series(self: &Self, now: Instant) -> RecentSeries;
        synced => record_sync(self: &mut Self, now: Instant, latency: Duration);
    }
    Recorder {
        turn => end_iteration(self: &mut Self);
        waiting => buffered_bytes(self: &Self) -> usize;
    }
    Redactor { hides_values => redacts_user_data(self: &Self) -> bool, const; }
    Refusal {
        of_data => with_corruption_hint(self: Self) -> Self;
        of_syntax => into_syntax_error(self: Self) -> Self, const;
    }
    Replayer {
        go_on => resume(self: &mut Self, recording: &Recording) -> Result<(), Divergence>;
        turns => iterations(self: &Self) -> u64, const;
    }
    Routes { nobody_answered => bad_gateway(self: &Self, tried: usize) -> Reply; }
    Security {
        unused => plaintext_urls_with_certificate<'a>(self: &'a Self, peer: &'a [Url], client: &'a
            [Url]) -> impl Iterator<Item = (&'static str, &'a Url)>;
    }
    Settings { read_as_meant => sanitize(self: &mut Self) -> Option<String>; }
    SmallFile { is_of => has_version(self: &Self, file: &[u8], version: u32) -> bool; }
    SnapshotDir {
        give_way => free_space(self: &mut Self, ops: &mut DiskOps);
        keeping => with_max_files(max_files: usize, listing: &[DirEntry], marks: &[LogId], ops: &mut
            DiskOps) -> Self;
        marked => on_mark_durable(self: &mut Self, id: LogId, ops: &mut DiskOps);
    }
    SnapshotEncoder { is_whole => is_unstarted(self: &Self) -> bool; }
    StateSnapshot { encode_covered => encode_redacted(self: &Self, redactor: &Redactor) -> Bytes; }
    Status {
        in_go => to_go_string(self: &Self) -> String;
        sent_by => for_method(self: Self, method: RpcMethod) -> Self;
    }
    StringTable { number => intern(self: &mut Self, text: String) -> usize; }
    Users { end_sessions => expire_sessions(self: &mut Self, now: WallTime, ttl: Duration); }
    UsersImage {
        confirm => check_password_unchanged(self: &Self, name: &str, checked: u64) -> Result<(),
            AuthError>;
        first_session_end => next_session_expiry(self: &Self, ttl: Duration) -> Option<WallTime>;
        identify_signed => identify_jwt(self: &Self, claims: &Claims, now: WallTime) ->
            Result<RequestHeader, AuthError>;
        of_etcd => from_etcd_records<'a>(enabled: bool, revision: u64, users: impl IntoIterator<Item
            = &'a [u8]>, roles: impl IntoIterator<Item = &'a [u8]>) -> Result<Self,
            UsersDecodeError>;
        rights => permissions_of<'a>(self: &'a Self, caller: &'a RequestHeader) ->
            Result<UserPermissions<'a>, AuthError>;
    }
    V2Credentials<'_> { visitor => identity(self: Self) -> V2Identity; }
    V2Identity {
        rights => v3_permissions(self: &Self, auth: &Auth) -> Result<UserPermissions<'static>,
            AuthError>;
    }
    Version { unfit => incompatibility(self: Self) -> Option<String>; }
    View {
        dump => state_snapshot(self: &Self) -> StateSnapshot;
        local => local_member(self: &Self) -> Option<LocalMember<'_>>;
        said_to => intro_for(self: &Self, peer: MemberId) -> Introduction;
    }
    Wal {
        full => space_error(self: &Self) -> Option<&DiskError>, const;
        give_way => free_space(self: &mut Self, ops: &mut DiskOps);
        keep => set_min_segments(self: &mut Self, segments: usize), const;
    }
    WatchStream {
        end_refused => cancel_denied(self: &mut Self, image: &KeyspaceImage, reason: impl Fn(&[u8],
            &[u8]) -> Option<String>);
        unsent_answers => pending_responses(self: &Self) -> usize;
    }
    WriteRequest { by_member => internal(proposal: Proposal) -> Self; }
}

impl RequestHeader {
    #[doc(hidden)]
    pub const NOBODY: Self = Self::ANONYMOUS;
}

impl<S: Copy + Ord> WatchIndex<S> {
    #[doc(hidden)]
    pub fn changed(&mut self, image: &KeyspaceImage) -> BTreeSet<S> {
        self.streams_to_wake(image)
    }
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
            busy_response as busy, requests_local_state as is_local,
            both_roots_response as needs_both_roots, no_id_response as no_id,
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
        pub mod read {
            pub use crate::proto::bbolt::read::{Bucket, BoltError as Damaged, Database};
        }
        pub mod write {
            pub use crate::proto::bbolt::write::{BucketSource as Bucket, FileLayout as File,
                PAGE_SIZE as PAGE, FileChunks as Pieces, BucketRow as Row};
        }
    }
    pub mod boot {
        pub use crate::storage::disk_state;
        pub mod forming {
            pub use crate::node::boot::forming::{ClusterFormation as Forming,
                FormDecision as Verdict};
            pub use crate::peer::members::*;
            pub mod known { pub use crate::peer::members::{KNOWN_HEADER, encode_known as header}; }
            pub mod unlisted {
                pub use crate::peer::members::{UNLISTED_HEADER, encode_unlisted as header};
            }
        }
        pub mod identity { pub use crate::state::cluster::identity::{Identity, Incarnation}; }
        pub mod list {
            pub use crate::state::cluster::list::{InitialCluster, ResolvedHosts as Resolved};
        }
        pub mod table {
            pub use crate::node::boot::table::{*, BootAction as Cell, StartMode as Column,
                BootPlan as Plan, DirKind as Row};
        }
    }
    pub mod client {
        pub use crate::tools::client::{Endpoints, EndpointError as Failure, Failover as Request,
            srv};
    }
    pub mod cluster {
        pub use crate::boot::list;
        pub use crate::state::cluster::{Cluster, identity, strict};
        pub mod boots {
            pub use crate::state::cluster::boots::{AckPosition as Acked, Boot, BootHistory as Boots,
                PeerHistory as Evidence, KnownPeer as Known};
        }
        pub mod change {
            pub use crate::state::cluster::change::{AppliedChange as Carried,
                ConfChangeError as Refused};
        }
        pub mod json { pub use crate::state::cluster::json::{*, ConfChangeContext as Context}; }
        pub mod record {
            pub use crate::state::cluster::record::{MEMBERS_DIR as MEMBERS, WriteEffect as Meaning,
                NONCE_PATH as NONCE, REMOVED_DIR as REMOVED, VERSION_KEY as VERSION,
                attributes_path, member_of_attributes, raft_attributes_path};
        }
        pub mod version {
            pub use crate::state::cluster::version::{NOT_DECIDED, VersionProfile as Personality,
                DEFAULT_VERSION as UNSAID, Version};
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
        pub use crate::state::entry::{conf_change, error};
        pub mod command {
            pub use crate::state::entry::command::{CLOCK_OFFSET_PATH as CLOCK_DISTANCE,
                ClockUpdate as ClockNews, CommandError};
        }
        pub mod request { pub use crate::state::entry::request::EntryRequest as Request; }
        pub mod veil { pub use crate::tools::recording::Redactor as Veil; }
    }
    pub mod explain {
        pub use crate::tools::explain::{StartDecision as Decision, Explainer, Findings,
            DnsLookup as Lookup, PeerReport as Peer};
    }
    pub mod import {
        pub use crate::tools::import::{ImportComparison as Compared, EtcdTornTail as Cut,
            EtcdFile as File, EtcdSubdir as Folder, ImportedMember as Imported, LAYOUTS,
            EtcdLayout as Layout, EtcdDirReader as Source, V3ImportSummary as V3Data, compare,
            compare_with_state};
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
        pub use crate::boot::list;
        pub use crate::cluster::{boots, change, json, record, version};
        pub use crate::state::cluster::{Cluster, strict};
        pub mod identity { pub use crate::state::cluster::identity::{*, Introduction as Said}; }
    }
    pub mod messages {
        pub use crate::proto::*;
        pub mod kv { pub use crate::proto::kv::{*, OpResponse as Outcome}; }
        pub mod watch { pub use crate::proto::watch::{*, WatchRequestUnion as WatchAsked}; }
    }
    pub mod proxy {
        pub use crate::interface::{RouteDecision as Decision, Routes};
        pub use crate::node::proxy::{FORWARDED_FOR, forwarded_for, is_retryable as may_ask_another,
            is_end_to_end as passes_on};
    }
    pub mod recording {
        pub use crate::node::MemberCopy;
        pub use crate::tools::recording::{Divergence as Difference, RecordedEvent as Event,
            RecordingHeader as Head, RecordingChunk as Piece, Recording, Replayer as Replay,
            Recorder as Tape, RecordingError as Unreadable, Redactor as Veil};
    }
    pub mod replica { pub use crate::node::durability; }
    pub mod store {
        pub use crate::state::v2::store::{*, CommandResult as Applied, WatchStart as Begun,
            StoreChange as Change, StoreErrorCode as Code, Precondition as Condition,
            StoreDiff as Difference, StoreError as Error, StoreEvent as Event,
            StoreHistory as History, StoreImage as Image, Verb as Method, StoreStats as Stats,
            OpCounts as Tally};
        pub mod apply {
            pub use crate::state::v2::store::{CommandResult as Applied, Command, Expiry,
                Verb as Method, Verb};
        }
        pub mod error {
            pub use crate::state::v2::store::{StoreErrorCode as Code, StoreError as Error};
        }
        pub mod event { pub use crate::state::v2::store::{Action, StoreEvent as Event, NodeView}; }
        pub mod history { pub use crate::state::v2::store::StoreHistory as History; }
        pub mod image {
            pub use crate::state::v2::store::{StoreDiff as Difference, StoreImage as Image,
                LeaderClock};
        }
        pub mod stats { pub use crate::state::v2::store::{StoreStats as Stats, OpCounts as Tally}; }
        pub mod watch { pub use crate::state::v2::store::{WatchStart as Begun, Watch, WatchHub}; }
        pub mod write { pub use crate::state::v2::store::{Precondition as Condition, Ttl}; }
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
            pub use crate::state::v3::auth::jwt::{JwtAlgorithm as Algorithm, Claims,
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
        pub use crate::peer::{intro as said, snapshot, state, transfer};
        pub use crate::state::entry::{conf_change, error};
        pub use crate::state::entry::error::WireError;
        pub mod channel { pub use crate::peer::channel::{Channel, OpenStreams as Open}; }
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
        pub mod message {
            pub use crate::peer::message::{PeerFrame as Received, decode_message,
                encode_link_heartbeat, encode_message};
        }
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
    pub use crate::base::http::gate::OriginPolicy as Gate;
    pub use crate::interface::{MembershipConfirmation as Confirmed, RequestFailure as Failure,
        MembersFailure, MembersRequest, Request, Response, IndexStamp as Stamp, response};
    pub use crate::state::v2::store::{Command as KeysRequest, Verb, Watch as WatchRequest};
    pub mod budget { pub use crate::api::budget::BudgetExhausted as Exhausted; }
    pub mod front {
        pub use crate::api::{Route, route};
        pub use crate::api::router::{BACKUP_PATH as BACKUP, ViewResource as Resource,
            admit_on_metrics_port as admit_observer};
    }
    pub mod gate { pub use crate::base::http::gate::{OriginPolicy as Gate, CorsGrant as Readable}; }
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
        pub use crate::api::peer::{handle as answer, quorum_check_reply as confirmed,
            parse_hash_request as hash_request, hash_reply as hashed,
            requests_quorum_check as wants_confirmation};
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
        pub mod admission {
            pub use crate::api::v3::admission::is_v3_support_undecided as is_undecided;
            pub use crate::compat::readiness::{is_ready, not_ready};
        }
        pub mod answer { pub use crate::api::v3::RpcResponse as Answer; }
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
            pub use crate::api::v3::chunks::{FramedResponse as Framed, RangeChunks as Pieces,
                framed};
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
    pub use crate::api::gate;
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
            pub use crate::base::http::head::{HeadEnd as End, RawHead as Received, head_len as end,
                escape, find_end, unfold};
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
    pub use crate::interface::{TaskResult as Computed, MembershipConfirmation as Confirmed,
        RouteDecision as Decision, RequestFailure as Failure, IndexStamp as Stamp};
    pub mod condition {
        pub use crate::interface::condition::{CertificateSummary as Certificate,
            MemberCondition as Condition, DiskUsage as Disk, OpenAccess as Opening,
            RecentSeries as Recent, StartSummary as Start, HostInfo as Surroundings};
    }
    pub mod input { pub use crate::interface::input::TaskResult as Computed; }
    pub mod progress { pub use crate::interface::progress::PromotionBlocker as Hurdle; }
    pub mod response {
        pub use crate::interface::response::{MembershipConfirmation as Confirmed,
            RequestFailure as Failure, IndexStamp as Stamp};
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
pub mod internal { pub use crate::compat::adapter::OutputDecoder; }
pub mod node {
    pub use crate::base::timer::Timer;
    pub use crate::interface::{Exit, Input, Output};
    pub use crate::base::id::{CallId, ClientId};
    pub use crate::interface::{TaskResult as Computed, LinkEvent, ListenError, Peer, Task, output};
    pub mod durability {
        pub use crate::node::replica::durability::{Durability, PendingBatch as Pending};
    }
    pub mod replica {
        pub mod durability {
            pub use crate::node::replica::disk::durability::{Durability, PendingBatch};
        }
    }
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
        pub use crate::compat::adapter::{CheckpointResult, CheckpointResult as Outcome,
            CheckpointTask, CheckpointTask as Work};
    }
    pub mod directory {
        pub use crate::storage::directory::{DataDirContent as Content, DataDirWriter as Making};
    }
    pub mod disk_state {
        pub use crate::storage::disk_state::{JOIN_MEMBERS as TOLD, classify as judge};
    }
    pub mod dump { pub use crate::storage::dump::{StateSnapshot as Dump, V3State as V3}; }
    pub mod etcd { pub use crate::storage::etcd::EtcdDatabaseState as Found; }
    pub mod peers { pub use crate::compat::failure::decode; }
    pub mod snap {
        pub use crate::compat::failure::choose;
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
pub mod tools {
    pub mod recording { pub use crate::compat::recorded::{RecordedEvent, RecordingChunk, Replayer}; }
}

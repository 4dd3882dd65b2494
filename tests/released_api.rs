//! Every public path that a release of `quorate-core` or `quorate-shell` exported still exists.
//!
//! Generated from rustdoc's JSON output for 997102a and 37adc01. It names each module, item and
//! variant, and each field and method of a type without type parameters. Only add to it.

#![allow(unused_imports, deprecated, reason = "the names only have to resolve")]

macro_rules! paths {
    ($($($module:ident)::+ { $($name:ident)* })*) => {
        $({ use $($module)::+::{$($name),*}; })*
    };
}

macro_rules! members {
    ($($type:ty { $($field:ident)* ; $($method:ident)* })*) => {
        $(
            $(let _ = |value: &$type| { let _ = &value.$field; };)*
            $(let _ = <$type>::$method;)*
        )*
    };
}

/// Compiling this function is the test.
#[rustfmt::skip]
#[expect(dead_code, reason = "it only has to compile")]
fn released_paths_resolve() {
    paths! {
    quorate_core { Config Input Node Output alarms api auth backup base bolt boot client cluster
        config database diagnosis directory discovery disk dns entry error explain http id import
        interface keyspace member messages node note planted proxy raft recording replica rng snap
        stats storage store time timeline tls url users view wal wire }
    quorate_core::Input { Client Computed Disk Dns EndpointFailed Gone Http Link Listening Met Peer
        Stop Stranger Unlisted Wake }
    quorate_core::Output { Compute Disk Dns Halt Http Listen Note Peers Publish Reply Route Send }
    quorate_core::alarms { Alarms }
    quorate_core::api { Confirmed Context ESCAPED Failure Gate KeysRequest MembersFailure
        MembersRequest Parsed Read Rendered Request Response Route Stamp Target Verb WatchRequest
        auth budget error exposure front gate health keys limits log_level members page
        password_queue peer progress read render request response route stats status tokens v2 v3
        variables }
    quorate_core::api::Confirmed { Mixed Quorum }
    quorate_core::api::Failure { NoFiles NoSpace Stopping StoreFull TimedOut TimedOutConnectionLost
        TimedOutLeaderFailure TooManyRequests UnknownMethod }
    quorate_core::api::MembersFailure { IdExists NotEnoughStarted NotFound Removed TooManyLearners
        UrlExists }
    quorate_core::api::MembersRequest { Add AddLearner Promote Remove Update }
    quorate_core::api::Parsed { Command Read Watch }
    quorate_core::api::Rendered { End Head Part Whole }
    quorate_core::api::Request { Confirm Keys Members Progress V3 Watch }
    quorate_core::api::Response { Confirmed Event Failed Keys Members Progress V3 WatchEnded
        WatchRefused Watching }
    quorate_core::api::Route { Auth Backup Keys LogLevel Members Metrics Page Progress Reply
        Resource Stats V3 Variables }
    quorate_core::api::Verb { Delete Get Post Put Quorate Sync Unknown }
    quorate_core::api::auth { BODY_LIMIT Parsed Target busy change parse refused }
    quorate_core::api::auth::Parsed { Change Read }
    quorate_core::api::auth::Target { Enable Role Roles User Users }
    quorate_core::api::auth::change { Change Step }
    quorate_core::api::auth::change::Step { Answer Ask Compute }
    quorate_core::api::budget { Account Budget Exhausted Reservation }
    quorate_core::api::error { Code Error }
    quorate_core::api::error::Code { CompareFailed DirectoryNotEmpty EventIndexCleared
        IndexNotANumber InvalidField InvalidForm KeyExists KeyNotFound NotADirectory NotAFile
        PrevValueRequired RaftInternal RefreshWithValue RefreshWithoutTtl RootReadOnly TtlNotANumber
        Unauthorized }
    quorate_core::api::exposure { v2_keys_closed }
    quorate_core::api::front { BACKUP Resource Route admit_observer route }
    quorate_core::api::front::Resource { Health Leader Machines Members NoMember Probe UnknownMember
        Version }
    quorate_core::api::gate { Gate Readable }
    quorate_core::api::health { Health Probe }
    quorate_core::api::keys { DEPTH_LIMIT Parsed Read Target body_is_cut_off body_too_long parse
        refused too_many_watches waits }
    quorate_core::api::limits { body_is_cut_off body_is_late body_too_long head_bytes head_is_late
        head_too_long malformed no_memory_for_connections too_many_connections
        too_many_peer_connections too_many_watches url_too_long url_too_long_to_forward }
    quorate_core::api::log_level { BODY_LIMIT Level done parse }
    quorate_core::api::log_level::Level { Debug Error Info Trace Warning }
    quorate_core::api::members { change }
    quorate_core::api::members::change { BODY_LIMIT Target parse render }
    quorate_core::api::page { FRESH PATIENCE Part REPORT URLS is_for_browser needs_root off page
        refused report }
    quorate_core::api::page::Part { Page Report }
    quorate_core::api::password_queue { Source Turns }
    quorate_core::api::peer { CONFIRMED_BY_QUORUM CONFIRMED_HEADER CONFIRM_QUERY HASH_PATH
        UNCONFIRMED_AS_MIXED answer confirmed hash_request hashed leases members probing version
        wants_confirmation }
    quorate_core::api::peer::leases { Question is_of_leases }
    quorate_core::api::peer::leases::Question { KeepAlive TimeToLive }
    quorate_core::api::progress { Hurdle MemberProgress PATH Progress reply }
    quorate_core::api::progress::Hurdle { AnotherChange Lags Mixed NotStarted }
    quorate_core::api::read { Read admit not_ready }
    quorate_core::api::render { Context Marks Rendered Success render success }
    quorate_core::api::request { KeysRequest MembersRequest Request Verb WatchRequest }
    quorate_core::api::response { Confirmed Failure MembersFailure Response Stamp }
    quorate_core::api::stats { Resource Sources }
    quorate_core::api::stats::Resource { Leader Own Store }
    quorate_core::api::status { Process all_variables variables variables_with_openings }
    quorate_core::api::tokens { Ask BODY_LIMIT Backend Limits Of Rules Sweep TOKEN_BYTES activity
        answer gone health listing made make page pass_back read token too_many touch unavailable }
    quorate_core::api::tokens::Ask { Answer Health Metrics New Token }
    quorate_core::api::tokens::Of { Page Read Register Wait }
    quorate_core::api::v2 { auth error keys members read render stats }
    quorate_core::api::v2::auth { BODY_LIMIT Parsed Target busy change parse refused }
    quorate_core::api::v2::auth::change { Change Step }
    quorate_core::api::v2::error { Code Error }
    quorate_core::api::v2::keys { DEPTH_LIMIT Parsed Target body_is_cut_off body_too_long parse
        refused too_many_watches waits }
    quorate_core::api::v2::members { change }
    quorate_core::api::v2::members::change { BODY_LIMIT Target parse render }
    quorate_core::api::v2::read { Read admit not_ready }
    quorate_core::api::v2::render { Context Marks Rendered Success render success }
    quorate_core::api::v2::stats { Resource Sources }
    quorate_core::api::v3 { Answer Caller Code Error Method Request Settings Status admission answer
        call caller check cost error frame gateway json listing method observe pieces renewals
        request settings snapshot status timeout }
    quorate_core::api::v3::Answer { Alarm AuthStatus Authenticate Campaign Compaction DeleteRange
        Downgrade Hash HashKv Header HealthCheck Leader LeaseGrant LeaseKeepAlive LeaseLeases
        LeaseRevoke LeaseTimeToLive Lock MemberAdd Members Put Range RangeStream RoleGet RoleList
        Snapshot Status Txn UserGet UserList Watch }
    quorate_core::api::v3::Code { Canceled DataLoss DeadlineExceeded FailedPrecondition Internal
        InvalidArgument NotFound OutOfRange PermissionDenied ResourceExhausted Unauthenticated
        Unavailable Unimplemented Unknown }
    quorate_core::api::v3::Error { AuthNotEnabled AuthenticationFailed BadTransferee Compacted
        Corrupt DeniedByV2 DuplicateKey EmptyKey EmptyRoleName EmptyUserName FutureRevision
        InvalidAuthManagement InvalidAuthToken InvalidDowngradeTarget InvalidMemberUrls
        InvalidSortOption KeyNotFound LeaderChanged LearnerNotReady LeaseExists LeaseNotFound
        LeaseProvided LeaseTtlTooLarge MemberExists MemberNotFound NeedsV2Root NoDowngrade NoLeader
        NoRootUser NoSpace NotALearner NotCapable NotEnoughStarted NotForLearners NotLeader
        OldAuthRevision PeerUrlsExist PermissionDenied PermissionNotGiven PermissionNotGranted
        RequestCanceled RequestTooLarge RoleExists RoleNotFound RoleNotGranted RootWithoutRole
        Stopped TimedOut TimedOutApplying TimedOutConnectionLost TimedOutLeaderFailed
        TooManyLearners TooManyOperations TooManyRequests Unhealthy UserExists UserNotFound
        ValueProvided WatchCanceled WrongDowngradeFormat }
    quorate_core::api::v3::Method { Alarm AuthDisable AuthEnable AuthStatus Authenticate Campaign
        Compact Defragment DeleteRange Downgrade Hash HashKv HealthCheck Leader LeaseGrant
        LeaseKeepAlive LeaseLeases LeaseRevoke LeaseTimeToLive Lock MemberAdd MemberList
        MemberPromote MemberRemove MemberUpdate MoveLeader Observe Proclaim Put Range RangeStream
        Resign RoleAdd RoleDelete RoleGet RoleGrantPermission RoleList RoleRevokePermission Snapshot
        Status Txn Unlock UserAdd UserChangePassword UserDelete UserGet UserGrantRole UserList
        UserRevokeRole Watch }
    quorate_core::api::v3::Request { Alarm AuthDisable AuthEnable AuthStatus Authenticate Campaign
        Compact Defragment DeleteRange Downgrade Hash HashKv HealthCheck Leader LeaseGrant
        LeaseKeepAlive LeaseLeases LeaseRevoke LeaseTimeToLive Lock MemberAdd MemberList
        MemberPromote MemberRemove MemberUpdate MoveLeader Observe Proclaim Put Range RangeStream
        Resign RoleAdd RoleDelete RoleGet RoleGrantPermission RoleList RoleRevokePermission Snapshot
        Status Txn Unlock UserAdd UserChangePassword UserDelete UserGet UserGrantRole UserList
        UserRevokeRole Watch }
    quorate_core::api::v3::admission { admit is_ready is_undecided }
    quorate_core::api::v3::answer { Answer }
    quorate_core::api::v3::call { Claim Next RangeStream Scene Step begin header }
    quorate_core::api::v3::call::Step { Ask Change Compute Done Hash List Sign Verify Wait }
    quorate_core::api::v3::caller { Caller Credentials Guard Identified Rules bare }
    quorate_core::api::v3::check { Limits NESTED_MAX entry_size fields size }
    quorate_core::api::v3::cost { PinnedHistory decoding decoding_json encoding message response
        unencoded watch }
    quorate_core::api::v3::error { Error }
    quorate_core::api::v3::frame { CONTENT_TYPE Reader }
    quorate_core::api::v3::gateway { body_limit last_line line refusal reply requests route stream }
    quorate_core::api::v3::json { Splitter }
    quorate_core::api::v3::listing { Listing }
    quorate_core::api::v3::method { Method Streams }
    quorate_core::api::v3::method::Streams { Answers Both None }
    quorate_core::api::v3::observe { Observer }
    quorate_core::api::v3::pieces { Framed Pieces framed }
    quorate_core::api::v3::pieces::Framed { Pieces Whole }
    quorate_core::api::v3::renewals { Renewals }
    quorate_core::api::v3::request { Request }
    quorate_core::api::v3::settings { Settings }
    quorate_core::api::v3::snapshot { Snapshot }
    quorate_core::api::v3::status { Code Status trailers }
    quorate_core::api::v3::timeout { HEADER exceeded parse }
    quorate_core::api::variables { Process reply }
    quorate_core::auth { Access Auth Claim GUEST Permissions ROOT_NAME Role RoleForm Shown User
        UserForm Verdict Verified Visitor judge judge_by_both judge_v3_root new_root password }
    quorate_core::auth::Access { Keys Root }
    quorate_core::auth::Verdict { Granted Password Refused }
    quorate_core::auth::Visitor { Certified Guest Unknown Verified }
    quorate_core::auth::new_root { PATH file }
    quorate_core::auth::password { COST COST_MAX COST_MIN hash hash_at verify }
    quorate_core::backup { Bump Damage Head PIECE Pieces Reader Restored absent ask busy decode
        decode_etcd decode_etcd_unbumped exists headers is_local needs_both_roots no_id not_encoded
        read_etcd restore restore_bumped restore_state state unreadable unwritable }
    quorate_core::backup::Damage { Checksum Foreign Long Short Version }
    quorate_core::backup::ask { Members PATH }
    quorate_core::base { digest disk dns error gate go_json happy_eyeballs http id listen member
        note place rng secret time timer tls transfer url }
    quorate_core::base::digest { Digest }
    quorate_core::base::disk { DirEntry DiskError DiskErrorKind Done FileId Found Op Replace Script
        SmallFile Ticket }
    quorate_core::base::dns { Answer Failure Query Records Service addresses resolv_conf }
    quorate_core::base::dns::resolv_conf { ResolvConf Server }
    quorate_core::base::error { Refusal }
    quorate_core::base::gate { Gate Readable }
    quorate_core::base::go_json { write_string }
    quorate_core::base::happy_eyeballs { Race Winners }
    quorate_core::base::http { Answer Call Head Method Reply Via extent malformed received websocket
        }
    quorate_core::base::http::extent { Broken Chunks Extent }
    quorate_core::base::http::malformed { Malformed }
    quorate_core::base::http::received { End Received end escape find_end unfold }
    quorate_core::base::http::websocket { Decoder Received accept bearer_token close is_upgrade text
        }
    quorate_core::base::id { CallId ClientId ClusterId LogId MemberId Owner }
    quorate_core::base::listen { Availability Place in_order only_here }
    quorate_core::base::listen::Availability { Covered Free Taken }
    quorate_core::base::member { Member named }
    quorate_core::base::note { Moved Note Readiness }
    quorate_core::base::place { Place }
    quorate_core::base::rng { Rng Stream }
    quorate_core::base::secret { REDACTED redact }
    quorate_core::base::time { Duration ExpiryClock Instant Now Wall rfc3339 }
    quorate_core::base::time::rfc3339 { Rfc3339 parse }
    quorate_core::base::timer { Timer }
    quorate_core::base::tls { Allowed Certificate Failure Role Suite SuiteSupport Suites Version }
    quorate_core::base::transfer { Direction TransferStatus Transfers }
    quorate_core::base::transfer::Direction { Receiving Sending }
    quorate_core::base::url { Scheme Url UrlError escaped_host }
    quorate_core::bolt { page read write }
    quorate_core::bolt::page { BRANCH BUCKET ELEMENT FREELIST HEAD Head LEAF META Meta }
    quorate_core::bolt::read { Bucket Damaged Database }
    quorate_core::bolt::read::Damaged { NoMeta Page }
    quorate_core::bolt::write { Bucket File PAGE Pieces Row }
    quorate_core::boot { disk_state forming identity list table }
    quorate_core::boot::disk_state { DiskState IDENTITY LOCK LOG_LOCK NEW_ROOT PEERS PROXY
        REGISTRATION ROOT SNAP TOLD WAL is_vacant judge }
    quorate_core::boot::disk_state::DiskState { Empty Etcd Foreign Member Proxy }
    quorate_core::boot::forming { Forming MEMBER_HEADER STATE_FORMED STATE_FORMING STATE_HEADER
        Verdict known unlisted }
    quorate_core::boot::forming::Verdict { Earlier Form Join Late Refuse Wait }
    quorate_core::boot::forming::known { KNOWN_HEADER header }
    quorate_core::boot::forming::unlisted { UNLISTED_HEADER header }
    quorate_core::boot::identity { Identity Incarnation }
    quorate_core::boot::list { InitialCluster Resolved }
    quorate_core::boot::table { COLUMNS Cell Column Plan ROWS Row TABLE cell decide }
    quorate_core::boot::table::Cell { Discover Force Form FormOrJoin Join LookUp Proxy RefuseBeside
        RefuseEtcd RefuseFlags RefuseForeign RefuseNoData Restart }
    quorate_core::boot::table::Column { Auto Discovery Existing ForceNewCluster New Proxy Srv
        Unreadable }
    quorate_core::boot::table::Plan { First Proxy Restart }
    quorate_core::boot::table::Row { BesideEtcd Empty Etcd Foreign Member Proxy }
    quorate_core::client { Endpoints Failure Request srv }
    quorate_core::client::Failure { Status Unanswered Unsent }
    quorate_core::client::srv { names urls }
    quorate_core::cluster { Cluster boots change identity json list record strict version }
    quorate_core::cluster::boots { Acked Boot Boots Evidence Known }
    quorate_core::cluster::change { Carried Refused }
    quorate_core::cluster::change::Refused { IdExists Malformed NotFound NotLearner Removed
        TooManyLearners UrlExists }
    quorate_core::cluster::identity { Identity Incarnation Introduction Nonce }
    quorate_core::cluster::json { Attributes Context JsonError RaftAttributes TEXT_MAX
        decode_members encode_member encode_members }
    quorate_core::cluster::json::JsonError { Malformed TooLong Url }
    quorate_core::cluster::list { InitialCluster Resolved }
    quorate_core::cluster::record { MEMBERS Meaning NONCE REMOVED VERSION attributes_path
        member_of_attributes raft_attributes_path }
    quorate_core::cluster::record::Meaning { None Published Stale Version }
    quorate_core::cluster::version { NOT_DECIDED Personality UNSAID Version }
    quorate_core::config { Bootstrap Bounds Config Discovery Exposure Fallback Flag Form Given Group
        History Keepalive Limits LogOutput Logging Members Mode Origin Proxying Reached Recording
        Resources Scope Security Settings SignedTokens Source Srv State Storage V3 arguments closest
        effective environment environment_proxy first_start flag flags grammar logging meant
        not_supported security variable }
    quorate_core::config::Fallback { Exit Proxy }
    quorate_core::config::Form { Majority Unanimous }
    quorate_core::config::Group { Clustering Deprecated Limits Logging Member Program Proxy Security
        Storage Unsafe V3 }
    quorate_core::config::History { All Revisions Time }
    quorate_core::config::LogOutput { File Journal Stderr Stdout }
    quorate_core::config::Members { Auto Discovery Existing New Srv }
    quorate_core::config::Mode { Off On Readonly }
    quorate_core::config::Origin { Default Derived Environment File Flag }
    quorate_core::config::Scope { Always FirstStart Gone Ignored Missing NoEffect Program }
    quorate_core::config::Source { Environment File Flag }
    quorate_core::config::State { Auto Existing New }
    quorate_core::config::arguments { Arguments read }
    quorate_core::config::arguments::Arguments { Flags Help }
    quorate_core::config::effective { Origin }
    quorate_core::config::environment { NotTaken }
    quorate_core::config::environment_proxy { EnvironmentProxy }
    quorate_core::config::first_start { Bootstrap Discovery Fallback Form Members Srv State }
    quorate_core::config::flag { Flag Group Scope }
    quorate_core::config::flags { CLUSTERING DEPRECATED FLAGS LIMITS LOGGING MEMBER PROGRAM PROXY
        SECURITY STORAGE UNSAFE V3 all find }
    quorate_core::config::grammar { Grammar }
    quorate_core::config::grammar::Grammar { Address Bool Domain Duration Integer Members Number
        OneOf Origins Service Socket Text Tokens Urls }
    quorate_core::config::logging { Level LogOutput Logging }
    quorate_core::config::security { Own Security Tls }
    quorate_core::config::security::Own { Files Nothing SelfSigned }
    quorate_core::database { Contents File Grant Pieces Row Rows smallest }
    quorate_core::database::Row { Key Lease Other }
    quorate_core::database::Rows { Few Keys Leases }
    quorate_core::diagnosis { Finding MemberReport PATHS Report Role Severity Survey }
    quorate_core::diagnosis::Role { Follower Leader Learner Silent Unstarted }
    quorate_core::diagnosis::Severity { Advice Error Warning }
    quorate_core::directory { Content Making }
    quorate_core::discovery { Client Entry Listing Place Registration Token Verdict service }
    quorate_core::discovery::Verdict { Complete Full Register Wait }
    quorate_core::discovery::service { Ask BODY_LIMIT Backend Limits Of Rules Sweep TOKEN_BYTES
        activity answer gone health listing made make page pass_back read token too_many touch
        unavailable }
    quorate_core::disk { DirEntry DiskError DiskErrorKind Done FileId Found Op Replace Script
        SmallFile Ticket }
    quorate_core::disk::DiskErrorKind { Locked NoFiles NoSpace NotFound Other Permission }
    quorate_core::disk::Found { Bytes Entries Nothing }
    quorate_core::disk::Op { Close Create List Lock MakeDir Open Preallocate Read Remove Rename Sync
        SyncDir Truncate Write }
    quorate_core::dns { Answer Failure Query Records Service addresses resolv_conf }
    quorate_core::dns::Failure { Absent Failed }
    quorate_core::dns::Query { Addresses Services }
    quorate_core::dns::Records { Addresses Services }
    quorate_core::dns::resolv_conf { ResolvConf Server }
    quorate_core::entry { command conf_change error request veil }
    quorate_core::entry::command { CLOCK_DISTANCE ClockNews CommandError }
    quorate_core::entry::command::ClockNews { Distance Time }
    quorate_core::entry::command::CommandError { Malformed Path V3 }
    quorate_core::entry::conf_change { ConfChange ConfChangeKind }
    quorate_core::entry::conf_change::ConfChangeKind { AddLearner AddNode RemoveNode UpdateNode }
    quorate_core::entry::error { WireError }
    quorate_core::entry::request { Request }
    quorate_core::entry::request::Request { V2 V3 }
    quorate_core::entry::veil { Veil }
    quorate_core::error { Refusal }
    quorate_core::explain { Decision Explainer Findings Lookup Peer }
    quorate_core::explain::Decision { Force Form Join Proxy Refuse Register Restart Wait }
    quorate_core::http { Answer Call Head Method Reply Via extent malformed received websocket }
    quorate_core::http::Method { Delete Get Head Options Other Post Put }
    quorate_core::http::extent { Broken Chunks Extent }
    quorate_core::http::extent::Chunks { Data DataEnd DataFeed End Extension LastFeed Size SizeEnd
        Start Trailer TrailerFeed TrailerLine }
    quorate_core::http::extent::Extent { Chunked Length }
    quorate_core::http::malformed { Malformed }
    quorate_core::http::malformed::Malformed { Blank Control EarlyEncoding Encoding Expectation
        Field Fields Host Hosts Length Line Method Name NoHost Relative Value Version }
    quorate_core::http::received { End Received end escape find_end unfold }
    quorate_core::http::websocket { Decoder Received accept bearer_token close is_upgrade text }
    quorate_core::http::websocket::Received { Close Data Reply }
    quorate_core::id { CallId ClientId ClusterId LogId MemberId Owner }
    quorate_core::import { Compared Cut File Folder Imported LAYOUTS Layout Source V3Data compare
        compare_with_state }
    quorate_core::import::Folder { Snap Wal }
    quorate_core::interface { Computed Confirmed Decision Exit Failure Input LinkEvent ListenError
        MembersFailure MembersRequest Output Peer Request Response Routes Stamp Task View condition
        input output progress request response stats v3 view }
    quorate_core::interface::Computed { Checkpoint Decoded Encoded Hashed HashedKeys LaidOut Largest
        Piece Verified }
    quorate_core::interface::Decision { Answer Forward }
    quorate_core::interface::Exit { Fault Refused Stopped }
    quorate_core::interface::LinkEvent { Closed Connected SaysRemoved SaysReplaced SnapshotDelivered
        SnapshotFailed Unreachable }
    quorate_core::interface::ListenError { Address Certificate Overlap }
    quorate_core::interface::Task { Checkpoint Decode Encode EncodePiece FindLargest HashKeys
        HashPassword HashPasswordAt LayOut VerifyPassword }
    quorate_core::interface::condition { Certificate Condition Disk Election Opening Recent
        RefusedPeer Start Surroundings }
    quorate_core::interface::input { Computed Input LinkEvent ListenError }
    quorate_core::interface::output { Exit Output Peer Task }
    quorate_core::interface::progress { Hurdle MemberProgress Progress }
    quorate_core::interface::request { MembersRequest Request }
    quorate_core::interface::response { Confirmed Failure MembersFailure Response Stamp }
    quorate_core::interface::stats { Follower Latency Recent Stats Traffic }
    quorate_core::interface::v3 { Ask Outcome Refused Remaining Tally Told Write }
    quorate_core::interface::v3::Ask { Forwarded KeepAlive Latest MoveLeader TimeToLive Write }
    quorate_core::interface::v3::Outcome { Alarm Authenticate DeleteRange Done LeaseGrant Put Txn }
    quorate_core::interface::v3::Refused { BadTransferee Corrupt Keys NoLeader NoSpace NotCapable
        NotLeader Users }
    quorate_core::interface::v3::Told { Latest Lease Moved Refused Written }
    quorate_core::interface::view { View }
    quorate_core::keyspace { Change DAMAGED_VALUE Damaged Error Image Keyspace KvHash Lease Records
        Row Rows Unfit Written interest lease watch }
    quorate_core::keyspace::Error { Compacted FutureRevision KeyNotFound LeaseExists LeaseNotFound
        LeaseTtlTooLarge }
    quorate_core::keyspace::Unfit { Record Whole }
    quorate_core::keyspace::interest { Interest }
    quorate_core::keyspace::lease { Lease MAX_TTL }
    quorate_core::keyspace::watch { Stream }
    quorate_core::member { Cluster Member boots change identity json list record strict version }
    quorate_core::member::boots { Acked Boot Boots Evidence Known }
    quorate_core::member::change { Carried Refused }
    quorate_core::member::identity { Identity Incarnation Introduction Nonce Said }
    quorate_core::member::json { Attributes Context JsonError RaftAttributes TEXT_MAX decode_members
        encode_member encode_members }
    quorate_core::member::list { InitialCluster Resolved }
    quorate_core::member::record { MEMBERS Meaning NONCE REMOVED VERSION attributes_path
        member_of_attributes raft_attributes_path }
    quorate_core::member::version { NOT_DECIDED Personality UNSAID Version }
    quorate_core::messages { ResponseHeader auth cluster health kv lease lock log maintenance watch
        }
    quorate_core::messages::auth { AuthStatusResponse AuthenticateRequest AuthenticateResponse
        EmptyRequest Permission PermissionType RoleAddRequest RoleGetResponse
        RoleGrantPermissionRequest RoleListResponse RoleRequest RoleRevokePermissionRequest
        UserAddOptions UserAddRequest UserChangePasswordRequest UserGetResponse UserGrantRoleRequest
        UserListResponse UserRequest UserRevokeRoleRequest }
    quorate_core::messages::auth::PermissionType { Read Readwrite Write }
    quorate_core::messages::cluster { Member MemberAddRequest MemberAddResponse MemberListRequest
        MemberPromoteRequest MemberRemoveRequest MemberUpdateRequest MembersResponse }
    quorate_core::messages::health { HealthCheckRequest HealthCheckResponse ServingStatus WATCH_PATH
        }
    quorate_core::messages::health::ServingStatus { NotServing ServiceUnknown Serving Unknown }
    quorate_core::messages::kv { CompactionRequest CompactionResponse Compare CompareResult
        CompareTarget DeleteRangeRequest DeleteRangeResponse Event EventType KeyValue Operand
        Operation Outcome PutRequest PutResponse RangeRequest RangeResponse RangeStreamResponse
        RequestOp ResponseOp SortOrder SortTarget TxnRequest TxnResponse }
    quorate_core::messages::kv::CompareResult { Equal Greater Less NotEqual }
    quorate_core::messages::kv::CompareTarget { Create Lease Mod Value Version }
    quorate_core::messages::kv::EventType { Delete Put }
    quorate_core::messages::kv::Operand { CreateRevision Lease ModRevision Value Version }
    quorate_core::messages::kv::Operation { DeleteRange Put Range Txn }
    quorate_core::messages::kv::Outcome { DeleteRange Put Range Txn }
    quorate_core::messages::kv::SortOrder { Ascend Descend None }
    quorate_core::messages::kv::SortTarget { Create Key Mod Value Version }
    quorate_core::messages::lease { LeaseGrantRequest LeaseGrantResponse LeaseKeepAliveRequest
        LeaseKeepAliveResponse LeaseLeasesRequest LeaseLeasesResponse LeaseRevokeRequest
        LeaseRevokeResponse LeaseStatus LeaseTimeToLiveRequest LeaseTimeToLiveResponse }
    quorate_core::messages::lock { CampaignRequest CampaignResponse LeaderKey LeaderRequest
        LeaderResponse LockRequest LockResponse ProclaimRequest ResignRequest UnlockRequest }
    quorate_core::messages::log { LeaseCheckpoint LeaseCheckpointRequest LoginRequest Proposal
        RaftRequest RequestHeader SessionsRequest }
    quorate_core::messages::log::Proposal { Alarm AuthDisable AuthEnable Authenticate Compaction
        DeleteRange LeaseCheckpoint LeaseGrant LeaseRevoke Put Range RoleAdd RoleDelete RoleGet
        RoleGrantPermission RoleList RoleRevokePermission Sessions Txn UserAdd UserChangePassword
        UserDelete UserGet UserGrantRole UserList UserRevokeRole V2 }
    quorate_core::messages::maintenance { AlarmAction AlarmMember AlarmRequest AlarmResponse
        AlarmType DefragmentRequest DowngradeAction DowngradeInfo DowngradeRequest DowngradeResponse
        HashKvRequest HashKvResponse HashRequest HashResponse HeaderResponse MoveLeaderRequest
        SnapshotRequest SnapshotResponse StatusRequest StatusResponse }
    quorate_core::messages::maintenance::AlarmAction { Activate Deactivate Get }
    quorate_core::messages::maintenance::AlarmType { Corrupt None Nospace }
    quorate_core::messages::maintenance::DowngradeAction { Cancel Enable Validate }
    quorate_core::messages::watch { FilterType WatchAsked WatchCancelRequest WatchCreateRequest
        WatchProgressRequest WatchRequest WatchResponse }
    quorate_core::messages::watch::FilterType { Nodelete Noput }
    quorate_core::messages::watch::WatchAsked { CancelRequest CreateRequest ProgressRequest }
    quorate_core::node { CallId ClientId Computed Exit Input Inspection LinkEvent ListenError
        MemberCopy Node Output Peer Task Timer durability input output }
    quorate_core::node::Timer { Ask CheckQuorum DiskRetry Election Expire Flush Heartbeat Publish
        Refresh Remember Request Stop Version }
    quorate_core::node::durability { Durability Pending }
    quorate_core::node::input { CallId ClientId Computed Input LinkEvent ListenError }
    quorate_core::node::output { Exit Output Peer Task }
    quorate_core::note { Moved Note Readiness }
    quorate_core::note::Note { AdvertisedLocally AllQuorate AloneDespiteList Applied BecameFollower
        BecameLeader Behind BootDecided BroughtBack Campaigned CertificateUnused ChangeRefused
        CheckpointTransfer ClusterVersion Committed Discovered DiscoveryFailed DiscoveryFull
        DiskFull DiskRecovered FlagIgnored Forced Formed Joined ListDiffers NameIsLoopback NoFiles
        NoQuorum PeerRefused PeerUrlsDiffer PlainPeers ProxyAgain ProxyEndpoints ProxyMisled
        ProxyNotUsed ProxyPeers ProxySilence Published QuorumBack QuorumLost Ready RootChanged
        RootUnchanged SegmentDamaged SnapshotFailed SnapshotInstalled SnapshotSaved SnapshotSkipped
        StoreFilling StoreFull StoreHasRoom TornTail Transferring Voted WaitingForRecords
        WaitingToComeLate WaitingToForm WaitingToJoin }
    quorate_core::note::Readiness { Serves Waits }
    quorate_core::proxy { Decision FORWARDED_FOR Routes forwarded_for may_ask_another passes_on }
    quorate_core::raft { Batch Body Change Conf ConfState Entry EntryKind Feed Followed Gate
        HardState Integrity Lag Limits Log LogId Message Outgoing Proposed Raft Reached Release
        Settings Snapshot Standing Start Written entry message quorum }
    quorate_core::raft::Body { Append AppendRejected Appended Heartbeat HeartbeatResponse Held
        Propose ReadIndex ReadIndexResponse Snapshot TimeoutNow TransferLeader Vote VoteResponse }
    quorate_core::raft::Change { AddLearner AddVoter Remove }
    quorate_core::raft::EntryKind { ConfChange Normal }
    quorate_core::raft::Feed { Log Probe Snapshot }
    quorate_core::raft::Gate { HardState Log }
    quorate_core::raft::Integrity { Behind Sound Unsure }
    quorate_core::raft::Lag { Behind Silent Snapshot Uncounted Unmatched }
    quorate_core::raft::Proposed { Appended Forwarded Full NoLeader }
    quorate_core::raft::Release { V2_3 V3_4 }
    quorate_core::raft::entry { Entry EntryKind LogId }
    quorate_core::raft::message { Body ConfState Message Snapshot }
    quorate_core::raft::quorum { Outcome VoteResult committed majority outcome }
    quorate_core::raft::quorum::Outcome { Lost Pending Won }
    quorate_core::recording { Difference Event Head MemberCopy Piece Recording Replay Tape
        Unreadable Veil }
    quorate_core::recording::Difference { Member Outputs }
    quorate_core::recording::Event { Input Time Turn }
    quorate_core::recording::Piece { Events Large Start }
    quorate_core::recording::Unreadable { Damaged Foreign Release Short }
    quorate_core::replica { durability }
    quorate_core::replica::durability { Durability Pending }
    quorate_core::rng { Rng Stream }
    quorate_core::rng::Stream { Boot Election Proxy }
    quorate_core::snap { Candidate Choice DIR Piece Pieces SaveEvent Saver Shelf SnapError
        candidates choose decode encode oldest_needed }
    quorate_core::snap::SaveEvent { Failed Progress Saved Unrelated }
    quorate_core::snap::SnapError { Damaged Magic Version }
    quorate_core::stats { Follower Latency Recent Stats Traffic }
    quorate_core::storage { checkpoint directory disk_state dump etcd identity provenance snap wal }
    quorate_core::storage::checkpoint { Outcome SEGMENT_DIR Work is_immutable }
    quorate_core::storage::directory { Content Making }
    quorate_core::storage::disk_state { DiskState IDENTITY LOCK LOG_LOCK NEW_ROOT PEERS PROXY
        REGISTRATION ROOT SNAP TOLD WAL is_vacant judge }
    quorate_core::storage::dump { Dump V3 }
    quorate_core::storage::etcd { Found read }
    quorate_core::storage::provenance { Provenance }
    quorate_core::storage::provenance::Provenance { Current EarlierRelease Etcd3 }
    quorate_core::storage::snap { Candidate Choice DIR Piece Pieces SaveEvent Saver Shelf SnapError
        candidates choose decode encode oldest_needed }
    quorate_core::storage::wal { Batch DIR ENTRY_OVERHEAD Event KEPT_MARKS MIN_SEGMENT_BYTES Mark
        Recovered Replay SEGMENT_BYTES TornTail Wal place salt }
    quorate_core::storage::wal::place { WITHIN }
    quorate_core::store { Action Applied Begun Change Code Command Condition Difference Error Event
        Expiry History Image LeaderClock Method NodeView Stats Store Tally Ttl Verb Watch WatchHub
        apply error event history image path stats watch write }
    quorate_core::store::Action { CompareAndDelete CompareAndSwap Create Delete Expire Get Set
        Update }
    quorate_core::store::Begun { Found Waiting }
    quorate_core::store::Code { CompareFailed DirectoryNotEmpty EventIndexCleared KeyExists
        KeyNotFound NotADirectory NotAFile RootReadOnly }
    quorate_core::store::Expiry { After At Never }
    quorate_core::store::apply { Applied Command Expiry Method Verb }
    quorate_core::store::error { Code Error }
    quorate_core::store::event { Action Event NodeView }
    quorate_core::store::history { History }
    quorate_core::store::image { Difference Image LeaderClock }
    quorate_core::store::path { clean }
    quorate_core::store::stats { Stats Tally }
    quorate_core::store::watch { Begun Watch WatchHub }
    quorate_core::store::write { Condition Ttl }
    quorate_core::time { Duration ExpiryClock Instant Now Wall rfc3339 }
    quorate_core::time::rfc3339 { Rfc3339 parse }
    quorate_core::timeline { Chart Lanes Lead Mark Member Message Operation Span Violation Words
        html message_kind message_words }
    quorate_core::tls { Allowed Certificate Failure Role Suite SuiteSupport Suites Version }
    quorate_core::tls::Allowed { All CommonName Host }
    quorate_core::tls::Failure { Alert NoCertificate NotTls Other PlainRequest Theirs TlsHello }
    quorate_core::tls::Role { Client Peer Public }
    quorate_core::tls::SuiteSupport { Always Chosen Never }
    quorate_core::tls::Version { Tls12 Tls13 }
    quorate_core::url { Scheme Url UrlError escaped_host }
    quorate_core::url::Scheme { Http Https }
    quorate_core::url::UrlError { HostPort Malformed Path Scheme }
    quorate_core::users { Damaged Error Image ROOT Rights SESSIONS Users draw_token header_of_member
        login_index password signed }
    quorate_core::users::Error { AuthNotEnabled AuthenticationFailed DeniedByV2 EmptyRoleName
        EmptyUserName InvalidAuthManagement InvalidAuthToken NeedsV2Root NoRootUser OldAuthRevision
        PermissionDenied PermissionNotGiven PermissionNotGranted RoleExists RoleNotFound
        RoleNotGranted RootWithoutRole UserExists UserNotFound }
    quorate_core::users::password { lacks_hash set_hash take }
    quorate_core::users::signed { Algorithm Claims Digest Family Known Terms Unverified sealed }
    quorate_core::users::signed::Digest { Sha256 Sha384 Sha512 }
    quorate_core::users::signed::Family { Ecdsa Hmac Rsa RsaPss }
    quorate_core::view { View }
    quorate_core::wal { Batch DIR ENTRY_OVERHEAD Event HardState KEPT_MARKS MIN_SEGMENT_BYTES Mark
        Owner Recovered Replay SEGMENT_BYTES TornTail Wal place salt }
    quorate_core::wal::Event { Durable Fault Progress RoomChanged Unrelated }
    quorate_core::wal::Mark { Installed Saved }
    quorate_core::wal::place { WITHIN }
    quorate_core::wire { WireError channel conf_change error headers leases members message request
        said snapshot state stream transfer version }
    quorate_core::wire::WireError { ConfState Entries Malformed Misplaced NoSender NoTerm TooLarge
        UnknownConfChange UnknownEntry UnknownFrame UnknownMessage }
    quorate_core::wire::channel { Channel Open }
    quorate_core::wire::channel::Channel { Message MsgApp Pipeline Snapshot }
    quorate_core::wire::conf_change { ConfChange ConfChangeKind }
    quorate_core::wire::error { WireError }
    quorate_core::wire::headers { CLUSTER_ID KNOWN_INCARNATION Local MEMBERS MIN_CLUSTER_VERSION
        PEER_URLS PIPELINE_PATH RAFT_TO SERVER_FROM SERVER_VERSION SNAPSHOT_PATH STREAM_PREFIX
        StreamKind StreamRequest said said_peer_urls said_versions }
    quorate_core::wire::headers::StreamKind { Message MsgApp }
    quorate_core::wire::leases { InternalRequest InternalResponse KEEP_ALIVE TIME_TO_LIVE }
    quorate_core::wire::members { CONFIRMED_BY_QUORUM CONFIRMED_HEADER CONFIRM_QUERY KNOWN_HEADER
        MEMBER_HEADER STATE_FORMED STATE_FORMING STATE_HEADER UNCONFIRMED_AS_MIXED UNLISTED_HEADER
        known known_as unlisted }
    quorate_core::wire::message { Received decode_message encode_link_heartbeat encode_message }
    quorate_core::wire::message::Received { LinkHeartbeat Local Message }
    quorate_core::wire::request { Method Request RequestError }
    quorate_core::wire::said { API BOOTS EVIDENCE INCARNATION NONCE }
    quorate_core::wire::snapshot { SnapshotDecoder encode_snapshot_body }
    quorate_core::wire::state { decode_entry decode_hard_state decode_snapshot encode_entry
        encode_hard_state encode_snapshot }
    quorate_core::wire::stream { FRAME_MAX MessageStreamDecoder MessageStreamEncoder
        MsgAppStreamDecoder MsgAppStreamEncoder }
    quorate_core::wire::transfer { FILE_PREFIX STATUS_PATH }
    quorate_core::wire::version { NOT_DECIDED Personality UNSAID Version }
    quorate_shell { Caller Dialler Disk Driver Endpoint Executor Fetched Files Front Listener
        Machine Options Pending Platform Pulse Queues ReadinessListener Reports Signer Step Stopper
        Vitals client disk fetch http log peer platform run together }
    quorate_shell::Fetched { Broken Refused Stopped Whole }
    quorate_shell::Step { Op Sync }
    quorate_shell::disk { Executor Files Step }
    quorate_shell::http { Io }
    quorate_shell::log { Narrator note }
    quorate_shell::platform { Caller Disk Endpoint Listener Pending Platform Reports Vitals }
    quorate_shell::run { Driver Machine Options Stopper }
    quorate_shell::together { all }
    }
    members! {
    quorate_core::Config { advertise_client_urls bounds data_dir election_timeout endpoints entropy
        environment_proxy etcd_dir first_start force_new_cluster gate heartbeat_interval limits
        listen_client_urls listen_metrics_urls listen_peer_urls name proxying replaces resolver
        security signed_tokens snapshot_catch_up_entries snapshot_count storage
        strict_reconfig_check v3 wal_segment_bytes; bootstrap exposure ignored_with_data joining
        validate wal_entropy }
    quorate_core::Node { ; copy deadline handle inspect new progress }
    quorate_core::alarms::Alarms { ; decode encode has iter take }
    quorate_core::api::Context { cluster no_value_on_success now;  }
    quorate_core::api::Gate { hosts origins; admit }
    quorate_core::api::KeysRequest { dir expiry id path prev_exist prev_index prev_value recursive
        refresh sorted time value verb; clock_news decode encode expiration stamp }
    quorate_core::api::Read { path recursive; answer cost }
    quorate_core::api::Stamp { raft_index raft_term store_index;  }
    quorate_core::api::Target { reads_body; access }
    quorate_core::api::WatchRequest { path recursive since stream;  }
    quorate_core::api::auth::Target { ; access reads_body }
    quorate_core::api::auth::change::Change { ; answered begin hashed }
    quorate_core::api::budget::Account { ; anonymous charge fits has_room requests reserve responses
        share }
    quorate_core::api::budget::Budget { ; connect limit new refusals used }
    quorate_core::api::budget::Exhausted { ; is_permanent reply }
    quorate_core::api::budget::Reservation { ; account bytes charge grow make_anonymous release
        resize }
    quorate_core::api::error::Error { cause code index; reply }
    quorate_core::api::front::Resource { ; reply }
    quorate_core::api::gate::Readable { ; headers }
    quorate_core::api::health::Health { ; reply }
    quorate_core::api::members::change::Target { ; reads_body }
    quorate_core::api::password_queue::Source { ; new }
    quorate_core::api::peer::leases::Question { ; ask read reply }
    quorate_core::api::progress::Hurdle { ; words }
    quorate_core::api::progress::MemberProgress { followed hurdle id;  }
    quorate_core::api::progress::Progress { committed last members;  }
    quorate_core::api::render::Marks { cluster index stamp;  }
    quorate_core::api::render::Success { body marks status;  }
    quorate_core::api::stats::Resource { ; reply }
    quorate_core::api::stats::Sources { now stats view watchers;  }
    quorate_core::api::status::Process { command_line descriptors memory;  }
    quorate_core::api::tokens::Backend { ; health members parse read wait write }
    quorate_core::api::tokens::Limits { ; poll polled token }
    quorate_core::api::tokens::Rules { public_url token_ttl;  }
    quorate_core::api::tokens::Sweep { ; reads sweep }
    quorate_core::api::v3::Answer { ; decode encoded_len from_json header_mut ranges to_json
        write_frame }
    quorate_core::api::v3::Caller { ; is_anonymous verified with_account }
    quorate_core::api::v3::Code { ; http name }
    quorate_core::api::v3::Error { ; ALL code text }
    quorate_core::api::v3::Method { ; ALL of_gateway of_grpc path streams unimplemented waits }
    quorate_core::api::v3::Request { ; decode encode encoded_len from_json method to_json }
    quorate_core::api::v3::Settings { least_ttl limits password_cost progress_interval quota
        session_ttl signed_tokens without_leader; next_progress of }
    quorate_core::api::v3::Status { code message; LOST_LOCK NOT_ELECTED NO_ELECTED_LEADER
        NO_LEADER_KEY in_go message_too_large sent_by }
    quorate_core::api::v3::call::Next { ; abandoned answered changed computed hashed signed verified
        }
    quorate_core::api::v3::call::RangeStream { ; new }
    quorate_core::api::v3::call::Scene { caller chance needs_leader settings view;  }
    quorate_core::api::v3::caller::Credentials { common_name signed token v2; claim identify
        is_empty }
    quorate_core::api::v3::caller::Guard { ; admit check_token new review review_observer }
    quorate_core::api::v3::caller::Identified { caller is_early renews;  }
    quorate_core::api::v3::caller::Rules { ; hold_in of }
    quorate_core::api::v3::check::Limits { request_bytes txn_operations; message_bytes }
    quorate_core::api::v3::cost::PinnedHistory { ; bytes of }
    quorate_core::api::v3::frame::Reader { ; announced finish new read }
    quorate_core::api::v3::json::Splitter { ; buffered finish new read }
    quorate_core::api::v3::listing::Listing { ; framed json measure pinned }
    quorate_core::api::v3::observe::Observer { ; new next watched }
    quorate_core::api::v3::pieces::Framed { ; is_empty len }
    quorate_core::api::v3::renewals::Renewals { ; add next }
    quorate_core::api::v3::snapshot::Snapshot { ; new }
    quorate_core::auth::Auth { enabled; allows allows_guests from_image role user }
    quorate_core::auth::Claim { hash password user;  }
    quorate_core::auth::Role { permissions role;  }
    quorate_core::auth::RoleForm { role;  }
    quorate_core::auth::Shown { authorization common_name; claim visitor }
    quorate_core::auth::User { password roles user;  }
    quorate_core::auth::UserForm { password user;  }
    quorate_core::auth::Verified { ; knows new refuses remember remember_wrong }
    quorate_core::auth::Visitor { ; rights }
    quorate_core::backup::Bump { ; default_for describe parse }
    quorate_core::backup::Damage { ; of }
    quorate_core::backup::Head { cluster id last len member store_index taken; name of }
    quorate_core::backup::Pieces { ; new streaming }
    quorate_core::backup::Reader { ; checking drain finish keeping push }
    quorate_core::backup::Restored { content store_index;  }
    quorate_core::backup::ask::Members { ; damaged failed next_call parse refused }
    quorate_core::base::digest::Digest { ; add add_bytes value }
    quorate_core::base::happy_eyeballs::Race { ; deadline failed is_lost new next }
    quorate_core::base::happy_eyeballs::Winners { ; prefer won }
    quorate_core::base::listen::Place { at role url;  }
    quorate_core::base::transfer::TransferStatus { failure index received total;  }
    quorate_core::base::transfer::Transfers { ; incoming outgoing }
    quorate_core::bolt::page::Head { count flags id overflow; read write }
    quorate_core::bolt::page::Meta { freelist page_size pages root transaction; read write }
    quorate_core::bolt::read::Bucket { ; get pairs }
    quorate_core::bolt::read::Database { ; bucket open transaction }
    quorate_core::boot::forming::Forming { ; answered deadline differences looked_up met or_join
        owner report spoken_to unlisted verdict }
    quorate_core::boot::identity::Identity { behind boots incarnation; next write }
    quorate_core::boot::identity::Incarnation { ; new parse }
    quorate_core::boot::list::InitialCluster { ; advertised_matches alone bootstrap_entries check
        cluster_id expose hosts_to_compare hosts_to_resolve is_empty is_of iter len member_id
        members parse require urls }
    quorate_core::boot::list::Resolved { ; insert new }
    quorate_core::client::Endpoints { ; answered begin new replace urls }
    quorate_core::client::Request { ; causes failed url }
    quorate_core::cluster::Cluster { members nonce removed version; carry_out from_image iter
        keeps_quorum meaning publish switch who }
    quorate_core::cluster::boots::Acked { index term;  }
    quorate_core::cluster::boots::Boot { id number;  }
    quorate_core::cluster::boots::Boots { ; first holds last next parse settled with }
    quorate_core::cluster::boots::Evidence { acked boot; parse text }
    quorate_core::cluster::boots::Known { incarnation past; parse text }
    quorate_core::cluster::change::Carried { raft writes;  }
    quorate_core::cluster::identity::Introduction { boots evidence incarnation knows_v3 nonce
        server; headers }
    quorate_core::cluster::identity::Nonce { ; new parse }
    quorate_core::cluster::json::Attributes { client_urls name; decode encode }
    quorate_core::cluster::json::Context { member promote; decode encode }
    quorate_core::cluster::json::RaftAttributes { learner peer_urls; decode encode }
    quorate_core::cluster::version::Personality { cluster min_cluster server; UNDECIDED V2_3 V3_4
        accepts among }
    quorate_core::cluster::version::Version { major minor patch; new parse unfit without_patch }
    quorate_core::config::Bootstrap { advertise_peer_urls form members token;  }
    quorate_core::config::Bounds { apply_bytes catch_up_bytes held_messages lease_checkpoint
        log_bytes raft request_bytes requests small_snapshot;  }
    quorate_core::config::Discovery { fallback token via;  }
    quorate_core::config::Exposure { ; certificates_name_users filter needed openings
        optional_certificates }
    quorate_core::config::Flag { default grammar help name scope value; bare_value is_default
        is_ignored_with_data is_switch new }
    quorate_core::config::Given { source text;  }
    quorate_core::config::Group { ; heading }
    quorate_core::config::Keepalive { interval timeout;  }
    quorate_core::config::Limits { body_bytes body_timeout connections forwarded head_bytes
        head_timeout idle_timeout peers status_page url_bytes watchers; descriptors in_words share }
    quorate_core::config::Logging { json level outputs;  }
    quorate_core::config::Proxying { dial_timeout failure_wait mode read_timeout refresh_interval
        write_timeout;  }
    quorate_core::config::Reached { apply_bytes catch_up_bytes held_messages log_bytes raft
        requests;  }
    quorate_core::config::Recording { bytes dir values;  }
    quorate_core::config::Resources { keepalive memory_bytes send_timeout streams v3_watches;
        connection_bytes of }
    quorate_core::config::Security { client peer public suites; check_listeners of unused }
    quorate_core::config::Settings { ; config_file data_dir disk_found effective etcd_dir
        etcd_dir_found expose from_file given iter literal_dir literal_dir_found logging
        memory_found new notices provenance_found read_as_meant recording set text }
    quorate_core::config::SignedTokens { algorithm private_key public_key ttl; parse terms }
    quorate_core::config::Srv { domain patience service state;  }
    quorate_core::config::Storage { quota segments snapshots wal_dir;  }
    quorate_core::config::V3 { history password_cost progress_interval request_bytes session_ttl
        txn_operations;  }
    quorate_core::config::environment::NotTaken { shadowed unknown;  }
    quorate_core::config::environment_proxy::EnvironmentProxy { except http https;  }
    quorate_core::config::grammar::Grammar { ; check }
    quorate_core::config::security::Tls { allowed authorities demand own revoked;  }
    quorate_core::database::Contents { alarms cluster index keys users; lay_out }
    quorate_core::diagnosis::Finding { remedy severity what;  }
    quorate_core::diagnosis::MemberReport { behind client_urls condition disk_ms heard hurdle id
        illness memory name network_ms open_files open_files_limit peer_urls recent release role
        slow_disk_ms url votes; answers is_there label }
    quorate_core::diagnosis::Report { cluster_id cluster_version clusters election findings formed
        leader members silent term waiting well;  }
    quorate_core::diagnosis::Role { ; as_str }
    quorate_core::diagnosis::Severity { ; as_str }
    quorate_core::diagnosis::Survey { ; answered new next_urls report }
    quorate_core::directory::Content { entries hard_state owner snapshot;  }
    quorate_core::directory::Making { ; begin handle with_log_in with_provenance with_state }
    quorate_core::discovery::Client { ; answered deadline member new news record_is_wrong register
        to_record token }
    quorate_core::discovery::Entry { created key value;  }
    quorate_core::discovery::Listing { entries index;  }
    quorate_core::discovery::Place { credentials host port scheme; parse parse_all }
    quorate_core::discovery::Registration { key token value; decode new write }
    quorate_core::discovery::Token { ; as_str parse place }
    quorate_core::disk::DirEntry { is_dir len name;  }
    quorate_core::disk::DiskError { kind message;  }
    quorate_core::disk::DiskErrorKind { ; is_lack }
    quorate_core::disk::Done { result ticket;  }
    quorate_core::disk::Replace { ; begin done owns }
    quorate_core::disk::Script { ; drain file push ticket }
    quorate_core::disk::SmallFile { magic path version; damaged decode encode is_of write }
    quorate_core::dns::Service { port priority target weight;  }
    quorate_core::dns::resolv_conf::ResolvConf { attempts dots search servers timeout; names read }
    quorate_core::dns::resolv_conf::Server { address zone;  }
    quorate_core::entry::conf_change::ConfChange { context id kind node; decode encode }
    quorate_core::entry::request::Request { ; decode }
    quorate_core::error::Refusal { hints message syntax; code of_data of_syntax }
    quorate_core::explain::Explainer { ; deadline findings handle new }
    quorate_core::explain::Findings { cluster data data_dir decision hints lookups member name peers
        reason refusal registered; lines refused would_start }
    quorate_core::explain::Lookup { name problem records;  }
    quorate_core::explain::Peer { certificate cluster is_forming is_quorate members name problem url
        version;  }
    quorate_core::http::Answer { body headers status; header outline }
    quorate_core::http::Call { body headers method role timeout url via; get }
    quorate_core::http::Head { headers method path query; header }
    quorate_core::http::Method { ; is_safe name named }
    quorate_core::http::Reply { body headers status;  }
    quorate_core::http::Via { credentials host port;  }
    quorate_core::http::extent::Extent { ; NONE is_over take }
    quorate_core::http::malformed::Malformed { ; hint status }
    quorate_core::http::received::End { folds length;  }
    quorate_core::http::received::Received { body early fields host method persistent target
        waits_to_send; head parse }
    quorate_core::http::websocket::Decoder { ; read }
    quorate_core::id::ClusterId { ; parse_hex }
    quorate_core::id::LogId { index term;  }
    quorate_core::id::MemberId { ; derive derive_added parse_hex }
    quorate_core::id::Owner { cluster member;  }
    quorate_core::import::Compared { common differences last;  }
    quorate_core::import::Cut { at file;  }
    quorate_core::import::File { folder len name;  }
    quorate_core::import::Imported { cut entries hard_state owner snapshot v3; last_index }
    quorate_core::import::Layout { snap wal;  }
    quorate_core::import::Source { ; feed finish finish_with_state is_empty len new next_file }
    quorate_core::import::V3Data { keys leases missing_leases revision;  }
    quorate_core::interface::Exit { ; code }
    quorate_core::interface::Peer { id urls;  }
    quorate_core::interface::Routes { available down proxying why; decide nobody_answered }
    quorate_core::interface::Task { ; run }
    quorate_core::interface::View { alarms applied auth clock cluster cluster_id formed has_v3 keys
        leader member peers personality ready said stamp store tally term unlisted users; bytes
        database dump knows_users local said_to transfers }
    quorate_core::interface::condition::Certificate { ends flag subject;  }
    quorate_core::interface::condition::Condition { certificates disk_full disks elections lost_data
        recent refused_peers start started version waits_for;  }
    quorate_core::interface::condition::Disk { free path size;  }
    quorate_core::interface::condition::Election { at leader reason term;  }
    quorate_core::interface::condition::Opening { remedy what;  }
    quorate_core::interface::condition::Recent { answer_ms committed step sync_ms;  }
    quorate_core::interface::condition::RefusedPeer { at cause;  }
    quorate_core::interface::condition::Start { decision reasons;  }
    quorate_core::interface::condition::Surroundings { certificates disks;  }
    quorate_core::interface::v3::Remaining { granted left;  }
    quorate_core::interface::v3::Tally { deletions grants puts revocations txns;  }
    quorate_core::interface::v3::Write { auth_revision proposal user; by_member }
    quorate_core::keyspace::Change { ; event is_deletion key prev_kv raw_key revision }
    quorate_core::keyspace::Image { ; bytes changes compacted decode encode hash_kv index_bytes
        is_empty lease leases len raised range remaining_ttl revision rows }
    quorate_core::keyspace::Keyspace { ; as_image checkpoint compact delete_range from_image grant
        image new put revoke sweep txn }
    quorate_core::keyspace::KvHash { compacted hash revision;  }
    quorate_core::keyspace::Lease { ; granted_ttl id keys raw_keys remaining_ttl }
    quorate_core::keyspace::Records { ; add finish lease new }
    quorate_core::keyspace::Row { ; key value }
    quorate_core::keyspace::watch::Stream { ; cancel create is_empty len new next progress_due
        refuse request_progress unsent_answers }
    quorate_core::member::Member { client_urls id learner name peer_urls; listed }
    quorate_core::messages::ResponseHeader { cluster_id member_id raft_term revision;  }
    quorate_core::messages::auth::AuthStatusResponse { auth_revision enabled header;  }
    quorate_core::messages::auth::AuthenticateRequest { name password;  }
    quorate_core::messages::auth::AuthenticateResponse { header token;  }
    quorate_core::messages::auth::Permission { key perm_type range_end; perm_type set_perm_type }
    quorate_core::messages::auth::PermissionType { ; from_i32 is_valid }
    quorate_core::messages::auth::RoleAddRequest { name;  }
    quorate_core::messages::auth::RoleGetResponse { header perm;  }
    quorate_core::messages::auth::RoleGrantPermissionRequest { name perm;  }
    quorate_core::messages::auth::RoleListResponse { header roles;  }
    quorate_core::messages::auth::RoleRequest { role;  }
    quorate_core::messages::auth::RoleRevokePermissionRequest { key range_end role;  }
    quorate_core::messages::auth::UserAddOptions { no_password;  }
    quorate_core::messages::auth::UserAddRequest { hashed_password name options password;  }
    quorate_core::messages::auth::UserChangePasswordRequest { hashed_password name password;  }
    quorate_core::messages::auth::UserGetResponse { header roles;  }
    quorate_core::messages::auth::UserGrantRoleRequest { role user;  }
    quorate_core::messages::auth::UserListResponse { header users;  }
    quorate_core::messages::auth::UserRequest { name;  }
    quorate_core::messages::auth::UserRevokeRoleRequest { name role;  }
    quorate_core::messages::cluster::Member { client_ur_ls id is_learner name peer_ur_ls;  }
    quorate_core::messages::cluster::MemberAddRequest { is_learner peer_ur_ls;  }
    quorate_core::messages::cluster::MemberAddResponse { header member members;  }
    quorate_core::messages::cluster::MemberListRequest { linearizable;  }
    quorate_core::messages::cluster::MemberPromoteRequest { id;  }
    quorate_core::messages::cluster::MemberRemoveRequest { id;  }
    quorate_core::messages::cluster::MemberUpdateRequest { id peer_ur_ls;  }
    quorate_core::messages::cluster::MembersResponse { header members;  }
    quorate_core::messages::health::HealthCheckRequest { service;  }
    quorate_core::messages::health::HealthCheckResponse { status; set_status status }
    quorate_core::messages::health::ServingStatus { ; from_i32 is_valid }
    quorate_core::messages::kv::CompactionRequest { physical revision;  }
    quorate_core::messages::kv::CompactionResponse { header;  }
    quorate_core::messages::kv::Compare { key range_end result target target_union; result
        set_result set_target target }
    quorate_core::messages::kv::CompareResult { ; from_i32 is_valid }
    quorate_core::messages::kv::CompareTarget { ; from_i32 is_valid }
    quorate_core::messages::kv::DeleteRangeRequest { key prev_kv range_end;  }
    quorate_core::messages::kv::DeleteRangeResponse { deleted header prev_kvs;  }
    quorate_core::messages::kv::Event { kv prev_kv r#type; r#type set_type }
    quorate_core::messages::kv::EventType { ; from_i32 is_valid }
    quorate_core::messages::kv::KeyValue { create_revision key lease mod_revision value version;  }
    quorate_core::messages::kv::Operand { ; encoded_len }
    quorate_core::messages::kv::Operation { ; encoded_len }
    quorate_core::messages::kv::Outcome { ; encoded_len }
    quorate_core::messages::kv::PutRequest { ignore_lease ignore_value key lease prev_kv value;  }
    quorate_core::messages::kv::PutResponse { header prev_kv;  }
    quorate_core::messages::kv::RangeRequest { count_only key keys_only limit max_create_revision
        max_mod_revision min_create_revision min_mod_revision range_end revision serializable
        sort_order sort_target; set_sort_order set_sort_target sort_order sort_target }
    quorate_core::messages::kv::RangeResponse { count header kvs more;  }
    quorate_core::messages::kv::RangeStreamResponse { range_response;  }
    quorate_core::messages::kv::RequestOp { request;  }
    quorate_core::messages::kv::ResponseOp { response;  }
    quorate_core::messages::kv::SortOrder { ; from_i32 is_valid }
    quorate_core::messages::kv::SortTarget { ; from_i32 is_valid }
    quorate_core::messages::kv::TxnRequest { compare failure success;  }
    quorate_core::messages::kv::TxnResponse { header responses succeeded;  }
    quorate_core::messages::lease::LeaseGrantRequest { id ttl;  }
    quorate_core::messages::lease::LeaseGrantResponse { error header id ttl;  }
    quorate_core::messages::lease::LeaseKeepAliveRequest { id;  }
    quorate_core::messages::lease::LeaseKeepAliveResponse { header id ttl;  }
    quorate_core::messages::lease::LeaseLeasesResponse { header leases;  }
    quorate_core::messages::lease::LeaseRevokeRequest { id;  }
    quorate_core::messages::lease::LeaseRevokeResponse { header;  }
    quorate_core::messages::lease::LeaseStatus { id;  }
    quorate_core::messages::lease::LeaseTimeToLiveRequest { id keys;  }
    quorate_core::messages::lease::LeaseTimeToLiveResponse { granted_ttl header id keys ttl;  }
    quorate_core::messages::lock::CampaignRequest { lease name value;  }
    quorate_core::messages::lock::CampaignResponse { header leader;  }
    quorate_core::messages::lock::LeaderKey { key lease name rev;  }
    quorate_core::messages::lock::LeaderRequest { name;  }
    quorate_core::messages::lock::LeaderResponse { header kv;  }
    quorate_core::messages::lock::LockRequest { lease name;  }
    quorate_core::messages::lock::LockResponse { header key;  }
    quorate_core::messages::lock::ProclaimRequest { leader value;  }
    quorate_core::messages::lock::ResignRequest { leader;  }
    quorate_core::messages::lock::UnlockRequest { key;  }
    quorate_core::messages::log::LeaseCheckpoint { id remaining_ttl;  }
    quorate_core::messages::log::LeaseCheckpointRequest { checkpoints;  }
    quorate_core::messages::log::LoginRequest { name password simple_token time;  }
    quorate_core::messages::log::Proposal { ; encoded_len }
    quorate_core::messages::log::RaftRequest { header id proposal;  }
    quorate_core::messages::log::RequestHeader { auth_revision id username; NOBODY }
    quorate_core::messages::log::SessionsRequest { logins time ttl;  }
    quorate_core::messages::maintenance::AlarmAction { ; from_i32 is_valid }
    quorate_core::messages::maintenance::AlarmMember { alarm member_id; alarm set_alarm }
    quorate_core::messages::maintenance::AlarmRequest { action alarm member_id; action alarm
        set_action set_alarm }
    quorate_core::messages::maintenance::AlarmResponse { alarms header;  }
    quorate_core::messages::maintenance::AlarmType { ; from_i32 is_valid }
    quorate_core::messages::maintenance::DowngradeAction { ; from_i32 is_valid }
    quorate_core::messages::maintenance::DowngradeInfo { enabled target_version;  }
    quorate_core::messages::maintenance::DowngradeRequest { action version; action set_action }
    quorate_core::messages::maintenance::DowngradeResponse { header version;  }
    quorate_core::messages::maintenance::HashKvRequest { revision;  }
    quorate_core::messages::maintenance::HashKvResponse { compact_revision hash hash_revision
        header;  }
    quorate_core::messages::maintenance::HashResponse { hash header;  }
    quorate_core::messages::maintenance::HeaderResponse { header;  }
    quorate_core::messages::maintenance::MoveLeaderRequest { target_id;  }
    quorate_core::messages::maintenance::SnapshotResponse { blob header remaining_bytes version;  }
    quorate_core::messages::maintenance::StatusResponse { db_size db_size_in_use db_size_quota
        downgrade_info errors header is_learner leader raft_applied_index raft_index raft_term
        storage_version version;  }
    quorate_core::messages::watch::FilterType { ; from_i32 is_valid }
    quorate_core::messages::watch::WatchAsked { ; encoded_len }
    quorate_core::messages::watch::WatchCancelRequest { watch_id;  }
    quorate_core::messages::watch::WatchCreateRequest { filters fragment key prev_kv progress_notify
        range_end start_revision watch_id; filters push_filters }
    quorate_core::messages::watch::WatchRequest { request_union;  }
    quorate_core::messages::watch::WatchResponse { cancel_reason canceled compact_revision created
        events fragment header watch_id;  }
    quorate_core::node::Inspection { cluster keys raft reached ready store;  }
    quorate_core::node::MemberCopy { ; bytes decode encode owner state }
    quorate_core::node::durability::Durability { ; began ended held hold }
    quorate_core::node::durability::Pending { hard written;  }
    quorate_core::note::Moved { client flags member quorum;  }
    quorate_core::note::Note { ; standing }
    quorate_core::raft::Batch { entries hard hard_changed written;  }
    quorate_core::raft::Conf { learners voters; apply contains is_single is_voter }
    quorate_core::raft::ConfState { learners voters;  }
    quorate_core::raft::Entry { data index kind term; id }
    quorate_core::raft::Followed { behind counts feed heard matched; lag lag_beyond }
    quorate_core::raft::HardState { commit term vote;  }
    quorate_core::raft::Limits { append_bytes inflight inflight_bytes learner_lag snapshot_checks
        uncommitted_bytes; DEFAULT }
    quorate_core::raft::Log { ; agreement base compact durable get last offer push reset slice
        take_unwritten term_at unwritten written }
    quorate_core::raft::Message { body from term to;  }
    quorate_core::raft::Outgoing { gate message;  }
    quorate_core::raft::Raft { ; applied applied_index campaign campaigns change_conf
        change_is_pending check_invariants closed commit compact conf deadline flush followed
        hand_to hard_durable hard_state has_to_apply id installed leader leads log new not_installed
        propose reached read send_snapshot set_full set_limits set_release set_standing
        snapshot_ended standing step take_batch take_incoming take_messages take_notes take_reads
        term tick to_apply transfer unreachable wants_snapshot written }
    quorate_core::raft::Reached { inflight snapshot_checks uncommitted;  }
    quorate_core::raft::Settings { election_timeout heartbeat_interval id;  }
    quorate_core::raft::Snapshot { conf data last;  }
    quorate_core::raft::Start { applied conf hard log;  }
    quorate_core::recording::Head { began continues hides_values name owner release;  }
    quorate_core::recording::Piece { ; is_empty len write }
    quorate_core::recording::Recording { cut head; events read }
    quorate_core::recording::Replay { ; begin go_on inputs node now outputs play turns }
    quorate_core::recording::Tape { ; begin input outputs take turn waiting }
    quorate_core::recording::Veil { ; hides_values new scrub }
    quorate_core::rng::Rng { ; below new }
    quorate_core::snap::Candidate { id path;  }
    quorate_core::snap::Choice { skipped snapshot;  }
    quorate_core::snap::Pieces { ; encode is_whole }
    quorate_core::snap::Saver { ; handle id start }
    quorate_core::snap::Shelf { ; give_way keeping kept marked new }
    quorate_core::stats::Follower { fail latency success well_since;  }
    quorate_core::stats::Latency { current maximum minimum; average deviation }
    quorate_core::stats::Recent { ; answered note show synced }
    quorate_core::stats::Stats { leader leader_changes received sent started; condition followers
        lost new note received sent }
    quorate_core::stats::Traffic { count; rates }
    quorate_core::storage::checkpoint::Work { ; is_first run }
    quorate_core::storage::dump::Dump { store v3; decode decode_shared encode encode_covered
        encoded_len }
    quorate_core::storage::dump::V3 { alarms keys users;  }
    quorate_core::storage::etcd::Found { index missing_leases v3; is_used }
    quorate_core::storage::provenance::Provenance { ; of }
    quorate_core::store::Action { ; name }
    quorate_core::store::Applied { changes result;  }
    quorate_core::store::Change { ; event }
    quorate_core::store::Condition { index value; is_empty }
    quorate_core::store::Difference { one other what;  }
    quorate_core::store::Error { cause code index;  }
    quorate_core::store::Event { action index node prev refresh;  }
    quorate_core::store::Expiry { ; at seconds }
    quorate_core::store::History { ; event last scan start }
    quorate_core::store::Image { ; bytes decode difference digest encode has_ttl history identity
        index leader_clock read stats }
    quorate_core::store::LeaderClock { distance time;  }
    quorate_core::store::NodeView { created_index dir expiration modified_index nodes path value;  }
    quorate_core::store::Stats { compared_deletes creates deletes expired gets sets swaps updates;
        named }
    quorate_core::store::Store { ; apply as_image compare_and_delete compare_and_swap create
        create_in_order delete expire from_image image new set set_identity set_leader_clock update
        }
    quorate_core::store::Tally { fail success;  }
    quorate_core::store::Ttl { expires refresh;  }
    quorate_core::time::ExpiryClock { ; at new reach read runs set slew tick }
    quorate_core::time::Instant { ; as_nanos from_nanos since }
    quorate_core::time::Now { mono wall;  }
    quorate_core::time::Wall { ; from_unix_nanos unix_nanos }
    quorate_core::timeline::Chart { about calm clients cuts end members messages title violation
        words; since }
    quorate_core::timeline::Lanes { chart; add began ended finish is_empty leads len mark message
        note paused resumed span }
    quorate_core::timeline::Lead { from term to;  }
    quorate_core::timeline::Mark { at kind text;  }
    quorate_core::timeline::Member { applied committed leads marks name spans;  }
    quorate_core::timeline::Span { from kind text to;  }
    quorate_core::timeline::Violation { at member text;  }
    quorate_core::timeline::Words { ; number }
    quorate_core::tls::Allowed { ; check }
    quorate_core::tls::Certificate { addresses common_name dns_names; is_valid_for names names_host
        }
    quorate_core::tls::Suite { id name standing;  }
    quorate_core::tls::Suites { ; allows is_empty rank refused }
    quorate_core::url::Scheme { ; as_str }
    quorate_core::url::Url { ; as_str canonical canonical_host host ip is_local is_loopback
        is_unspecified parse parse_list port scheme }
    quorate_core::users::Damaged { ; UNKNOWN_VERSION }
    quorate_core::users::Error { ; is_denial }
    quorate_core::users::Image { ; confirm decode enabled encode first_session_end identify
        identify_signed password_hash renewal revision rights role role_records roles status user
        user_records users version }
    quorate_core::users::Rights { ; ALL by_v2 may_administer may_lease may_list may_read may_watch
        may_write }
    quorate_core::users::Users { ; as_image change end_sessions from_image image log_in new }
    quorate_core::users::signed::Algorithm { digest family; name named }
    quorate_core::users::signed::Claims { begin end revision user; hold_at new to_sign }
    quorate_core::users::signed::Known { ; add get }
    quorate_core::users::signed::Terms { algorithm issues ttl;  }
    quorate_core::users::signed::Unverified { signature signed; claims read }
    quorate_core::wal::Batch { entries hard_state mark;  }
    quorate_core::wal::Mark { ; id }
    quorate_core::wal::Recovered { base entries hard_state marks owner tail; into_wal log_after }
    quorate_core::wal::Replay { ; feed finish is_empty new next_file skip_to }
    quorate_core::wal::TornTail { at cut file;  }
    quorate_core::wal::Wal { ; append create full give_way handle has_room keep make_room marks
        release retry }
    quorate_core::wire::channel::Channel { ; choose }
    quorate_core::wire::channel::Open { message msgapp;  }
    quorate_core::wire::headers::Local { cluster cluster_id member peers personality said; accepted
        check_certificate check_download check_pipeline check_sender check_snapshot check_stream
        introduction not_a_snapshot not_processed pipeline_headers removed_sender said_to sender
        snapshot_headers snapshot_not_processed stranger stream_headers stream_opened
        takes_snapshots_by_pipeline undecodable unfit unlisted unreadable }
    quorate_core::wire::headers::StreamKind { ; path }
    quorate_core::wire::headers::StreamRequest { from kind;  }
    quorate_core::wire::leases::InternalRequest { request;  }
    quorate_core::wire::leases::InternalResponse { response;  }
    quorate_core::wire::snapshot::SnapshotDecoder { ; finish is_refused new push }
    quorate_core::wire::stream::MessageStreamDecoder { ; decode new push }
    quorate_core::wire::stream::MessageStreamEncoder { ; encode link_heartbeat }
    quorate_core::wire::stream::MsgAppStreamDecoder { ; decode new push }
    quorate_core::wire::stream::MsgAppStreamEncoder { ; encode link_heartbeat new }
    quorate_shell::Caller { address certificate secure;  }
    quorate_shell::Endpoint { host port role scheme; of }
    quorate_shell::Options { command_line gate limits metrics_urls name queues request_timeout
        signer tokens v3; of signing }
    quorate_shell::Pulse { ; beats wake }
    quorate_shell::Queues { inputs pipeline stream;  }
    quorate_shell::Reports { ; done }
    quorate_shell::Stopper { ; stop }
    quorate_shell::Vitals { cpu_seconds descriptors descriptors_max resident_bytes started_seconds
        virtual_bytes virtual_bytes_max;  }
    quorate_shell::log::Narrator { ; new tell }
    }
}

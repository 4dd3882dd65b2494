//! The results of v3 commands, and their output in the formats of `etcdctl`.

mod fields;
mod json;
mod output;
mod simple;
mod table;

use prost::Message as _;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::auth::{
    AuthStatusResponse, RoleGetResponse, RoleListResponse, UserGetResponse, UserListResponse,
};
use quorate_core::proto::cluster::{MemberAddResponse, MembersResponse};
use quorate_core::proto::kv::{
    DeleteRangeResponse, Event, EventType, PutResponse, RangeResponse, TxnResponse,
};
use quorate_core::proto::lease::{
    LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseTimeToLiveResponse,
};
use quorate_core::proto::maintenance::{
    AlarmMember, AlarmResponse, AlarmType, DowngradeResponse, HashKvResponse, HeaderResponse,
    StatusResponse,
};
use quorate_core::proto::watch::WatchResponse;
use quorate_core::state::v3::keyspace::KvHash;
use quorate_core::tools::backup::SnapshotStatus;

use super::error::{UNSUPPORTED, error};
use super::settings::WriteOut;
use crate::ProgramName;
use crate::console::Console;
use crate::failure::CliError;
use output::Output;

/// The result of a command. A `summary` is its simple format.
#[derive(Debug)]
pub(super) enum Report<'a> {
    Range {
        response: &'a RangeResponse,
        values_only: bool,
    },
    Put(&'a PutResponse),
    Delete(&'a DeleteRangeResponse),
    Txn(&'a TxnResponse),
    Watch(&'a WatchResponse),
    LeaseGrant(&'a LeaseGrantResponse),
    LeaseRenewal(&'a LeaseKeepAliveResponse),
    LeaseTtl {
        response: &'a LeaseTimeToLiveResponse,
        with_keys: bool,
    },
    Leases(&'a LeaseLeasesResponse),
    Members(&'a MembersResponse),
    MemberAdd {
        response: &'a MemberAddResponse,
        summary: String,
    },
    MemberChange {
        response: &'a MembersResponse,
        summary: String,
    },
    Health(&'a [EndpointHealth]),
    Status(&'a [(String, StatusResponse)], Layout),
    Hashes(&'a [(String, HashKvResponse)], Layout),
    Alarms(&'a AlarmResponse),
    Downgrade {
        response: &'a DowngradeResponse,
        summary: String,
    },
    /// As of etcd 3.6, it has a version, and `keys` no longer counts all rows.
    Snapshot {
        status: &'a SnapshotStatus,
        keys: u64,
        version: Option<String>,
    },
    FileHash(KvHash),
    AuthStatus(&'a AuthStatusResponse),
    User {
        name: &'a str,
        response: &'a UserGetResponse,
    },
    Users(&'a UserListResponse),
    Role {
        name: &'a str,
        response: &'a RoleGetResponse,
    },
    Roles(&'a RoleListResponse),
    /// A change whose response has only a header.
    Done {
        response: &'a HeaderResponse,
        summary: Vec<u8>,
    },
}

/// The release of `etcdctl` whose columns and fields a report has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Etcd35,
    Etcd36,
}

impl Layout {
    /// Under etcd's names, the output fits the version that they print. Quorate's own commands keep
    /// their released columns.
    pub(super) const fn of(program: ProgramName) -> Self {
        if program.is_of_etcd() { Self::Etcd36 } else { Self::Etcd35 }
    }
}

/// The result of one health check.
#[derive(Debug)]
pub(super) struct EndpointHealth {
    pub(super) endpoint: String,
    /// The duration of the read.
    pub(super) took: String,
    /// Empty if the endpoint is healthy.
    pub(super) error: String,
}

/// Prints reports to standard output.
#[derive(Clone, Copy, Debug)]
pub(super) struct Printer {
    pub(super) console: Console,
    pub(super) format: WriteOut,
    pub(super) hex: bool,
}

impl Printer {
    /// Prints a report.
    ///
    /// # Errors
    /// The format does not exist for this report, or the output cannot be written.
    pub(super) fn print(self, report: &Report<'_>) -> Result<(), CliError> {
        let mut out = Output::new(self.console);
        let printed = match self.format {
            WriteOut::Simple => {
                simple::print(&mut out, report, self.hex);
                Some(())
            }
            WriteOut::Json => {
                json::print(&mut out, report, self.hex);
                Some(())
            }
            WriteOut::Fields => fields::print(&mut out, report),
            WriteOut::Table => table::Table::of(report).map(|table| table.print(&mut out)),
            WriteOut::Protobuf => print_protobuf(&mut out, report),
        };
        printed.ok_or_else(|| {
            error(UNSUPPORTED, format!("{} not supported as output format", self.format.name()))
                .hint("the command has run; only its result is not printed")
        })?;
        out.finish()
    }

    /// Prints a line that is the same in all formats.
    pub(super) fn line(self, text: impl AsRef<[u8]>) -> Result<(), CliError> {
        let mut out = Output::new(self.console);
        out.line(text);
        out.finish()
    }
}

/// The number of the field `kvs` in a range response.
const KVS_TAG: u32 = 2;

fn print_protobuf(out: &mut Output, report: &Report<'_>) -> Option<()> {
    let message = match report {
        // Concatenated messages are one message. So a large range needs no second copy in memory.
        Report::Range { response, .. } => {
            let RangeResponse { header, ref kvs, more, count } = **response;
            out.push(RangeResponse { header, ..RangeResponse::default() }.encode_to_vec());
            let mut field = Vec::new();
            for kv in kvs {
                field.clear();
                prost::encoding::message::encode(KVS_TAG, kv, &mut field);
                out.push(&field);
            }
            RangeResponse { more, count, ..RangeResponse::default() }.encode_to_vec()
        }
        Report::Put(response) => response.encode_to_vec(),
        Report::Delete(response) => response.encode_to_vec(),
        Report::Txn(response) => response.encode_to_vec(),
        Report::Watch(response) => {
            WatchResponse { watch_id: 0, ..(*response).clone() }.encode_to_vec()
        }
        Report::LeaseGrant(response) => response.encode_to_vec(),
        Report::LeaseRenewal(response) => response.encode_to_vec(),
        Report::LeaseTtl { response, .. } => response.encode_to_vec(),
        Report::Leases(response) => response.encode_to_vec(),
        Report::Members(response) | Report::MemberChange { response, .. } => {
            response.encode_to_vec()
        }
        Report::MemberAdd { response, .. } => response.encode_to_vec(),
        Report::Alarms(response) => response.encode_to_vec(),
        Report::Downgrade { response, .. } => response.encode_to_vec(),
        Report::AuthStatus(response) => response.encode_to_vec(),
        Report::User { response, .. } => response.encode_to_vec(),
        Report::Users(response) => response.encode_to_vec(),
        Report::Role { response, .. } => response.encode_to_vec(),
        Report::Roles(response) => response.encode_to_vec(),
        Report::Done { response, .. } => response.encode_to_vec(),
        Report::Health(_)
        | Report::Status(..)
        | Report::Hashes(..)
        | Report::Snapshot { .. }
        | Report::FileHash(_) => {
            return None;
        }
    };
    out.push(message);
    Some(())
}

/// Returns the ID of the member that sent a response.
pub(super) fn member_id(header: Option<ResponseHeader>) -> u64 {
    header.unwrap_or_default().member_id
}

pub(super) fn event_name(event: &Event) -> &'static str {
    match event.r#type() {
        EventType::Put => "PUT",
        EventType::Delete => "DELETE",
    }
}

pub(super) fn alarm_name(alarm: &AlarmMember) -> &'static str {
    match alarm.alarm() {
        AlarmType::Nospace => "NOSPACE",
        AlarmType::Corrupt => "CORRUPT",
        AlarmType::None => "UNKNOWN",
    }
}

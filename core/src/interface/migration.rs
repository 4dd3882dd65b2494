//! The migration from etcd: its status, and the request that finishes it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::response::failure_message;
use super::{MembershipConfirmation, Request, RequestFailure, Response, View};
pub use crate::base::migration::{Implementation, MigrationStatus};
use crate::state::cluster::record::NONCE_PATH;
use crate::state::v2::store::{Command, Verb};

/// The request that finishes the migration. That is irreversible: etcd is refused from then on.
///
/// Any member accepts the request. The driver must authorize the client first, and passes the
/// response to [`finish_result`].
pub fn finish_request() -> Request {
    Request::Keys(Command::new(Verb::Quorate, NONCE_PATH))
}

/// Interprets the response to [`finish_request`]. `view` must be read after that response. The
/// request succeeds too if the cluster already has only Quorate members, and refuses etcd.
///
/// # Errors
/// The migration has not finished, or the outcome is unknown.
pub fn finish_result(response: &Response, view: &View) -> Result<(), FinishError> {
    match (response, view.migration()) {
        (Response::Confirmed(MembershipConfirmation::Quorum), _) => Ok(()),
        (Response::Failed(failure), _) => Err(FinishError::Failed(failure.clone())),
        (_, None) if view.mode().is_pure() => Ok(()),
        (_, None) => Err(FinishError::NotMigrating),
        (_, Some(status)) => {
            let named = status.remaining().map(|(id, runs)| (view.cluster.display_name(id), runs));
            Err(FinishError::MembersRemain(named.collect()))
        }
    }
}

/// Why a migration has not finished.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FinishError {
    /// The cluster has only v2 data.
    #[error(
        "this cluster has no migration to finish: with only v2 data, it refuses etcd by itself \
         once all members run Quorate"
    )]
    NotMigrating,
    /// These members, by their display names, are not known to run Quorate.
    #[error("the migration cannot finish yet: {}", describe(.0))]
    MembersRemain(Vec<(String, Implementation)>),
    /// The request has failed. After a timeout, the migration may still finish.
    #[error("{}", failure_message(.0))]
    Failed(RequestFailure),
}

fn describe(members: &[(String, Implementation)]) -> String {
    let describe = |(name, runs): &(String, Implementation)| match runs {
        Implementation::Unknown => format!("member {name} has not connected, and may run etcd"),
        runs => format!("member {name} runs {runs}"),
    };
    let causes: Vec<String> = members.iter().map(describe).collect();
    if causes.is_empty() {
        return "the members have just changed; try again".into();
    }
    format!("{}; move each of these members to Quorate, or remove it", causes.join("; "))
}

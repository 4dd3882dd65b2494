//! `quorate migrate finish`: asks a member to close the way back to etcd.

use quorate_core::api::migration::{FINISH_PATH, MigrationReport, Software};
use quorate_core::api::v3::RpcRequest;
use quorate_core::base::http::CallResponse;
use quorate_core::base::http::call_error::CallError;
use quorate_core::base::secret::redact;
use quorate_core::proto::cluster::{Member, MemberListRequest, MembersResponse};
use quorate_shell::Platform;
use quorate_shell::join::join_all;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::observe::http_client;
use super::{BLOCKED, FAILED, print_json};
use crate::failure::CliError;
use crate::net::{ErrorBody, Request, basic_auth};
use crate::v3::Context;
use crate::v3::confirm::confirm;
use crate::v3::error::error;
use crate::v3::settings::WriteOut;

const CONSEQUENCES: &str = "\
This closes the way back to etcd, and cannot be undone:
  - The cluster refuses etcd members from now on. A return needs a snapshot, and downtime.
  - Quorate writes its own log entries: for corruption checks, lease checkpoints and logins.
  - Simple auth tokens become invalid, so clients log in again.
";

/// The part of `/debug/vars` that tells what a member runs.
#[derive(Deserialize)]
struct MigrationVars {
    quorate: Option<IgnoredAny>,
    #[serde(rename = "quorate.migration")]
    migration: Option<MigrationReport>,
}

pub(super) async fn run<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let http = http_client(context).await?;
    // The endpoints may run etcd, or serve only HTTP.
    let list = context.client.try_call(RpcRequest::MemberList(MemberListRequest::default())).await;
    let members = list.map(|list: MembersResponse| list.members).unwrap_or_default();
    let mut urls = http.urls();
    urls.extend(members.iter().flat_map(|member| member.client_ur_ls.clone()));
    let request = Request::get("/debug/vars");
    let responses = join_all(urls.iter().map(|url| http.send_to(url, &request))).await;
    let vars = urls.iter().zip(&responses).filter_map(|(url, response)| {
        Some((url, serde_json::from_slice::<MigrationVars>(&response.as_ref().ok()?.body).ok()?))
    });
    let (quorate, etcd): (Vec<_>, Vec<_>) = vars.partition(|(_, vars)| vars.quorate.is_some());
    let migrating = quorate.iter().find(|(_, vars)| vars.migration.is_some());
    let Some((url, vars)) = migrating.or_else(|| quorate.first()) else {
        if etcd.is_empty() {
            return Err(unreachable(&urls, &responses));
        }
        let names = members.iter().map(|member: &Member| member.name.as_str()).collect::<Vec<_>>();
        let names = if names.is_empty() { redact(etcd[0].0).into() } else { names.join(", ") };
        return Err(still_etcd(&names));
    };
    // The member decides. This only spares the operator a question that leads nowhere.
    if let Some(report) = &vars.migration {
        let etcd = report.members.iter().filter(|member| member.software == Software::Etcd);
        let names: Vec<&str> = etcd.map(|member| member.name.as_str()).collect();
        if !names.is_empty() {
            return Err(still_etcd(&names.join(", ")));
        }
        context.printer.console.eprint(CONSEQUENCES);
        confirm(context, "Close the way back?").await?;
    }
    let user = context.settings.common.user.as_ref();
    let token = user.map(|(name, password)| basic_auth(name, password.as_deref().unwrap_or("")));
    // Without a confirmation, the request may only verify that the migration is finished.
    let body = json!({"confirm": vars.migration.is_some()}).to_string();
    let request = Request { token, ..Request::json("POST", FINISH_PATH, body) };
    let response = http.send_to(url, &request).await.map_err(|cause| {
        error(FAILED, format!("{}: {cause}", redact(url))).hint("it is safe to run this again")
    })?;
    check(&response)?;
    match (context.printer.format, &vars.migration) {
        (WriteOut::Json, migration) => {
            print_json(context, &json!({"finished": true, "changed": migration.is_some()}))
        }
        (_, Some(_)) => context.printer.line("The migration is finished: the way back is closed."),
        (_, None) => context.printer.line("Nothing to do: the way back is already closed."),
    }
}

fn still_etcd(names: &str) -> CliError {
    error(BLOCKED, format!("etcd still runs on {names}"))
        .hint("replace those members first; quorate migrate check prints the next step")
}

fn unreachable(urls: &[String], responses: &[Result<CallResponse, CallError>]) -> CliError {
    let describe = |(url, response): (&String, &Result<CallResponse, CallError>)| match response {
        Ok(response) => {
            format!("{}: status {}: {}", redact(url), response.status, message(response))
        }
        Err(cause) => format!("{}: {cause}", redact(url)),
    };
    let hints = urls.iter().zip(responses).map(describe);
    hints.fold(error(FAILED, "no Quorate member responds"), CliError::hint)
}

fn check(response: &CallResponse) -> Result<(), CliError> {
    let failure = |status| error(status, message(response));
    match response.status {
        200 => Ok(()),
        401 => Err(failure(FAILED).hint("auth is on: log in as root with --user")),
        404 => Err(error(FAILED, "that member runs an earlier release of Quorate")),
        409 => Err(failure(BLOCKED)),
        _ => Err(failure(FAILED).hint("it is safe to run this again")),
    }
}

fn message(response: &CallResponse) -> String {
    let body: ErrorBody = serde_json::from_slice(&response.body).unwrap_or_default();
    if body.message.is_empty() { format!("status {}", response.status) } else { body.message }
}

//! `member`, `move-leader` and `downgrade`: changes of the cluster as a whole.

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::ResponseHeader;
use quorate_core::proto::cluster::{
    Member, MemberAddRequest, MemberAddResponse, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest, MembersResponse,
};
use quorate_core::proto::maintenance::{
    DowngradeAction, DowngradeRequest, DowngradeResponse, MoveLeaderRequest, StatusRequest,
    StatusResponse,
};
use quorate_shell::Platform;

use super::error::{FAILED, bad_arguments, error};
use super::report::{Report, member_id};
use super::{CommandLine, Context, args, go, kv};
use crate::failure::CliError;
use crate::settings::split_endpoints;

pub(super) async fn run<P: Platform>(
    context: &Context<'_, P>,
    command: &str,
) -> Result<(), CliError> {
    let Context { line, client, printer, .. } = context;
    if command == "list" {
        // Without the flag, the list is the member's own, as with etcdctl 3.5. It needs no quorum.
        let is_given = line.flags.value("consistency").is_some();
        let linearizable = is_given && !kv::is_serializable(&line.flags)?;
        let response = client.members(linearizable).await?;
        return printer.print(&Report::Members(&response));
    }
    if command == "add" {
        return add(context).await;
    }
    let [id] = line.texts("member ID is not provided")?;
    let id = find_member(context, &id).await?;
    let (request, change) = match command {
        "remove" => (RpcRequest::MemberRemove(MemberRemoveRequest { id }), "removed from"),
        "promote" => (RpcRequest::MemberPromote(MemberPromoteRequest { id }), "promoted in"),
        _ => {
            let request = MemberUpdateRequest { id, peer_ur_ls: peer_urls(line)? };
            (RpcRequest::MemberUpdate(request), "updated in")
        }
    };
    let response: MembersResponse = client.call(request).await?;
    let summary = summary(id, change, response.header);
    printer.print(&Report::MemberChange { response: &response, summary })
}

pub(super) async fn list<P: Platform>(
    context: &Context<'_, P>,
    linearizable: bool,
) -> Result<Vec<Member>, CliError> {
    Ok(context.client.members(linearizable).await?.members)
}

/// Resolves an ID or a name. A name such as `db1` is also a number, so a listed ID wins.
async fn find_member<P: Platform>(context: &Context<'_, P>, text: &str) -> Result<u64, CliError> {
    let id = go::parse_hex_u64(text);
    // A full ID needs no list.
    let members =
        if id.is_ok() && text.len() > 12 { Vec::new() } else { list(context, false).await? };
    let named = members.iter().filter(|member| member.name == text && !text.is_empty());
    match (id, &named.collect::<Vec<_>>()[..]) {
        (Ok(id), named) if named.is_empty() || members.iter().any(|it| it.id == id) => Ok(id),
        (Err(cause), []) => {
            Err(bad_arguments(format!("bad member ID arg ({cause}), expecting ID in Hex"))
                .hint("no member has this name either; 'member list' shows names and IDs"))
        }
        (_, [member]) => Ok(member.id),
        _ => Err(bad_arguments(format!("several members have the name {text}"))
            .hint("use an ID from 'member list'")),
    }
}

pub(super) fn summary(id: u64, change: &str, header: Option<ResponseHeader>) -> String {
    format!("Member {id:16x} {change} cluster {:16x}", header.unwrap_or_default().cluster_id)
}

async fn add<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let line = context.line;
    let name = match line.arguments.as_slice() {
        [] => return Err(bad_arguments("member name not provided")),
        [name] => args::text(name)?,
        words => {
            let words = words.iter().map(|word| String::from_utf8_lossy(word));
            let urls = words.filter(|word| word.to_lowercase().starts_with("http"));
            let advice: String =
                urls.map(|url| format!(", did you mean --peer-urls={url}")).collect();
            return Err(bad_arguments(format!("too many arguments{advice}")));
        }
    };
    let urls = peer_urls(line)?;
    let request =
        MemberAddRequest { peer_ur_ls: urls.clone(), is_learner: line.flags.is_set("learner") };
    let response: MemberAddResponse = context.client.call(RpcRequest::MemberAdd(request)).await?;
    let id = response.member.as_ref().map_or(0, |member| member.id);
    let peers = response.members.iter().flat_map(|member| {
        let name = if member.id == id { &name } else { &member.name };
        member.peer_ur_ls.iter().map(move |url| format!("{name}={url}"))
    });
    let mut summary = summary(id, "added to", response.header) + "\n";
    for (variable, value) in [
        ("NAME", name.as_str()),
        ("INITIAL_CLUSTER", &peers.collect::<Vec<_>>().join(",")),
        ("INITIAL_ADVERTISE_PEER_URLS", &urls.join(",")),
        ("INITIAL_CLUSTER_STATE", "existing"),
    ] {
        summary.push_str(&format!("\nETCD_{variable}={}", go::quote(value.as_bytes())));
    }
    context.printer.print(&Report::MemberAdd { response: &response, summary })
}

fn peer_urls(line: &CommandLine) -> Result<Vec<String>, CliError> {
    let urls = split_endpoints(line.flags.value("peer-urls").unwrap_or_default());
    if urls.is_empty() {
        return Err(bad_arguments("member peer urls not provided"));
    }
    let has_scheme = |url: &str| {
        let scheme = url.split_once(':').unwrap_or_default().0.to_lowercase();
        ["http", "https", "unix", "unixs"].contains(&scheme.as_str())
    };
    match urls.iter().find(|url| !has_scheme(url)) {
        Some(url) => {
            Err(error(FAILED, format!("URL scheme must be http, https, unix, or unixs: {url}")))
        }
        None => Ok(urls),
    }
}

/// Asks the leader to transfer its leadership. The leader must be among the endpoints.
pub(super) async fn move_leader<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let [target] = context.line.texts("move-leader command needs 1 argument")?;
    let target_id = find_member(context, &target).await?;
    let mut failure = None;
    for url in &context.settings.common.endpoints {
        let client = context.client.for_endpoint(url);
        match client.call::<StatusResponse>(RpcRequest::Status(StatusRequest {})).await {
            Ok(StatusResponse { header, leader, .. }) if member_id(header) == leader => {
                let request = RpcRequest::MoveLeader(MoveLeaderRequest { target_id });
                let response = client.call(request).await?;
                let summary = format!("Leadership transferred from {leader:x} to {target_id:x}");
                return context
                    .printer
                    .print(&Report::Done { response: &response, summary: summary.into() });
            }
            Ok(_) => {}
            Err(error) => failure = Some(error.into()),
        }
    }
    Err(failure.unwrap_or_else(|| {
        let endpoints = context.settings.endpoint_names.join(" ");
        bad_arguments(format!("no leader endpoint given at [{endpoints}]"))
            .hint("'endpoint status --cluster' shows the leader's endpoint")
    }))
}

pub(super) async fn downgrade<P: Platform>(
    context: &Context<'_, P>,
    command: &str,
) -> Result<(), CliError> {
    let target = || context.line.texts("TARGET_VERSION not provided");
    let (action, [version]) = match command {
        "validate" => (DowngradeAction::Validate, target()?),
        "enable" => (DowngradeAction::Enable, target()?),
        _ => (DowngradeAction::Cancel, [String::new()]),
    };
    let request = RpcRequest::Downgrade(DowngradeRequest { action: action.into(), version });
    let response: DowngradeResponse = context.client.call(request).await?;
    let summary = format!("Downgrade {command} success, cluster version {}", response.version);
    context.printer.print(&Report::Downgrade { response: &response, summary })
}

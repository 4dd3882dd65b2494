//! `member sync`: grows or shrinks the cluster to the given peer URLs. It can be repeated.

use std::time::Duration;

use quorate_core::api::v3::RpcRequest;
use quorate_core::base::url::Url;
use quorate_core::proto::cluster::{
    Member, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberRemoveRequest,
    MembersResponse,
};
use quorate_core::tools::rollout::{RolloutMember, unsafe_restart};
use quorate_shell::Platform;
use quorate_shell::join::join_all;
use tokio::time::timeout;

use super::client::Client;
use super::error::{FAILED, bad_arguments, error};
use super::members::{list, summary};
use super::report::{Printer, member_id};
use super::{Context, args};
use crate::failure::CliError;

/// How long a member may take to reach a quorum. It covers an election.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let Context { line, client, printer, .. } = context;
    let mut wanted = Vec::new();
    for argument in &line.arguments {
        wanted
            .push(Url::parse(&args::text(argument)?).map_err(|it| bad_arguments(it.to_string()))?);
    }
    if wanted.is_empty() {
        return Err(bad_arguments("member peer urls not provided"));
    }
    let Some(rollout) = line.flags.value("rollout") else {
        return change(client, *printer, &list(context, true).await?, wanted).await;
    };
    let (endpoints, responses) = healthy_members(context).await;
    // The rollout may be what repairs the cluster, so it must not depend on it.
    let Some(MembersResponse { members, .. }) = responses.first() else {
        return printer
            .line("No member serves, so there is no quorum to protect, and no member was changed");
    };
    if line.flags.value("deployed") != Some(rollout) {
        check_restarts(&wanted, members, &responses)?;
    }
    change(&client.for_member(&endpoints), *printer, members, wanted).await
}

fn has_url(member: &Member, url: &Url) -> bool {
    let mut urls = member.peer_ur_ls.iter().filter_map(|it| Url::parse(it).ok());
    urls.any(|it| it.canonical() == url.canonical())
}

/// The endpoints that reach a quorum, and their responses. The list needs no login, so a wrong
/// password cannot pass for an outage.
async fn healthy_members<P: Platform>(
    context: &Context<'_, P>,
) -> (Vec<String>, Vec<MembersResponse>) {
    let probes = context.settings.common.endpoints.iter().map(async |url| {
        let client = context.client.for_endpoint(url).without_user();
        let request = RpcRequest::MemberList(MemberListRequest { linearizable: true });
        let response: MembersResponse =
            timeout(PROBE_TIMEOUT, client.try_call(request)).await.ok()??;
        Some((url.clone(), response))
    });
    join_all(probes).await.into_iter().flatten().unzip()
}

fn check_restarts(
    wanted: &[Url],
    members: &[Member],
    healthy: &[MembersResponse],
) -> Result<(), CliError> {
    let state = |url: &Url| match members.iter().find(|it| has_url(it, url) && !it.is_learner) {
        Some(voter) if healthy.iter().any(|it| member_id(it.header) == voter.id) => {
            RolloutMember::Healthy
        }
        Some(_) => RolloutMember::Down,
        None => RolloutMember::Joining,
    };
    let Some(at) = unsafe_restart(&Vec::from_iter(wanted.iter().map(state))) else { return Ok(()) };
    let refusal = error(FAILED, format!("a restart of {} would cost the quorum", wanted[at]));
    let missing = wanted[..at].iter().filter(|url| state(url) != RolloutMember::Healthy);
    Err(missing
        .fold(refusal, |refusal, url| refusal.hint(format!("{url} is down, or does not vote")))
        .hint("nothing was changed; bring that member back or replace it, and try again"))
}

async fn change<P: Platform>(
    client: &Client<P>,
    printer: Printer,
    members: &[Member],
    mut wanted: Vec<Url>,
) -> Result<(), CliError> {
    let extra: Vec<_> =
        members.iter().filter(|it| !wanted.iter().any(|url| has_url(it, url))).collect();
    wanted.retain(|url| !members.iter().any(|member| has_url(member, url)));
    // A misspelt URL must not remove its member.
    if let (Some(url), Some(member)) = (wanted.first(), extra.first()) {
        return Err(bad_arguments(format!(
            "this would both add {url} and remove member {:x}",
            member.id
        ))
        .hint("nothing was changed; compare the URLs with 'member list'"));
    }
    for url in wanted {
        let request = MemberAddRequest { peer_ur_ls: vec![url.as_str().into()], is_learner: false };
        let added: MemberAddResponse = client.call(RpcRequest::MemberAdd(request)).await?;
        printer.line(summary(added.member.map_or(0, |it| it.id), "added to", added.header))?;
    }
    // The cluster may refuse to remove a healthy member before a dead one.
    let mut result = Ok(());
    for &Member { id, .. } in extra {
        match client
            .call::<MembersResponse>(RpcRequest::MemberRemove(MemberRemoveRequest { id }))
            .await
        {
            Ok(response) => printer.line(summary(id, "removed from", response.header))?,
            Err(error) => result = Err(error.into()),
        }
    }
    result
}

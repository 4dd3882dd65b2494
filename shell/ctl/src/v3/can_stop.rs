//! `member can-stop`: whether the cluster keeps its quorum without a member.

use std::time::Duration;

use quorate_core::api::diagnosis::StopVerdict;
use quorate_shell::Platform;
use tokio::time::{Instant, sleep};

use super::error::{FAILED, UNSUPPORTED, bad_arguments, error, silent};
use super::settings::WriteOut;
use super::{Context, args};
use crate::failure::{CliError, NOT_HEALTHY};
use crate::net::ClusterClient;
use crate::survey::survey;

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn run<P: Platform>(context: &Context<'_, P>) -> Result<(), CliError> {
    let Context { line, client, printer, settings, .. } = context;
    let settings = &settings.common;
    let member = match line.arguments.as_slice() {
        [] if settings.endpoints.len() == 1 => None,
        [member] => Some(args::text(member)?),
        _ => {
            return Err(bad_arguments("name one member")
                .hint("without a name, the command is about the member at the only endpoint"));
        }
    };
    if !matches!(printer.format, WriteOut::Simple | WriteOut::Json) {
        return Err(error(
            UNSUPPORTED,
            format!("{} not supported as output format", printer.format.name()),
        ));
    }
    let platform = client.platform();
    let cluster = ClusterClient::new(platform.clone(), settings, None, printer.console).await?;
    let user = settings.user.as_ref().and_then(|(name, it)| Some((name.as_str(), it.as_deref()?)));
    let (started, patience) = (Instant::now(), line.flags.duration("wait").unwrap_or_default());
    let mut has_reported = false;
    let verdict = loop {
        let verdict = survey(&cluster, settings, user)
            .await
            .can_stop(member.as_deref(), platform.wall())
            .map_err(|cause| bad_arguments(cause).hint("'member list' shows names and IDs"))?;
        if verdict.can_stop || started.elapsed() >= patience {
            break verdict;
        }
        if !has_reported && !verdict.obstacles.is_empty() {
            printer.console.hint(format!("waiting, because {}", verdict.obstacles.join("; ")));
            has_reported = true;
        }
        sleep(RETRY_INTERVAL).await;
    };
    printer.line(match printer.format {
        WriteOut::Json => serde_json::to_string(&verdict).map_err(|cause| error(FAILED, cause))?,
        _ => describe(&verdict),
    })?;
    if verdict.can_stop { Ok(()) } else { Err(silent(NOT_HEALTHY)) }
}

fn describe(verdict: &StopVerdict) -> String {
    verdict.obstacles.iter().fold(verdict.summary(), |text, obstacle| text + "\n- " + obstacle)
}

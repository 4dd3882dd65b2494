//! `status`: a report on whether the cluster is healthy and has room, and if not, why.

mod render;

use std::time::Duration;

use quorate_core::base::time::rfc3339::Rfc3339;
use quorate_shell::Platform;
use tokio::time::sleep;

use super::CommandRun;
use crate::failure::{CliError, NOT_HEALTHY};
use crate::net::ClusterClient;
use crate::survey::{User, survey};

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// Clears the terminal, and moves the cursor to the top.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J\x1b[3J";

pub(crate) async fn run<P: Platform>(
    cluster: &ClusterClient<P>,
    run: &CommandRun<'_>,
    user: User<'_>,
) -> Result<(), CliError> {
    let json = run.args.is_set("json");
    let watch = run.args.is_set("watch");
    loop {
        let status =
            survey(cluster, run.settings, user).await.status(cluster.platform().now().wall);
        let text = if json {
            let text = if watch {
                serde_json::to_string(&status)
            } else {
                serde_json::to_string_pretty(&status)
            };
            text.map_err(|error| CliError::new(format!("Error:  {error}\n")))? + "\n"
        } else {
            let now = cluster.platform().now().wall;
            if watch {
                run.console.send_escape(CLEAR_SCREEN);
                run.console
                    .println(Rfc3339(now.unix_nanos() / 1_000_000_000 * 1_000_000_000).to_string());
            }
            render::status(&status, now)
        };
        run.console.print(text);
        if !watch {
            let failure = CliError::with_status(NOT_HEALTHY, String::new());
            let is_healthy = status.report.well;
            return if is_healthy { Ok(()) } else { Err(failure) };
        }
        sleep(REFRESH_INTERVAL).await;
    }
}

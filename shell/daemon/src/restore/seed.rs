//! `quorate restore -seed`: makes the calls by which the core decides whether to restore.

use std::io::Write as _;
use std::ops::ControlFlow;
use std::thread;
use std::time::Duration;

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::base::http::{Call, CallResponse};
use quorate_core::tools::backup::internal::{Seed, SeedStep};
use quorate_shell::{FetchResult, FileOps as _, fetch_with_head};

use super::OPERATION;
use crate::console;
use crate::new_dir::discard_staging;
use crate::platform::{DataDir, TokioPlatform};
use crate::threads::runtime;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Continues with the `-initial-cluster` to restore, or breaks with the reason to restore nothing.
pub(super) fn decide(config: &Config) -> Result<ControlFlow<String, String>, Refusal> {
    // The command is retried without an operator, who could delete what a killed run has left.
    discard_staging(&config.data_dir, OPERATION)?;
    let mut dir = DataDir::new(config.data_dir.as_str().into());
    if Seed::has_data(|path| dir.list(path)) {
        return Ok(ControlFlow::Break(format!("{} is not empty", config.data_dir)));
    }
    let (seed, runtime) = (Seed::new(config)?, runtime()?);
    let platform = TokioPlatform::new(runtime.handle().clone(), config, None);
    let mut reported = String::new();
    loop {
        match seed.step(|call| runtime.block_on(get(&platform, call))) {
            SeedStep::Restore(list) => return Ok(ControlFlow::Continue(list)),
            SeedStep::Skip(reason) => return Ok(ControlFlow::Break(reason)),
            SeedStep::Wait(causes) if causes == reported => {}
            SeedStep::Wait(causes) => {
                console::line(format!(
                    "waiting until all founders say that they are empty: {causes}"
                ));
                reported = causes;
            }
        }
        thread::sleep(POLL_INTERVAL);
    }
}

async fn get(platform: &TokioPlatform, call: &Call) -> Result<CallResponse, String> {
    let (mut head, mut body) = (Err("no response".to_owned()), Vec::new());
    match fetch_with_head(platform, call, |it| head = Ok(it), |it| body.write_all(it)).await {
        FetchResult::Whole => Ok(CallResponse { body: body.into(), ..head? }),
        FetchResult::Refused(response) => Ok(response),
        FetchResult::Stopped(cause) => Err(cause.to_string()),
        FetchResult::Broken(cause) => Err(cause),
    }
}

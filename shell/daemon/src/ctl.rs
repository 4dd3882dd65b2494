//! `quorate ctl`: runs the client of the `quorate_ctl` crate on real connections.

use std::process::ExitCode;

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::config::Settings;
use quorate_ctl::TlsFiles;
use tokio::runtime::Runtime;

use crate::platform::TokioPlatform;
use crate::serve::runtime;

pub(crate) fn run(args: &[String]) -> Result<ExitCode, Refusal> {
    let runtime = runtime()?;
    let variables = std::env::vars_os().map(|(name, value)| {
        (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())
    });
    let future = quorate_ctl::run(args, variables.collect(), |files| platform(&runtime, files));
    let status = runtime.block_on(future);
    // A password prompt may still be blocked on standard input.
    runtime.shutdown_background();
    Ok(ExitCode::from(status))
}

/// Creates a platform that connects and verifies certificates exactly as a member does.
fn platform(runtime: &Runtime, files: &TlsFiles) -> Result<TokioPlatform, String> {
    let mut settings = Settings::new();
    for (flag, file) in [
        ("cert-file", &files.certificate),
        ("key-file", &files.key),
        ("trusted-ca-file", &files.ca),
    ] {
        if !file.is_empty() {
            settings = settings.flag(flag, file.as_str());
        }
    }
    let config =
        Config::validate(settings, TokioPlatform::random()).map_err(|refusal| refusal.message)?;
    Ok(TokioPlatform::new(runtime.handle().clone(), &config, None))
}

//! `quorate ctl`: the client. `quorate_ctl` has all of it but the connections.

use std::process::ExitCode;

use quorate_core::Config;
use quorate_core::config::Settings;
use quorate_ctl::TlsFiles;
use tokio::runtime::Runtime;

use crate::exit::refuse;
use crate::platform::TokioPlatform;
use crate::serve::runtime;

pub(crate) fn main(args: &[String]) -> ExitCode {
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(refusal) => return refuse(&refusal),
    };
    let variables = std::env::vars_os().map(|(name, value)| {
        (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())
    });
    let future = quorate_ctl::run(args, variables.collect(), |files| platform(&runtime, files));
    let status = runtime.block_on(future);
    // Someone may still be asked for a password.
    runtime.shutdown_background();
    ExitCode::from(status)
}

/// Connections as a member of the cluster makes them, with the same checks of certificates.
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

//! `quorate migrate`: checks whether a cluster can move from etcd, and finishes or reverts the move.
//!
//! [`quorate_core::tools::migrate`] judges. This module parses the command line, queries the
//! cluster with the flags and variables of `etcdctl`, and prints.

mod back;
mod finish;
mod observe;
mod render;

use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt as _;

use bytes::Bytes;
use quorate_core::base::error::Refusal;
use quorate_core::base::secret::redact;
use quorate_core::tools::migrate::{Assessment, CommandOptions, EtcdSettings, Readiness};
use quorate_shell::Platform;
use serde::Serialize;
use tokio::signal::ctrl_c;

pub use super::commands::migrate::command;
use super::commands::migrate::{BLOCKED, DEFAULT_IMAGE, FAILED, MIGRATE, USAGE};
use super::error::{bad_arguments, error, silent};
use super::settings::WriteOut;
use super::{CommandLine, Context, V3Settings};
use crate::Host;
use crate::console::Console;
use crate::failure::CliError;
use crate::password::INTERRUPTED;
use crate::settings::Environment;

/// The flags that suggested commands repeat. `--user` is repeated without its password.
const CONNECTION_FLAGS: [&str; 11] = [
    "endpoints",
    "endpoint",
    "cacert",
    "ca-file",
    "cert",
    "cert-file",
    "key",
    "key-file",
    "insecure-transport",
    "insecure-skip-tls-verify",
    "discovery-srv",
];

/// Runs `quorate migrate` with the arguments after its name, and returns the exit status.
pub async fn run(args: Vec<OsString>, variables: Vec<(String, String)>, host: &impl Host) -> u8 {
    let console = Console::new();
    let Err(failure) = start(args, variables, host, console).await else {
        return 0;
    };
    let failure = failure.of_own_command();
    console.eprint(failure.text());
    failure.status
}

async fn start(
    args: Vec<OsString>,
    variables: Vec<(String, String)>,
    host: &impl Host,
    console: Console,
) -> Result<(), CliError> {
    let usage = |error| CliError { status: USAGE, ..error };
    let words: Vec<Bytes> = args.into_iter().map(|arg| arg.into_vec().into()).collect();
    let line = CommandLine::parse_below(&MIGRATE, &words).map_err(usage)?;
    let command = line.path.get(1).map(|command| command.name);
    if command.is_none() || line.global.is_set("help") {
        console.print(super::help(&line));
        return Ok(());
    }
    let environment = Environment::new(variables.clone());
    let mut settings = V3Settings::new(&line.global, &environment).map_err(usage)?;
    if !matches!(settings.format, WriteOut::Simple | WriteOut::Json) {
        return Err(error(USAGE, "unsupported output format").hint("use simple or json"));
    }
    let takes_settings = command != Some("finish");
    let has_etcd_command = takes_settings && line.separator == Some(0);
    if !line.arguments.is_empty() && !has_etcd_command {
        let unexpected = error(USAGE, format!("quorate {} takes no arguments", line.name()));
        let hint = match takes_settings {
            true => "put -- before etcd's command line",
            false => "see 'quorate migrate finish --help'",
        };
        return Err(unexpected.hint(hint));
    }
    let given = etcd_settings(&line, variables).map_err(usage)?;
    if command == Some("back") && given.is_none() {
        return Err(error(USAGE, "quorate migrate back needs the settings of this member's etcd")
            .hint("pass --manifest, --config-file, or etcd's command line after --"));
    }
    super::check_readable(&settings.common.tls).map_err(usage)?;
    let failed = |error: CliError| match error.status {
        BLOCKED | INTERRUPTED => error,
        _ => CliError { status: FAILED, ..error },
    };
    let (client, _) = super::connect(&mut settings, host, console).await.map_err(failed)?;
    let printer = super::printer(&settings, console);
    let context =
        Context { line: &line, settings: &settings, environment: &environment, client, printer };
    let work = async {
        match (command, &given) {
            (Some("finish"), _) => finish::run(&context).await,
            (Some("back"), Some(given)) => back::run(&context, given).await,
            _ => check(&context, given.as_ref()).await,
        }
    };
    tokio::select! {
        biased;
        result = work => result.map_err(failed),
        _ = ctrl_c() => Err(silent(INTERRUPTED)),
    }
}

async fn check<P: Platform>(
    context: &Context<'_, P>,
    given: Option<&EtcdSettings>,
) -> Result<(), CliError> {
    let Context { line, client, printer, .. } = context;
    let observation = observe::cluster(context, !line.flags.is_set("skip-hashes")).await?;
    let mut options = CommandOptions::default();
    options.connection_flags = connection_flags(line);
    options.image = line.flags.value("image").unwrap_or(DEFAULT_IMAGE).trim().to_owned();
    let assessment = Assessment::of(&observation, given, &options);
    match printer.format {
        WriteOut::Json => print_json(context, &assessment)?,
        _ => printer.line(render::assessment(&assessment, client.platform().wall()).trim_end())?,
    }
    if assessment.verdict == Readiness::Blocked { Err(silent(BLOCKED)) } else { Ok(()) }
}

fn print_json<P>(context: &Context<'_, P>, value: &impl Serialize) -> Result<(), CliError> {
    let text = serde_json::to_string_pretty(value).map_err(|cause| error(FAILED, cause))?;
    context.printer.line(text)
}

/// Reads the settings of an etcd member, if the command line names any.
fn etcd_settings(
    line: &CommandLine,
    variables: Vec<(String, String)>,
) -> Result<Option<EtcdSettings>, CliError> {
    let refused = |refusal: Refusal| {
        refusal.hints.iter().fold(bad_arguments(&refusal.message), CliError::hint)
    };
    let read = |path: &str| {
        fs::read(path).map_err(|cause| bad_arguments(format!("cannot read {path}: {cause}")))
    };
    let words = line.separator.map(|_| line.to_v2_args().arguments);
    let mut settings = match (line.flags.value("manifest"), line.flags.value("config-file"), words)
    {
        (None, None, None) => return Ok(None),
        (Some(path), None, None) => {
            EtcdSettings::from_manifest(path, &read(path)?).map_err(refused)?
        }
        (None, Some(path), None) => {
            EtcdSettings::from_command_line(&[format!("--config-file={path}")], [])
        }
        (None, None, Some(words)) => EtcdSettings::from_command_line(&words, variables),
        _ => {
            return Err(bad_arguments("etcd's settings are given twice")
                .hint("use only one of --manifest, --config-file and --"));
        }
    };
    if let Some(path) = settings.config_file().map(str::to_owned) {
        settings.load_config_file(&path, &read(&path)?).map_err(refused)?;
    }
    Ok(Some(settings))
}

/// The given flags that lead to the cluster, without passwords.
fn connection_flags(line: &CommandLine) -> Vec<String> {
    let given = CONNECTION_FLAGS.iter().flat_map(|name| {
        line.global.values(name).map(move |value| format!("--{name}={}", redact(value)))
    });
    let user = line.global.value("user").or_else(|| line.global.value("username"));
    let user = user.and_then(|user| user.split(':').next());
    given.chain(user.map(|name| format!("--user={name}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(text: &str) -> CommandLine {
        let words: Vec<Bytes> = text.split(' ').map(|word| word.to_owned().into()).collect();
        CommandLine::parse_below(&MIGRATE, &words).unwrap()
    }

    #[test]
    fn suggested_commands_repeat_the_connection_without_passwords() {
        let line =
            line("check -o json --user root:secret --endpoints http://a:secret@b:1 -cacert ca");
        let flags = connection_flags(&line).join(" ");
        assert!(flags.ends_with("@b:1 --cacert=ca --user=root") && !flags.contains("secret"));
    }

    #[test]
    fn settings_from_two_sources_are_refused() {
        let refused = etcd_settings(&line("check --manifest a -- etcd"), Vec::new()).unwrap_err();
        assert!(refused.text().contains("given twice"), "{refused:?}");
    }
}

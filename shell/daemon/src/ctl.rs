//! Runs the client of the `quorate_ctl` crate on real connections.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use bytes::Bytes;
use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::base::tls::TlsRole;
use quorate_core::config::Settings;
use quorate_core::state::v3::keyspace::KeyspaceImage;
use quorate_core::tools::backup::BackupHeader;
use quorate_core::tools::backup::continuous::{HistoryReader, RestorePoint};
use quorate_ctl::{Host, ProgramName, TlsFiles};
use tokio::runtime::Runtime;

use crate::platform::{EndpointTls, TokioPlatform};
use crate::repository::Repository;
use crate::threads::runtime;
use crate::{arguments, flags, mmap, restore};

/// Whether the binary was called through a link named `etcdctl` or `etcdutl`.
pub(crate) fn is_called_as_etcdctl() -> bool {
    link_name().is_some()
}

fn link_name() -> Option<ProgramName> {
    let program = arguments::original().next().unwrap_or_default();
    match Path::new(&program).file_name().and_then(OsStr::to_str) {
        Some("etcdctl") => Some(ProgramName::Etcdctl),
        Some("etcdutl") => Some(ProgramName::Etcdutl),
        _ => None,
    }
}

/// Runs the client with the arguments of this process. Keys and values need not be UTF-8.
pub(crate) fn run(program: ProgramName) -> Result<ExitCode, Refusal> {
    let program = link_name().unwrap_or(program);
    let skipped = if program == ProgramName::QuorateCtl { 2 } else { 1 };
    run_client(skipped, async |args, variables, host| {
        quorate_ctl::run(program, args, variables, host).await
    })
}

/// Runs `quorate migrate`, which connects as the client does.
pub(crate) fn migrate() -> Result<ExitCode, Refusal> {
    run_client(2, async |args, variables, host| quorate_ctl::migrate(args, variables, host).await)
}

/// Runs `client` with the arguments after the first `skipped`, and with the environment.
fn run_client(
    skipped: usize,
    client: impl AsyncFnOnce(Vec<OsString>, Vec<(String, String)>, &Binary) -> u8,
) -> Result<ExitCode, Refusal> {
    let host = Binary { runtime: runtime()? };
    let mut args: Vec<_> = arguments::original().collect();
    if skipped > 1 {
        flags::move_command_first(&mut args[1..]);
    }
    let args = args.into_iter().skip(skipped);
    let variables = std::env::vars_os().map(|(name, value)| {
        (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())
    });
    let status = host.runtime.block_on(client(args.collect(), variables.collect(), &host));
    // A password prompt may still be blocked on standard input.
    host.runtime.shutdown_background();
    Ok(ExitCode::from(status))
}

struct Binary {
    runtime: Runtime,
}

impl Host for Binary {
    type Platform = TokioPlatform;

    fn platform(&self, tls: &TlsFiles) -> Result<TokioPlatform, String> {
        platform(&self.runtime, tls)
    }

    fn map(&self, file: &File) -> io::Result<Bytes> {
        mmap::map(file)
    }

    fn read_backup(
        &self,
        path: &str,
        identities: &[&str],
        point: RestorePoint,
    ) -> Result<(BackupHeader, KeyspaceImage), Refusal> {
        Repository::read_from(path, identities, |it| restore::keys::read(it, path, point))
    }

    fn read_history(
        &self,
        path: &str,
        identities: &[&str],
        reader: HistoryReader<'_>,
    ) -> Result<(), Refusal> {
        Repository::read_from(path, identities, |it| restore::keys::read_history(it, path, reader))
    }

    fn temp_dir(&self) -> PathBuf {
        restore::temp_dir()
    }

    fn restore(&self, args: Vec<OsString>) -> Result<Vec<String>, Refusal> {
        // Like etcdctl, this ignores the variables of a member.
        restore::run(&flags::parse(["restore".into()].into_iter().chain(args), [])?)
    }
}

/// Creates a platform that connects and verifies certificates exactly as a member does.
pub(crate) fn platform(runtime: &Runtime, files: &TlsFiles) -> Result<TokioPlatform, String> {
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
    // The platform reads the files of its settings only once, so they may be pipes.
    let files = TlsFiles { skip_verification: files.skip_verification, ..TlsFiles::default() };
    EndpointTls { role: TlsRole::Client, files, server_name: None }.install();
    Ok(TokioPlatform::new(runtime.handle().clone(), &config, None))
}

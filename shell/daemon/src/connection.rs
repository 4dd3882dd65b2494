//! Gives `backup`, `join` and `discovery` the connection flags and variables of the client.
//!
//! A connection flag overrides a command's own spelling, such as `-trusted-ca-file`. That spelling
//! overrides the `ETCDCTL_*` variable, which may have been exported for another cluster.

use std::io::{IsTerminal as _, stdin};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_core::base::error::Refusal;
use quorate_core::base::tls::TlsRole;
use quorate_core::config::ValueSource;
use quorate_core::config::root_password::trim_password;
use quorate_core::tools::client::check_endpoints_beside_ca;
use quorate_ctl::{Connection, TlsFiles, prompt_on_terminal, with_host};

use crate::environment::read_variable;
use crate::flags::{Command, CommandLine, connection_flags};
use crate::platform::EndpointTls;
use crate::{backup, ctl, threads};

/// The flags of a member with which `backup` and `join` connect, unless a connection flag is given.
const OWN_TLS_FLAGS: [&str; 3] = ["trusted-ca-file", "cert-file", "client-cert-file"];

/// Installs the TLS settings, and rewrites two flags for the command: `endpoints` has whole URLs,
/// and `user` is `NAME:PASSWORD`.
pub(crate) fn resolve(cli: &mut CommandLine) -> Result<(), Refusal> {
    // These two parse their endpoints themselves.
    if let (Command::Gateway | Command::GrpcProxy, Some(list)) =
        (&cli.command, cli.subcommand_flag("endpoints"))
    {
        cli.set_subcommand_flag("endpoints", Some(with_hosts(list)));
    }
    let (role, variables) = match cli.command {
        Command::Backup => (TlsRole::Client, variables("backup")),
        _ if cli.joins() => (TlsRole::Client, variables("join")),
        // A stray variable must not move the service's tokens to another store.
        Command::Discovery => (TlsRole::Public, Vec::new()),
        _ => return Ok(()),
    };
    let is_given = |flag: &str| {
        cli.subcommand_flag(flag).is_some() || variables.iter().any(|it| it.0 == variable(flag))
    };
    let (has_endpoints, has_domain) = (is_given("endpoints"), is_given("discovery-srv"));
    let has_own_tls = cli.command != Command::Discovery
        && OWN_TLS_FLAGS
            .iter()
            .any(|flag| cli.settings.text(flag).is_some_and(|it| !it.is_empty()));
    let given = |flag: &str| match flag {
        // A command's own spellings ask for TLS, as `--cacert` and `--cert` do.
        "insecure-transport" if has_own_tls => Some("false"),
        _ => cli.subcommand_flag(flag).filter(|value| !value.is_empty()),
    };
    let connection = Connection::new(given, variables)?;
    let mut endpoints = match cli.subcommand_flag("endpoints") {
        // A password may contain a comma, and only the command's own parser redacts that.
        Some(text)
            if text.is_empty() || text.contains('@') || cli.command == Command::Discovery =>
        {
            with_hosts(text)
        }
        _ if has_endpoints || cli.command == Command::Backup => connection.endpoints().join(","),
        _ => return Ok(()),
    };
    if has_domain {
        let runtime = threads::runtime()?;
        let platform = ctl::platform(&runtime, &TlsFiles::default()).map_err(Refusal::new)?;
        let found = runtime.block_on(connection.discover(&platform))?;
        if !found.is_empty() {
            endpoints = found.join(",");
        }
    }
    let login = login(cli, &connection, &endpoints)?;
    if let (Some(ca), Some(listed)) = (ca_flag(cli), cli.subcommand_flag("endpoints")) {
        let has_own_user =
            cli.command == Command::Backup && read_variable(backup::USER_VARIABLE).is_some();
        check_endpoints_beside_ca(ca, listed, login.is_some() || has_own_user)?;
    }
    match login {
        Some(login) if cli.command == Command::Discovery && !endpoints.contains('@') => {
            let [name, password] =
                login.each_ref().map(|it| utf8_percent_encode(it, NON_ALPHANUMERIC));
            endpoints = endpoints.replace("://", &format!("://{name}:{password}@"));
        }
        login => cli.set_subcommand_flag("user", login.map(|login| login.join(":"))),
    }
    cli.set_subcommand_flag("endpoints", Some(endpoints));
    for flag in ["dial-timeout", "command-timeout"] {
        if cli.subcommand_flag(flag).is_some() {
            cli.notices.push(format!("--{flag} has no effect: this command has its own timeouts"));
        }
    }
    let files = tls_files(cli, connection.tls().clone());
    // Otherwise, the hints in a server's log keep naming the server's flags.
    if cli.command == Command::Backup || files != TlsFiles::default() {
        EndpointTls { role, files, server_name: connection.server_name() }.install();
    }
    Ok(())
}

/// Returns the flag on the command line that names the CA of the endpoints. In `join`,
/// `-trusted-ca-file` is none: it configures the new member, whose peers may not have TLS yet.
fn ca_flag(cli: &CommandLine) -> Option<&'static str> {
    let has = |flag| cli.subcommand_flag(flag).is_some_and(|file| !file.is_empty());
    let own = cli.settings.given("trusted-ca-file").filter(|it| !it.text.is_empty());
    let has_own = own.is_some_and(|it| it.source == ValueSource::Flag);
    let flags = [
        ("--cacert", has("cacert")),
        ("-endpoints-ca-file", has("endpoints-ca-file")),
        ("-trusted-ca-file", has_own && cli.command == Command::Backup),
    ];
    flags.into_iter().find_map(|(flag, is_given)| is_given.then_some(flag))
}

fn with_hosts(list: &str) -> String {
    list.split(',').map(with_host).collect::<Vec<_>>().join(",")
}

fn variable(flag: &str) -> String {
    format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))
}

/// Reads the variables of a command's connection flags.
fn variables(command: &str) -> Vec<(String, String)> {
    let flags = connection_flags(command).map(|flag| flag.name).chain(["endpoints"]);
    flags.map(variable).filter_map(|name| read_variable(&name).map(|it| (name, it))).collect()
}

/// Returns the name and password that the connection flags or their variables ask for.
fn login(
    cli: &CommandLine,
    connection: &Connection,
    endpoints: &str,
) -> Result<Option<[String; 2]>, Refusal> {
    let flag = cli.subcommand_flag("user");
    // `join` cannot log in at a Unix socket.
    let ignores_variable = endpoints.contains('@')
        || cli.joins() && endpoints.starts_with("unix")
        || cli.command == Command::Backup && read_variable(backup::USER_VARIABLE).is_some();
    let Some((name, password)) = connection.user().filter(|_| flag.is_some() || !ignores_variable)
    else {
        return Ok(None);
    };
    // A variable that is meant for interactive use must not stop a service or a timer.
    if flag.is_none() && password.is_none() && !stdin().is_terminal() {
        return Ok(None);
    }
    let password = password.or_else(prompt_on_terminal).ok_or_else(|| {
        Refusal::new("the user of --user or ETCDCTL_USER has no password")
            .hint("use the form NAME:PASSWORD")
    })?;
    Ok(Some([name, trim_password(&password).to_owned()]))
}

/// Drops the values of variables that one of the command's own spellings overrides.
fn tls_files(cli: &CommandLine, mut files: TlsFiles) -> TlsFiles {
    let is_overridden = |flag: &str, own: &str| {
        cli.subcommand_flag(flag).is_none() && cli.settings.given(own).is_some()
    };
    if is_overridden("cacert", "trusted-ca-file") {
        files.ca.clear();
    }
    if is_overridden("cert", if cli.joins() { "client-cert-file" } else { "cert-file" }) {
        files.certificate.clear();
        files.key.clear();
    }
    files.skip_verification &= !is_overridden("insecure-skip-tls-verify", "trusted-ca-file");
    files
}

//! The connection flags of `etcdctl`, for commands that the client does not parse.

use quorate_core::config::Flag;
use quorate_core::config::grammar::Grammar;

const fn text(name: &'static str, value: &'static str, help: &'static str) -> Flag {
    Flag::new(name, value, Grammar::Text, "", help)
}

const fn switch(name: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag::new(name, "", Grammar::Bool, default, help)
}

/// Each command defines `-endpoints` itself, because the default differs.
static COMMON: [Flag; 9] = [
    text("cacert", "FILE", "CAs that verify the certificates of the endpoints."),
    text("cert", "FILE", "Certificate to present to the endpoints."),
    text("key", "FILE", "Private key of --cert."),
    text("user", "NAME[:PASSWORD]", "User to log in as. A terminal prompts for the password."),
    text("password", "PASSWORD", "Password, if --user has only the name."),
    switch("insecure-skip-tls-verify", "false", "Accept any certificate of an endpoint."),
    switch("insecure-transport", "true", "If false, endpoints without a scheme use TLS."),
    text("dial-timeout", "DURATION", "Has no effect on this command."),
    text("command-timeout", "DURATION", "Has no effect on this command."),
];

/// A server lacks these, because its `-discovery-srv` names peers.
static SRV: [Flag; 3] = [
    text("discovery-srv", "DOMAIN", "Domain whose SRV records list the endpoints."),
    text("discovery-srv-name", "NAME", "Suffix of the service in these records."),
    switch("insecure-discovery", "true", "Accept SRV records of endpoints without TLS."),
];

/// Returns the connection flags of the command with this name.
pub(crate) fn connection_flags(command: &str) -> impl Iterator<Item = &'static Flag> + use<> {
    let tables: [&'static [Flag]; 2] = match command {
        "backup" => [&COMMON, &SRV],
        "join" | "discovery" => [&COMMON, &[]],
        _ => [&[], &[]],
    };
    tables.into_iter().flatten()
}

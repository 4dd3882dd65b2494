//! The flags for TLS.

use crate::config::Flag;
use crate::config::grammar::Grammar;

const fn file(name: &'static str, help: &'static str) -> Flag {
    Flag::text(name, "FILE", help)
}

const fn version(name: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag::new(name, "VERSION", Grammar::OneOf(&["TLS1.2", "TLS1.3"]), default, help)
}

/// The TLS flags. Files are in PEM format, and are reloaded when they change or on SIGHUP.
pub const SECURITY: &[Flag] = &[
    file("cert-file", "Path to the certificate for client traffic, including its chain."),
    file("key-file", "Path to the private key of -cert-file."),
    file(
        "client-cert-file",
        "Path to the certificate for connections to client URLs (default: -cert-file).",
    ),
    file("client-key-file", "Path to the private key of -client-cert-file."),
    Flag::switch(
        "client-cert-auth",
        "Require clients to present a certificate from a CA in -trusted-ca-file, and take its \
         common name as their user. Needs an https listen URL.",
    ),
    file(
        "client-crl-file",
        "Path to the certificate revocation lists (CRLs). Clients with a revoked certificate are \
         rejected.",
    ),
    Flag::text(
        "client-cert-allowed-cn",
        "NAME,...",
        "Accept only clients whose certificate has one of these common names.",
    ),
    Flag::text(
        "client-cert-allowed-hostname",
        "HOST,...",
        "Accept only clients whose certificate is valid for one of these hosts.",
    ),
    file(
        "trusted-ca-file",
        "Path to the trusted CAs for clients. If the client port has a certificate, clients must \
         present one too.",
    ),
    file(
        "ca-file",
        "Deprecated: use -trusted-ca-file with -client-cert-auth, which has the same effect.",
    ),
    Flag::switch(
        "auto-tls",
        "Use a self-signed certificate for client traffic, kept in fixtures/client in the data \
         directory.",
    ),
    file("peer-cert-file", "Path to the certificate for peer traffic, including its chain."),
    file("peer-key-file", "Path to the private key of -peer-cert-file."),
    file(
        "peer-client-cert-file",
        "Path to the certificate for connections to other members (default: -peer-cert-file).",
    ),
    file("peer-client-key-file", "Path to the private key of -peer-client-cert-file."),
    Flag::switch(
        "peer-client-cert-auth",
        "Require other members to present a certificate from a CA in -peer-trusted-ca-file that is \
         valid for one of their peer URLs. Needs an https listen URL.",
    ),
    file(
        "peer-crl-file",
        "Path to the certificate revocation lists (CRLs). Members with a revoked certificate are \
         rejected.",
    ),
    Flag::text(
        "peer-cert-allowed-cn",
        "NAME,...",
        "Accept only members whose certificate has one of these common names.",
    ),
    Flag::text(
        "peer-cert-allowed-hostname",
        "HOST,...",
        "Accept only members whose certificate is valid for one of these hosts.",
    ),
    file(
        "peer-trusted-ca-file",
        "Path to the trusted CAs for members (default: those of the system). If the peer port has \
         a certificate, members must present one too.",
    ),
    file(
        "peer-ca-file",
        "Deprecated: use -peer-trusted-ca-file with -peer-client-cert-auth, which has the same \
         effect.",
    ),
    Flag::switch(
        "peer-auto-tls",
        "Use a self-signed certificate for peer traffic, kept in fixtures/peer in the data \
         directory. The certificates of other members are not verified.",
    ),
    Flag::count(
        "self-signed-cert-validity",
        "1",
        "Validity of a new certificate of -auto-tls or -peer-auto-tls, in years.",
    ),
    Flag::text(
        "cipher-suites",
        "NAME,...",
        "List of TLS 1.2 cipher suites in order of preference, by their names in Go, separated by \
         commas (default: all secure ones).",
    ),
    version("tls-min-version", "TLS1.2", "Lowest version of TLS: 'TLS1.2' or 'TLS1.3'."),
    version(
        "tls-max-version",
        "",
        "Highest version of TLS: 'TLS1.2' or 'TLS1.3' (default: the latest).",
    ),
    Flag::switch(
        "peer-skip-client-san-verification",
        "Accept a connecting member whose certificate is not valid for its peer URLs.",
    ),
];

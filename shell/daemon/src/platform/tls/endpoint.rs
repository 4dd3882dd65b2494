//! The TLS settings of `--cacert` and the other connection flags.
//!
//! They apply only to connections that a command opens to its endpoints. So in `quorate join`, they
//! never change which clients the new member trusts.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use quorate_core::base::tls::TlsRole;
use quorate_ctl::TlsFiles;

/// A process runs one command, which may create several platforms.
static CURRENT: ArcSwapOption<EndpointTls> = ArcSwapOption::const_empty();

/// Overrides the settings of one role for outgoing connections.
#[derive(Debug)]
pub(crate) struct EndpointTls {
    pub(crate) role: TlsRole,
    /// Where a path is empty, the role's own setting applies.
    pub(crate) files: TlsFiles,
    /// The name to verify, instead of the endpoint's host.
    pub(crate) server_name: Option<String>,
}

impl EndpointTls {
    pub(crate) fn install(self) {
        CURRENT.store(Some(Arc::new(self)));
    }

    pub(crate) fn uninstall() {
        CURRENT.store(None);
    }

    pub(super) fn current() -> Option<Arc<Self>> {
        CURRENT.load_full()
    }
}

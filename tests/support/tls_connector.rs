//! TLS for the HTTP client of the tests.
//!
//! ureq's own TLS enables the logging of rustls, which the binary must not have. So `cargo test`
//! would build rustls and all its dependents a second time.

use std::fmt;
use std::io::{self, Read as _, Write as _};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use ureq::Error;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, Either, LazyBuffers, NextTimeout, Transport,
    TransportAdapter,
};

use super::certificates::{IssuedCert, TestCa};

/// The size of each buffer, which must hold the head of a request or a response.
const BUFFER_BYTES: usize = 64 << 10;

/// Encrypts the connections to `https` URLs. With the default connector, those requests fail.
#[derive(Clone, Debug, Default)]
pub(super) struct TlsConnector(Option<Arc<ClientConfig>>);

pub(super) struct TlsTransport {
    session: StreamOwned<ClientConnection, TransportAdapter>,
    plaintext: LazyBuffers,
}

impl TlsConnector {
    /// Trusts `ca`, and presents `identity` if it is given.
    pub(super) fn new(ca: &TestCa, identity: Option<&IssuedCert>) -> Self {
        let parse = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).expect("valid PEM");
        let mut roots = RootCertStore::empty();
        roots.add(parse(&ca.pem)).expect("the CA is valid");
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .with_root_certificates(roots);
        let config = match identity {
            Some(IssuedCert { certificate, key, .. }) => {
                let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("valid PEM");
                builder.with_client_auth_cert(vec![parse(certificate)], key).expect("the key fits")
            }
            None => builder.with_no_client_auth(),
        };
        Self(Some(Arc::new(config)))
    }
}

impl<Tcp: Transport> Connector<Tcp> for TlsConnector {
    type Out = Either<Tcp, TlsTransport>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        tcp: Option<Tcp>,
    ) -> Result<Option<Self::Out>, Error> {
        let (config, tcp) = match (&self.0, tcp) {
            (Some(config), Some(tcp)) if details.needs_tls() => (Arc::clone(config), tcp),
            (_, tcp) => return Ok(tcp.map(Either::A)),
        };
        let host = details.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        // The first write completes the handshake, within the timeout of the request.
        let session = StreamOwned::new(
            ClientConnection::new(config, name).map_err(io::Error::other)?,
            TransportAdapter::new(tcp.boxed(), Arc::clone(&details.current_time)),
        );
        let plaintext = LazyBuffers::new(BUFFER_BYTES, BUFFER_BYTES);
        Ok(Some(Either::B(TlsTransport { session, plaintext })))
    }
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.plaintext
    }

    fn transmit_output(&mut self, len: usize, timeout: NextTimeout) -> Result<(), Error> {
        self.session.sock.set_timeout(timeout);
        Ok(self.session.write_all(&self.plaintext.output()[..len])?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.session.sock.set_timeout(timeout);
        let len = self.session.read(self.plaintext.input_append_buf())?;
        self.plaintext.input_appended(len);
        Ok(len != 0)
    }

    /// Only a pool asks, and no TLS client has one.
    fn is_open(&mut self) -> bool {
        false
    }

    fn is_tls(&self) -> bool {
        true
    }
}

impl fmt::Debug for TlsTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.session.conn, f)
    }
}

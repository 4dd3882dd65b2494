//! The self-signed certificates of `-auto-tls` and `-peer-auto-tls`.
//!
//! As in etcd, they are kept as `cert.pem` and `key.pem` in `fixtures/client` and `fixtures/peer` in
//! the data directory, where scripts look for them. A certificate is needed before the ports are
//! bound, and may be saved only once the directory is locked. So it is generated in memory first.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, DirBuilder};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_core::Config;
use quorate_core::base::tls::TlsRole;
use quorate_core::base::url::server_name;
use quorate_core::storage::disk_state::FIXTURES;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::UnixTime;
use rustls::sign::CertifiedKey;
use tempfile::NamedTempFile;
use tracing::{info, warn};

use super::certificate::CertInfo;
use super::files;

const CERTIFICATE_FILE: &str = "cert.pem";
const KEY_FILE: &str = "key.pem";

/// A new certificate is valid from this long ago, for clients whose clock is behind.
const CLOCK_SKEW: Duration = Duration::from_secs(60 * 60);

/// The self-signed certificates of one member.
#[derive(Debug)]
pub(super) struct SelfSigned {
    fixtures: PathBuf,
    hosts: Vec<String>,
    validity: Duration,
    identities: Mutex<BTreeMap<TlsRole, Identity>>,
}

struct Identity {
    certified: Arc<CertifiedKey>,
    /// The certificate and key in PEM, until they are saved.
    unsaved: Option<(String, String)>,
}

impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Identity").finish_non_exhaustive()
    }
}

impl SelfSigned {
    pub(super) fn new(config: &Config) -> Self {
        let network = config.network.clone();
        let urls = config.listen_client_urls.iter().chain(&config.listen_peer_urls);
        let urls = urls.chain(&config.advertise_client_urls).chain(&network.http_urls);
        let names = urls.map(|url| match url.is_unspecified() {
            true => "127.0.0.1".to_owned(),
            false => server_name(&url.canonical_host()).to_owned(),
        });
        let mut hosts: Vec<String> = names.filter(|name| name.is_ascii()).collect();
        hosts.push("localhost".to_owned());
        hosts.sort_unstable();
        hosts.dedup();
        Self {
            fixtures: Path::new(&config.data_dir).join(FIXTURES),
            hosts,
            validity: network.self_signed_validity,
            identities: Mutex::default(),
        }
    }

    /// Returns the certificate of `role`: the saved one, or a new one if that is missing or expired.
    pub(super) fn identity(
        &self,
        role: TlsRole,
        provider: &CryptoProvider,
    ) -> Result<Arc<CertifiedKey>, String> {
        let mut identities = self.identities.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(identity) = identities.get(&role) {
            return Ok(Arc::clone(&identity.certified));
        }
        let identity = match load(&self.dir(role), provider)? {
            Some(certified) => Identity { certified, unsaved: None },
            None => self.generate(provider)?,
        };
        Ok(Arc::clone(&identities.entry(role).or_insert(identity).certified))
    }

    /// Saves the certificates that were generated. The member can run without their files.
    pub(super) fn save(&self) {
        let mut identities = self.identities.lock().unwrap_or_else(PoisonError::into_inner);
        for (role, identity) in identities.iter_mut() {
            let Some((certificate, key)) = identity.unsaved.take() else { continue };
            let dir = self.dir(*role);
            match write(&dir, &certificate, &key) {
                Ok(()) => info!(
                    event = "certificate_created",
                    "created a self-signed certificate in {}",
                    dir.display()
                ),
                Err(error) => warn!(
                    event = "certificate_save_failed",
                    "cannot save the self-signed certificate in {}, so the next start creates \
                     another: {error}",
                    dir.display()
                ),
            }
        }
    }

    fn dir(&self, role: TlsRole) -> PathBuf {
        self.fixtures.join(if role == TlsRole::Peer { "peer" } else { "client" })
    }

    fn generate(&self, provider: &CryptoProvider) -> Result<Identity, String> {
        let make = || {
            let now =
                rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(UnixTime::now().as_secs());
            let mut params = CertificateParams::new(self.hosts.as_slice())?;
            params.distinguished_name.push(DnType::OrganizationName, "quorate");
            params.not_before = now - CLOCK_SKEW;
            params.not_after = now + self.validity;
            params.extended_key_usages =
                vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
            let key = KeyPair::generate()?;
            Ok((params.self_signed(&key)?, key))
        };
        let message =
            |error: &dyn Display| format!("cannot create a self-signed certificate: {error}");
        let (certificate, key) = make().map_err(|error: rcgen::Error| message(&error))?;
        let unsaved = Some((certificate.pem(), key.serialize_pem()));
        let certified = CertifiedKey::from_der(vec![certificate.into()], key.into(), provider);
        Ok(Identity { certified: Arc::new(certified.map_err(|error| message(&error))?), unsaved })
    }
}

/// Reads the certificate in `dir`, unless it is missing or has expired.
fn load(dir: &Path, provider: &CryptoProvider) -> Result<Option<Arc<CertifiedKey>>, String> {
    let [certificate, key] = [CERTIFICATE_FILE, KEY_FILE].map(|name| dir.join(name));
    if !certificate.exists() || !key.exists() {
        return Ok(None);
    }
    let loaded =
        files::load_identity(&certificate.to_string_lossy(), &key.to_string_lossy(), provider)
            .map_err(|cause| format!("{cause}. For a new certificate, delete {}", dir.display()))?;
    let info = loaded.cert.first().and_then(CertInfo::parse);
    if let Some(expired) = info.filter(|info| info.not_after < UnixTime::now().as_secs()) {
        warn!(
            event = "certificate_replaced",
            "{} expired at {}, and is replaced",
            certificate.display(),
            expired.expiry()
        );
        return Ok(None);
    }
    Ok(Some(loaded))
}

/// Writes both files. After a crash, there is either no certificate or a matching pair.
fn write(dir: &Path, certificate: &str, key: &str) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let sync_dir = || fs::File::open(dir)?.sync_all();
    if fs::remove_file(dir.join(CERTIFICATE_FILE)).is_ok() {
        sync_dir()?;
    }
    for (name, text) in [(KEY_FILE, key), (CERTIFICATE_FILE, certificate)] {
        // A temporary file has mode 0600.
        let mut file = NamedTempFile::new_in(dir)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(dir.join(name))?;
        sync_dir()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_core::config::Settings;

    use super::*;

    /// Starts a member in `dir`, and returns its client certificate.
    fn start(dir: &Path, validity: Option<Duration>) -> Result<Arc<CertifiedKey>, String> {
        let settings = Settings::new().flag("data-dir", dir.to_str().unwrap());
        let settings = settings.flag("self-signed-cert-validity", "3");
        let mut certificates = SelfSigned::new(&Config::validate(settings, [0; 32]).unwrap());
        certificates.validity = validity.unwrap_or(certificates.validity);
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let identity = certificates.identity(TlsRole::Client, &provider)?;
        certificates.save();
        Ok(identity)
    }

    #[test]
    fn certificate_is_kept_until_it_expires() {
        let dir = tempfile::tempdir().unwrap();
        let expired = start(dir.path(), Some(Duration::ZERO)).unwrap();
        let info = |identity: &CertifiedKey| CertInfo::parse(&identity.cert[0]).unwrap();
        while info(&expired).not_after >= UnixTime::now().as_secs() {
            std::thread::sleep(Duration::from_millis(50));
        }
        let renewed = start(dir.path(), None).unwrap();
        let seconds = info(&renewed).not_after - info(&renewed).not_before - CLOCK_SKEW.as_secs();
        assert_eq!(seconds, 3 * 365 * 24 * 60 * 60);
        assert_eq!(start(dir.path(), None).unwrap().cert, renewed.cert);

        fs::write(dir.path().join("fixtures/client/key.pem"), "damaged").unwrap();
        assert!(start(dir.path(), None).unwrap_err().contains("For a new certificate, delete"));
    }
}

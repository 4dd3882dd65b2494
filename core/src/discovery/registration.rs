//! A member's registration with a discovery service, and its record in the data directory.
//!
//! The record is durable before the member registers. So a restarted member recognizes its own
//! registration, and a member with an empty directory cannot claim it.

use alloc::string::{String, ToString as _};

use serde::{Deserialize, Serialize};

use super::DiscoveryToken;
use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::failure::Failure;
use crate::base::id::MemberId;
use crate::base::secret::redact;
use crate::state::cluster::list::InitialCluster;
use crate::storage::disk_state::REGISTRATION;

const FILE: SmallFile = SmallFile { path: REGISTRATION, magic: b"QUORDISC", version: 1 };

/// A registration with a discovery service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The token: its URL in v2 discovery.
    pub token: String,
    /// The key: the ID of the member under that token, in hexadecimal.
    pub key: String,
    /// The value: `NAME=URL` pairs separated by commas.
    pub value: String,
}

/// The local member, while it registers.
#[derive(Clone, Debug)]
pub(super) struct Registrant {
    pub(super) name: String,
    pub(super) registration: Registration,
    /// The registration that an earlier process persisted.
    pub(super) recorded: Option<Registration>,
    /// Whether a matching key in the service may be this member's own: an earlier process persisted
    /// the registration, or this process sent it and got no "key exists" error.
    pub(super) may_own_key: bool,
}

impl Registration {
    /// Creates the registration of the only member in `local`.
    pub fn new(token: &DiscoveryToken, local: &InitialCluster) -> Self {
        let urls = local.iter().next().map(|(_, urls)| urls).unwrap_or_default();
        let key = MemberId::derive(urls, token.as_str()).to_string();
        Self { token: token.as_str().into(), key, value: local.expose() }
    }

    /// Decodes the record in the data directory.
    ///
    /// # Errors
    /// The format is newer, or the file is corrupt.
    pub fn decode(file: &[u8]) -> Result<Self, Failure> {
        serde_json::from_slice(FILE.decode(file)?).map_err(|_| FILE.damage())
    }

    /// Starts an atomic write of the record, which has no passwords.
    pub fn write(&self, ops: &mut DiskOps) -> AtomicWrite {
        let content = serde_json::to_vec(&self.redacted()).expect("strings can be encoded as JSON");
        FILE.write(&content, ops)
    }

    /// The registration without the passwords in its URLs. It is still unique, because the key is
    /// derived from the full URLs. Releases up to 0.9.2 recorded the passwords, so comparisons with a
    /// record must redact both sides.
    pub(super) fn redacted(&self) -> Self {
        let [token, value] = [&self.token, &self.value].map(|text| redact(text).into_owned());
        Self { token, key: self.key.clone(), value }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::disk::mock::MockDisk;
    use crate::base::rng::{Rng, RngStream};
    use crate::discovery::DiscoveryClient;

    #[test]
    fn record_round_trips_and_other_content_is_rejected() {
        let token = DiscoveryToken::parse("http://h/t").unwrap();
        let local = InitialCluster::parse("a=http://b:1,a=http://a:1").unwrap();
        let registration = Registration::new(&token, &local);
        assert_eq!(registration.value, "a=http://a:1,a=http://b:1");
        let content = serde_json::to_vec(&registration).unwrap();
        assert_eq!(Registration::decode(&FILE.encode(&content)), Ok(registration));
        assert_eq!(Registration::decode(&FILE.encode(b"{}")), Err(FILE.damage()));
    }

    #[test]
    fn key_is_the_member_id_derived_from_the_whole_token_url() {
        // These are the keys that etcd registered in captured traffic.
        let url = "http://127.0.2.1:21501/v2/keys/discovery/";
        for (token, member, key) in [
            (
                "6c007a14875d53d9bf0ef5a6fc0257c817f0fb83",
                "infra0=http://127.0.1.10:21380",
                "7bf9b203ef3c6525",
            ),
            ("dup", "infra0=http://127.0.1.10:21380", "e4adf7bc27bb0a7"),
            ("dup/", "infra0=http://127.0.1.10:21380", "5263049805bd6e72"),
        ] {
            let token = DiscoveryToken::parse(&(String::from(url) + token)).unwrap();
            let local = InitialCluster::parse(member).unwrap();
            assert_eq!(Registration::new(&token, &local).key, key);
        }
    }

    #[test]
    fn record_has_no_password_and_resumes_like_a_released_one() {
        let token = |text: &str| DiscoveryToken::parse(text).unwrap();
        let local = InitialCluster::parse("a=http://peer:hunter2@a:1").unwrap();
        let url = "http://user:hunter2@h/t";
        let released = Registration::new(&token(url), &local);

        let (mut ops, mut disk) = (DiskOps::default(), MockDisk::default());
        let mut write = released.write(&mut ops);
        disk.submit(&mut ops);
        while let Some(done) = disk.run_all().pop() {
            write.done(done.ticket, &mut ops);
            disk.submit(&mut ops);
        }
        let file = disk.read(REGISTRATION);
        assert!(!String::from_utf8_lossy(&file).contains("hunter2"));

        for record in [Registration::decode(&file).unwrap(), released] {
            let resumes = |url| {
                let rng = Rng::new([0; 32], RngStream::Boot);
                let client =
                    DiscoveryClient::new(token(url), None, "dir".into(), rng, Default::default());
                client.member(&local, Some(record.clone())).unwrap().to_record().is_none()
            };
            assert!(resumes(url) && !resumes("http://user:other@h/t"), "{record:?}");
        }
    }
}

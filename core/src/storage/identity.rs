//! The identity file of a data directory, by which peers detect lost or outdated data.
//!
//! A member persists its incarnation, the random ID of its data directory, before it sends
//! anything. So its peers can detect a wiped directory. Each start adds a boot ID, so they can also
//! detect an older copy of the directory. The flag `behind` records that the member has lost data.

use alloc::vec::Vec;

use super::disk_state::IDENTITY;
use crate::base::disk::{AtomicWrite, DiskOps, SmallFile};
use crate::base::failure::{Failure, FailureKind};
use crate::state::cluster::boots::BootHistory;
use crate::state::cluster::identity::{Identity, Incarnation};

const FILE: SmallFile = SmallFile { path: IDENTITY, magic: b"QUORIDNT", version: 2 };

/// The same content in a format that earlier releases refuse. They know nothing of migrations, and
/// would write entries at which etcd exits. A directory keeps this format after the migration,
/// because they would replay its log by other rules.
const MIGRATING_FILE: SmallFile = SmallFile { version: 3, ..FILE };

/// The format that releases before 0.10 refuse, because they would skip the entries of the safeguards.
const SAFEGUARDED_FILE: SmallFile = SmallFile { version: 4, ..FILE };

const INCARNATION_LEN: usize = 16;

/// The flags in the byte after the incarnation. Only [`SAFEGUARDED_FILE`] has the second one.
const DATA_LOST: u8 = 1;
const MIGRATING: u8 = 2;

impl Identity {
    /// Returns the identity of a new data directory. `entropy` comes from the platform.
    pub(crate) fn first(entropy: &[u8; 32]) -> Self {
        let boots = BootHistory::first(entropy);
        Self { incarnation: Incarnation::new(entropy), boots, behind: false, has_safeguards: false }
    }

    /// Returns the identity for the next start. `before` is the content of the identity file, or
    /// `None` at the first start.
    ///
    /// # Errors
    /// The file has a newer format, or is damaged.
    pub fn next(before: Option<&[u8]>, entropy: &[u8; 32]) -> Result<Self, Failure> {
        let Some(file) = before else { return Ok(Self::first(entropy)) };
        let damaged = || FILE.damage().with_kind(FailureKind::DamagedIdentity);
        let content = SAFEGUARDED_FILE
            .decode(file)
            .map_err(|failure| if failure.is_damage() { damaged() } else { failure })?;
        let (incarnation, rest) =
            content.split_first_chunk::<INCARNATION_LEN>().ok_or_else(damaged)?;
        let incarnation = Incarnation::from_bytes(*incarnation);
        // Version 1 stores only the incarnation.
        let Some((flags, boots)) = rest.split_first() else {
            return Ok(Self { incarnation, ..Self::first(entropy) });
        };
        let boots = boots.try_into().map(BootHistory::from_bytes).map_err(|_| damaged())?;
        Ok(Self {
            incarnation,
            boots: boots.next(entropy),
            behind: flags & DATA_LOST != 0,
            has_safeguards: SAFEGUARDED_FILE.has_version(file, SAFEGUARDED_FILE.version),
        })
    }

    /// Writes the identity file.
    pub fn write(self, ops: &mut DiskOps) -> AtomicWrite {
        if self.has_safeguards { SAFEGUARDED_FILE } else { FILE }.write(&self.content(0), ops)
    }

    /// Whether [`Self::write_migrating`] has written a file that [`Self::next`] accepts.
    pub(crate) fn is_marked_migrating(file: &[u8]) -> bool {
        let flags = SAFEGUARDED_FILE.decode(file).ok().and_then(|it| it.get(INCARNATION_LEN));
        MIGRATING_FILE.has_version(file, MIGRATING_FILE.version)
            || flags.is_some_and(|flags| flags & MIGRATING != 0)
    }

    /// Writes the identity file of a member that takes, or took, part in a migration from etcd.
    pub(crate) fn write_migrating(self, ops: &mut DiskOps) -> AtomicWrite {
        match self.has_safeguards {
            true => SAFEGUARDED_FILE.write(&self.content(MIGRATING), ops),
            false => MIGRATING_FILE.write(&self.content(0), ops),
        }
    }

    fn content(self, flags: u8) -> Vec<u8> {
        let mut content = self.incarnation.bytes().to_vec();
        content.push(if self.behind { flags | DATA_LOST } else { flags });
        content.extend_from_slice(&self.boots.bytes());
        content
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_keeps_incarnation_and_adds_boot_id() {
        let first = Identity::next(None, &[1; 32]).unwrap();
        assert_eq!((first.incarnation, first.behind), (Incarnation::new(&[1; 32]), false));
        assert_eq!(first.boots.last().number, 1);
        let file = FILE.encode(&Identity { behind: true, ..first }.content(0));
        let second = Identity::next(Some(&file), &[2; 32]).unwrap();
        assert_eq!((second.incarnation, second.behind), (first.incarnation, true));
        assert_eq!(second.boots, first.boots.next(&[2; 32]));
    }

    #[test]
    fn earlier_releases_refuse_identity_of_migrating_member() {
        let identity = Identity::next(None, &[1; 32]).unwrap();
        let file = MIGRATING_FILE.encode(&identity.content(0));
        assert!(FILE.decode(&file).unwrap_err().into_refusal().message.contains("has format 3"));
        assert!(Identity::is_marked_migrating(&file));
        assert!(!Identity::is_marked_migrating(&FILE.encode(&identity.content(0))));
        let next = Identity::next(Some(&file), &[2; 32]).unwrap();
        assert_eq!(next.incarnation, identity.incarnation);
    }

    #[test]
    fn version_1_is_read() {
        let old = SmallFile { version: 1, ..FILE };
        let identity = Identity::next(Some(&old.encode(&[7; 16])), &[1; 32]).unwrap();
        assert_eq!(identity.incarnation.bytes(), [7; 16]);
        assert_eq!(identity.boots.last().number, 1);
    }

    #[test]
    fn truncated_file_is_refused() {
        let content = Identity::next(None, &[1; 32]).unwrap().content(0);
        for len in [0, 15, 17, content.len() - 1] {
            assert!(
                Identity::next(Some(&FILE.encode(&content[..len])), &[2; 32]).is_err(),
                "{len}"
            );
        }
    }
}

//! Tries to start etcd on the directory of a Quorate member: after each change of its entries, and
//! after each crash.

use super::installation::etcd_wal_dir;
use crate::environment::etcd::{EtcdStart, Implementation};
use crate::oracles::migration::takeover_guard::{self, Ownership};
use crate::worlds::lockstep::World;
use crate::worlds::lockstep::host::TakeoverAttempt::WrongMount;

impl World {
    /// Checks what etcd would do now. `None` if the host has no directory that must keep it out.
    pub(in crate::worlds::lockstep) fn try_etcd(&mut self, number: usize) -> Option<EtcdStart> {
        let host = &mut self.hosts[number];
        let installed = host.installation.as_ref()?;
        let files = &*host.disk.files();
        let ownership = match installed.takeover {
            _ if installed.implementation == Implementation::Etcd => return None,
            // Without a takeover, only the current layout has a guard.
            None if files.peek("member/identity").is_some() => Ownership::Quorate,
            None | Some(WrongMount) => return None,
            Some(_) if host.etcd_storage.is_none() => Ownership::Quorate,
            Some(_) if host.converting_boot == Some(host.boot) => Ownership::Converting,
            Some(_) => Ownership::Etcd(&host.etcd_files),
        };
        let start = EtcdStart::attempt(files, etcd_wal_dir(&self.options));
        let verdict = takeover_guard::check(number, start, ownership, files);
        self.stats.etcd_starts_blocked += u64::from(start == EtcdStart::Blocked);
        self.check(verdict);
        Some(start)
    }

    /// Lets etcd start first, as after a rollback, if an earlier process of Quorate has ended
    /// without keeping it out. Returns whether etcd has the host back.
    pub(in crate::worlds::lockstep) fn roll_back_to_etcd(&mut self, number: usize) -> bool {
        let start = self.try_etcd(number);
        let host = &self.hosts[number];
        if !host.is_taking_over {
            return false;
        }
        self.stats.etcd_starts_refused += u64::from(start == Some(EtcdStart::Refused));
        let returns = start == Some(EtcdStart::OnFiles) && self.rngs.hosts.coin();
        if returns {
            self.return_to_etcd(number);
        }
        returns
    }
}

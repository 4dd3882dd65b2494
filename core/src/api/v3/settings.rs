//! The settings of the v3 API, derived from the configuration.

use super::check::RequestLimits;
use crate::base::time::Duration;
use crate::config::{Config, V3Config};
use crate::state::v3::auth::jwt::JwtOptions;
use crate::state::v3::keyspace::lease;

const DEFAULT_ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// The settings of the v3 API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct V3Settings {
    /// The limits on requests.
    pub limits: RequestLimits,
    /// The minimum lease TTL, in seconds. A lease must outlast an election.
    pub least_ttl: i64,
    /// The timeout after which a stream that requires a leader is closed, if there is no leader.
    pub without_leader: Duration,
    /// The interval of progress notifications for idle watches that request them.
    pub progress_interval: Duration,
    /// How long a login is valid after its last use.
    pub session_ttl: Duration,
    /// The bcrypt cost of new password hashes.
    pub password_cost: u32,
    /// The JWT options, if the driver has keys for signed tokens.
    pub signed_tokens: Option<JwtOptions>,
    /// `-quota-backend-bytes`: how many bytes the store may take; `None` for no limit.
    pub quota: Option<u64>,
}

impl V3Settings {
    /// Derives the settings from `config`.
    pub fn of(config: &Config) -> Self {
        Self { quota: config.storage.quota, ..Self::new(config.election_timeout, &config.v3) }
    }

    fn new(timeout: Duration, flags: &V3Config) -> Self {
        Self {
            limits: RequestLimits {
                request_bytes: flags.request_bytes,
                txn_operations: flags.txn_operations,
            },
            least_ttl: lease::min_ttl(timeout),
            without_leader: timeout.saturating_mul(3),
            progress_interval: flags.progress_interval,
            session_ttl: flags.session_ttl,
            password_cost: flags.password_cost,
            signed_tokens: None,
            quota: None,
        }
    }

    /// Returns the delay until the next progress notification, with up to 10 % of jitter.
    pub fn next_progress(&self, random: u64) -> Duration {
        let tenth = self.progress_interval / 10;
        let jitter = u32::try_from(random % 1024).unwrap_or(0);
        self.progress_interval.saturating_add(tenth.saturating_mul(jitter) / 1024)
    }
}

impl Default for V3Settings {
    fn default() -> Self {
        Self::new(DEFAULT_ELECTION_TIMEOUT, &V3Config::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minimum_lease_ttl_outlasts_an_election() {
        for (election, min_ttl) in [(1000, 2), (100, 1), (2000, 3), (2001, 4)] {
            let settings = V3Settings::new(Duration::from_millis(election), &V3Config::default());
            assert_eq!(settings.least_ttl, min_ttl, "{election} ms");
        }
    }

    #[test]
    fn progress_is_due_within_a_tenth_of_the_interval() {
        let settings = V3Settings::default();
        for random in [0, 1, 1023, 1024, u64::MAX] {
            let due = settings.next_progress(random).as_secs();
            assert!((600..660).contains(&due), "{due}");
        }
    }
}

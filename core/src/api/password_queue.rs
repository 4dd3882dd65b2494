//! Fair scheduling of password hashing.
//!
//! A hash takes tens of milliseconds of CPU time, so only a few run at once. Clients that send the
//! same password share one job. Jobs are served round-robin by address, then by user. A client that
//! guesses passwords therefore waits behind its own guesses, and barely delays other clients.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv6Addr};

use crate::interface::Task;

const MAX_RUNNING: usize = 2;
const MAX_WAITING: usize = 1024;
/// The most distinct passwords that may be queued for one user at one address. Real clients send
/// one, or two during a password change. More are guesses that would delay the correct one.
const MAX_GUESSES: usize = 8;

/// The running and queued hash jobs. `W` is the handle of a client that waits for a result.
#[derive(Debug)]
pub struct PasswordQueue<W> {
    /// In order of arrival.
    waiting: Vec<HashJob<W>>,
    running: Vec<HashJob<W>>,
    is_abandoned: fn(&W) -> bool,
    /// The ID of the job that started last. Jobs are numbered from 1, in the order of their start.
    last_job_id: u64,
    addresses: BTreeMap<Option<IpAddr>, QueuedJobs>,
    users: BTreeMap<Requester, QueuedJobs>,
}

/// The queued jobs of one address, or of one user at an address.
#[derive(Clone, Copy, Debug)]
struct QueuedJobs {
    /// The ID of this backlog's last started job; before that, the queue's last ID on arrival.
    since: u64,
    waiting: usize,
}

/// The client that needs a hash.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requester {
    address: Option<IpAddr>,
    user: String,
}

#[derive(Debug)]
struct HashJob<W> {
    /// The job's ID; 0 while it is queued.
    id: u64,
    source: Requester,
    task: Task,
    clients: Vec<W>,
}

impl Requester {
    /// Identifies a client at `address` that claims to be `user`. IPv6 addresses are truncated to
    /// their /64 prefix, because one client usually controls all of it.
    pub fn new(address: Option<IpAddr>, user: String) -> Self {
        let network = |address| match address {
            IpAddr::V6(ip) if ip.to_ipv4_mapped().is_none() => {
                IpAddr::V6(Ipv6Addr::from_bits(ip.to_bits() & !u128::from(u64::MAX)))
            }
            other => other.to_canonical(),
        };
        Self { address: address.map(network), user }
    }
}

impl<W> PasswordQueue<W> {
    /// Creates an empty queue. `is_abandoned` returns true for a client that has stopped waiting.
    pub fn new(is_abandoned: fn(&W) -> bool) -> Self {
        Self {
            waiting: Vec::new(),
            running: Vec::new(),
            is_abandoned,
            last_job_id: 0,
            addresses: BTreeMap::new(),
            users: BTreeMap::new(),
        }
    }

    /// Queues `task` for `client`, and returns the clients that are rejected as a result.
    ///
    /// `client` itself is rejected if its user has too many queued passwords. A full queue evicts
    /// the newest job of the busiest user at the busiest address.
    pub fn add(&mut self, source: Requester, task: Task, client: W) -> Vec<W> {
        let mut jobs = self.running.iter_mut().chain(&mut self.waiting);
        if let Some(job) = jobs.find(|job| can_share(&job.task, &task)) {
            job.clients.push(client);
            return Vec::new();
        }
        let verifies = matches!(task, Task::VerifyPassword { .. });
        if verifies && self.users.get(&source).is_some_and(|backlog| backlog.waiting >= MAX_GUESSES)
        {
            return [client].into();
        }
        let new = QueuedJobs { since: self.last_job_id, waiting: 0 };
        self.addresses.entry(source.address).or_insert(new).waiting += 1;
        self.users.entry(source.clone()).or_insert(new).waiting += 1;
        self.waiting.push(HashJob { id: 0, source, task, clients: [client].into() });
        if self.waiting.len() <= MAX_WAITING {
            return Vec::new();
        }
        let length = |job: &HashJob<W>| self.backlogs(&job.source).map(|backlog| backlog.waiting);
        let jobs = self.waiting.iter().enumerate();
        let victim = jobs.max_by_key(|(_, job)| length(job)).map(|(at, _)| at);
        victim.map_or_else(Vec::new, |at| self.remove(at).clients)
    }

    /// Starts the next job if a worker is free, and returns its ID and task.
    pub fn begin(&mut self) -> Option<(u64, Task)> {
        if self.running.len() >= MAX_RUNNING {
            return None;
        }
        while let Some(at) =
            self.waiting.iter().position(|job| job.clients.iter().all(self.is_abandoned))
        {
            self.remove(at);
        }
        let since = |job: &HashJob<W>| self.backlogs(&job.source).map(|backlog| backlog.since);
        // On a tie, `min_by_key` returns the first job, which has waited longest.
        let (at, _) = self.waiting.iter().enumerate().min_by_key(|(_, job)| since(job))?;
        self.last_job_id += 1;
        let job = HashJob { id: self.last_job_id, ..self.remove(at) };
        let address = self.addresses.get_mut(&job.source.address);
        for backlog in address.into_iter().chain(self.users.get_mut(&job.source)) {
            backlog.since = self.last_job_id;
        }
        let task = job.task.clone();
        self.running.push(job);
        Some((self.last_job_id, task))
    }

    /// Finishes the job with this ID, and returns its waiting clients.
    pub fn end(&mut self, job_id: u64) -> Vec<W> {
        let at = self.running.iter().position(|job| job.id == job_id);
        at.map_or_else(Vec::new, |at| self.running.swap_remove(at).clients)
    }

    /// Returns the backlogs of the requester's address and user.
    fn backlogs(&self, source: &Requester) -> [QueuedJobs; 2] {
        [self.addresses[&source.address], self.users[source]]
    }

    fn remove(&mut self, at: usize) -> HashJob<W> {
        let job = self.waiting.remove(at);
        let decrement = |backlog: &mut QueuedJobs| {
            backlog.waiting -= 1;
            backlog.waiting > 0
        };
        if !self.addresses.get_mut(&job.source.address).is_some_and(decrement) {
            self.addresses.remove(&job.source.address);
        }
        if !self.users.get_mut(&job.source).is_some_and(decrement) {
            self.users.remove(&job.source);
        }
        job
    }
}

fn can_share(one: &Task, other: &Task) -> bool {
    match (one, other) {
        (
            Task::VerifyPassword { password, hash },
            Task::VerifyPassword { password: other, hash: other_hash },
        ) => password == other && hash == other_hash,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::ToString as _;

    use super::*;

    /// The name of a client; empty if it has given up.
    type Client = &'static str;

    fn queue() -> PasswordQueue<Client> {
        PasswordQueue::new(|client| client.is_empty())
    }

    fn source(address: u8, user: &str) -> Requester {
        Requester::new(Some([10, 0, 0, address].into()), user.to_string())
    }

    fn verify(password: &str) -> Task {
        Task::VerifyPassword { password: password.to_string(), hash: "h".to_string() }
    }

    /// Computes the next hash. Returns its clients.
    fn run_next(queue: &mut PasswordQueue<Client>) -> Vec<Client> {
        let (job_id, _) = queue.begin().expect("a job is queued");
        queue.end(job_id)
    }

    #[test]
    fn clients_with_the_same_password_share_a_hash() {
        let mut queue = queue();
        for client in ["a", "b"] {
            assert!(queue.add(source(1, "app"), verify("pw"), client).is_empty());
        }
        let (job_id, task) = queue.begin().unwrap();
        assert!(matches!(task, Task::VerifyPassword { password, .. } if password == "pw"));
        queue.add(source(2, "app"), verify("pw"), "c");
        assert!(queue.begin().is_none(), "the client joins the running job");
        assert_eq!(queue.end(job_id), ["a", "b", "c"]);
        assert!(queue.end(job_id).is_empty() && queue.begin().is_none());
        let new =
            crate::state::v2::auth::password::NewPassword { password: "pw".into(), current: None };
        let hash = || Task::HashPassword { cost: 4, password: new.clone(), salt: [1; 16] };
        queue.add(source(1, "root"), hash(), "a");
        queue.add(source(1, "root"), hash(), "b");
        assert_eq!((run_next(&mut queue), run_next(&mut queue)), (["a"].into(), ["b"].into()));
    }

    #[test]
    fn concurrent_hashes_are_limited() {
        let mut queue = queue();
        for number in 0..=MAX_RUNNING {
            queue.add(source(1, "app"), verify(&number.to_string()), "a");
        }
        let started: Vec<_> = (0..MAX_RUNNING).map(|_| queue.begin().unwrap().0).collect();
        assert!(queue.begin().is_none());
        queue.end(started[0]);
        assert!(queue.begin().is_some());
    }

    #[test]
    fn guessing_client_does_not_delay_others() {
        let mut queue = queue();
        for number in 0..500 {
            let user = ["app", "root"][number % 2];
            let refused = queue.add(source(1, user), verify(&format!("guess {number}")), "guess");
            assert_eq!(refused.is_empty(), number < 2 * MAX_GUESSES, "{number}");
        }
        run_next(&mut queue);
        queue.add(source(2, "app"), verify("right"), "elsewhere");
        queue.add(source(1, "bob"), verify("right too"), "behind the same address");
        let order: Vec<Client> = (0..6).flat_map(|_| run_next(&mut queue)).collect();
        let position = |client| order.iter().position(|other| *other == client);
        assert!(position("elsewhere") < Some(3), "{order:?}");
        assert!(position("behind the same address").is_some(), "{order:?}");
    }

    #[test]
    #[ignore = "slow"]
    fn flood_evicts_only_its_own_jobs() {
        let mut queue = queue();
        queue.add(source(2, "app"), verify("right"), "elsewhere");
        queue.add(source(1, "bob"), verify("right too"), "behind the same address");
        for number in 0..5 * MAX_WAITING {
            let user = format!("user {}", number / MAX_GUESSES);
            let refused = queue.add(source(1, &user), verify(&format!("{number}")), "guess");
            assert!(refused.iter().all(|client| *client == "guess"));
            assert_eq!(refused.len(), usize::from(number >= MAX_WAITING - 2), "{number}");
        }
        assert_eq!(queue.add(source(3, "app"), verify("new"), "new"), ["guess"]);
        assert_eq!(queue.waiting.len(), MAX_WAITING);
        let served: Vec<Client> = (0..6).flat_map(|_| run_next(&mut queue)).collect();
        for client in ["elsewhere", "behind the same address", "new"] {
            assert!(served.contains(&client), "{served:?}");
        }
    }

    #[test]
    fn abandoned_hash_is_not_computed() {
        let mut queue = queue();
        for (password, client) in [("1", ""), ("2", ""), ("2", "there"), ("3", "")] {
            queue.add(source(1, "app"), verify(password), client);
        }
        assert_eq!(run_next(&mut queue), ["", "there"]);
        assert!(queue.begin().is_none());
        assert!(queue.addresses.is_empty() && queue.users.is_empty(), "backlogs are removed");
    }

    #[test]
    fn ipv6_network_counts_as_one_address() {
        let source = |text: &str| Requester::new(Some(text.parse().unwrap()), "app".to_string());
        assert_eq!(source("2001:db8::1"), source("2001:db8::2:3:4:5"));
        assert_ne!(source("2001:db8::1"), source("2001:db8:0:1::1"));
        assert_eq!(source("::ffff:10.0.0.1"), source("10.0.0.1"));
        assert_ne!(source("10.0.0.1"), source("10.0.0.2"));
    }
}

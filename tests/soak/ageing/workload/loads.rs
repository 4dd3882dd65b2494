//! Generates each kind of load. Requests are encoded once where possible, so that even an
//! unoptimized test keeps the members busy.

use std::fmt::Debug;
use std::ops::Range;

use bytes::Bytes;
use memchr::memmem;
use quorate_core::api::v3::{RpcMethod, RpcRequest};
use quorate_core::proto::auth::{
    Permission, RoleAddRequest, RoleGrantPermissionRequest, UserAddRequest, UserGrantRoleRequest,
};
use quorate_core::proto::kv::{Operation, PutRequest};

use super::{PIPELINE_DEPTH, StoreFull, Workload, Write, check_space, prefix};
use crate::network::client_memory::{grant, put, txn};
use crate::soak::ageing::client::{Outcome, encode};
use crate::soak::ageing::model::{Ledger, SURVIVING, TEMPORARY};
use crate::soak::ageing::plan::Load;
use crate::support::grpc::frame;
use crate::support::rng::SplitMix64;

/// What the store counts for a version of a key or for a lease, about.
const VERSION_OVERHEAD_BYTES: usize = 200;
const LEASE_BYTES: usize = 320;
const PUTS_PER_TRANSACTION: usize = 100;

// These bounds keep a run with much memory short.
const MAX_TINY_WRITES: usize = 600_000;
const MAX_MIXED_WRITES: usize = 8000;
const MAX_V2_WRITES: usize = 5000;
const MAX_LEASES: usize = 40_000;
const MAX_USERS: usize = 1000;

impl Workload {
    pub(super) fn write_load(&mut self) -> Result<(), StoreFull> {
        match self.phase.load {
            Load::History | Load::LiveKeys => self.write_transactions(),
            Load::TinyWrites => self.write_tiny_values(),
            Load::MixedSizes => self.write_mixed_sizes(),
            Load::V2 => self.write_v2_keys(),
            Load::Leases => self.grant_leases(),
            Load::Users => self.add_users(),
        }
    }

    /// The survivors are allocated among many short-lived records of their size. Each phase has
    /// another size, so the next one cannot reuse the gaps between them.
    fn write_transactions(&mut self) -> Result<(), StoreFull> {
        const PLACEHOLDER: &str = "######";
        let phase = self.phase;
        let temporary = |key| {
            let key = self.key(TEMPORARY, &format!("{PLACEHOLDER}/{key}"));
            Operation::Put(put(key, phase.value_bytes))
        };
        let template = txn((1..PUTS_PER_TRANSACTION).map(temporary)).encode();
        let placeholders: Vec<usize> = memmem::find_iter(&template, PLACEHOLDER).collect();
        let version_bytes = phase.key_bytes + phase.value_bytes + VERSION_OVERHEAD_BYTES;
        let total = phase.fill_bytes() / version_bytes / PUTS_PER_TRANSACTION;
        self.in_batches(total, 20, |this, numbers| {
            let transaction = |number: usize| {
                let mut message = template.clone();
                let mut new_temporary_keys = 0;
                if matches!(phase.load, Load::LiveKeys) {
                    let digits = format!("{number:06}");
                    for &at in &placeholders {
                        message[at..at + PLACEHOLDER.len()].copy_from_slice(digits.as_bytes());
                    }
                    new_temporary_keys = placeholders.len();
                }
                let survivor = this.survives(number * PUTS_PER_TRANSACTION).then(|| {
                    let (key, value) =
                        (this.key(SURVIVING, &number.to_string()), this.value(number));
                    (Bytes::from(key), Bytes::from(value))
                });
                // Protocol Buffers merge concatenated messages.
                message.extend(txn(survivor.clone().map(put_request).map(Operation::Put)).encode());
                Write { request: frame(&message), survivor, new_temporary_keys }
            };
            let writes = numbers.map(transaction).collect();
            this.write_keys(RpcMethod::Txn, writes)
        })
    }

    /// The store stays small, but the log gets very many entries for its bytes.
    fn write_tiny_values(&mut self) -> Result<(), StoreFull> {
        let key = prefix(SURVIVING, &self.phase);
        let writes: Vec<Write> = (0..10).map(|it| surviving_put(&key, self.value(it))).collect();
        let total = self.phase.scale(MAX_TINY_WRITES.min(self.phase.memory_bytes / 400));
        self.in_batches(total, PIPELINE_DEPTH, |this, numbers| {
            if numbers.start.is_multiple_of(10_000) {
                this.compact();
            }
            let batch = writes.iter().cycle().take(numbers.len()).cloned().collect();
            this.write_keys(RpcMethod::Put, batch)
        })
    }

    /// Buffers of many sizes pass through the heap, while their values go to the disk.
    fn write_mixed_sizes(&mut self) -> Result<(), StoreFull> {
        let phase = self.phase;
        let mut rng = SplitMix64(phase.seed);
        let text = Bytes::from("0123456789".repeat(phase.value_bytes / 10 + 1));
        let total = phase.scale(MAX_MIXED_WRITES.min(phase.memory_bytes / 30_000));
        self.in_batches(total, 4, |this, numbers| {
            if numbers.start.is_multiple_of(400) {
                this.compact();
            }
            let write = |number: usize| {
                let share = 1000_f64.powf(rng.below(100) as f64 / -99.0);
                let value =
                    text.slice(number % 10..).slice(..(phase.value_bytes as f64 * share) as usize);
                if this.survives(number) {
                    return surviving_put(&this.key(SURVIVING, &number.to_string()), value);
                }
                let key = this.key(TEMPORARY, &rng.below(100).to_string());
                let request = encode(&RpcRequest::Put(put_request((key.into(), value))));
                Write { request, survivor: None, new_temporary_keys: 0 }
            };
            let writes = numbers.map(write).collect();
            this.write_keys(RpcMethod::Put, writes)
        })
    }

    fn write_v2_keys(&mut self) -> Result<(), StoreFull> {
        let phase = self.phase;
        let mut value_bytes = phase.value_bytes;
        if phase.fills_the_store() {
            value_bytes = value_bytes.max(phase.fill_bytes() / MAX_V2_WRITES);
        }
        let total = MAX_V2_WRITES.min(phase.fill_bytes() / value_bytes);
        self.in_batches(total, total.div_ceil(20), |this, numbers| {
            let pair = |number: usize| {
                let lifetime = if this.survives(number) { SURVIVING } else { TEMPORARY };
                let key = format!("/{}", this.key(lifetime, &number.to_string()));
                (key, pad(&number.to_string(), value_bytes))
            };
            let pairs: Vec<_> = numbers.clone().map(pair).collect();
            let indexes = this.client.put_all_v2(&pairs);
            let earlier_index = this.model.v2_index;
            for ((number, (key, value)), index) in numbers.zip(pairs).zip(&indexes) {
                let Some(index) = *index else {
                    this.model.v2_keys.doubt(key);
                    continue;
                };
                assert!(index > earlier_index, "the v2 index {index} is acknowledged again");
                this.model.v2_index = index.max(this.model.v2_index);
                if this.survives(number) {
                    this.model.v2_keys.acknowledge(key, value);
                }
            }
            if indexes.contains(&None) { Err(StoreFull) } else { Ok(()) }
        })
    }

    /// One lease in ten gets a key.
    fn grant_leases(&mut self) -> Result<(), StoreFull> {
        let total = self.phase.scale(MAX_LEASES).min(self.phase.fill_bytes() / LEASE_BYTES);
        let first = self.first_lease();
        self.in_batches(total, PIPELINE_DEPTH, |this, numbers| {
            let ids = numbers.clone().map(|number| first + number as i64);
            let outcomes = this.send_all(ids.clone().map(|id| grant(id, 1_000_000)));
            record(&mut this.model.leases, ids.clone(), &outcomes);
            for (number, id) in numbers.zip(ids.clone()) {
                if !this.survives(number) {
                    this.temporary_leases.push(id);
                }
            }
            check_space(&outcomes)?;
            let attach = |lease: i64| {
                let key = this.key(TEMPORARY, &lease.to_string());
                let request = PutRequest { lease, ..put(key, this.phase.value_bytes) };
                let request = encode(&RpcRequest::Put(request));
                Write { request, survivor: None, new_temporary_keys: 1 }
            };
            let writes = ids.step_by(10).map(attach).collect();
            this.write_keys(RpcMethod::Put, writes)
        })
    }

    /// Each user gets a role with one permission. Auth stays off, because it would lock the v2 API.
    fn add_users(&mut self) -> Result<(), StoreFull> {
        let phase = self.phase;
        self.in_batches(phase.scale(MAX_USERS), 50, |this, numbers| {
            let name = |number| format!("{:02}-{number:06}", phase.number);
            let temporary: Vec<_> = numbers.clone().filter(|it| !this.survives(*it)).collect();
            this.temporary_users.extend(temporary.into_iter().map(name));
            let names = numbers.map(name);

            let add_role = |name| RpcRequest::RoleAdd(RoleAddRequest { name });
            let roles = this.send_all(names.clone().map(add_role));
            record(&mut this.model.roles, names.clone(), &roles);
            let users = this.send_all(names.clone().map(|name| {
                let password = name.clone();
                RpcRequest::UserAdd(UserAddRequest { name, password, ..Default::default() })
            }));
            record(&mut this.model.users, names.clone(), &users);
            check_space(&[roles, users].concat())?;

            this.send_all(names.clone().map(|name| {
                let key = pad(&name, phase.key_bytes * phase.value_bytes).into();
                let perm = Some(Permission { key, ..Default::default() });
                RpcRequest::RoleGrantPermission(RoleGrantPermissionRequest { name, perm })
            }));
            this.send_all(names.map(|user| {
                RpcRequest::UserGrantRole(UserGrantRoleRequest { role: user.clone(), user })
            }));
            Ok(())
        })
    }

    /// Calls `write` with the numbers of each batch. To fill the store, it goes beyond `total`.
    fn in_batches(
        &mut self,
        total: usize,
        batch: usize,
        mut write: impl FnMut(&mut Self, Range<usize>) -> Result<(), StoreFull>,
    ) -> Result<(), StoreFull> {
        let end = if self.phase.fills_the_store() { 2 * total } else { total };
        (0..end).step_by(batch).try_for_each(|first| {
            self.progress.set(first, total);
            write(self, first..end.min(first + batch))
        })
    }

    const fn survives(&self, write: usize) -> bool {
        write.is_multiple_of(self.phase.survivor_interval)
    }

    fn key(&self, lifetime: char, name: &str) -> String {
        pad(&(prefix(lifetime, &self.phase) + name), self.phase.key_bytes)
    }

    fn value(&self, number: usize) -> String {
        pad(&number.to_string(), self.phase.value_bytes)
    }
}

/// Records the outcomes of requests that each create a lease, a user or a role.
fn record<K: Clone + Debug + Ord>(
    ledger: &mut Ledger<K>,
    keys: impl Iterator<Item = K>,
    outcomes: &[Outcome],
) {
    for (key, outcome) in keys.zip(outcomes) {
        if !matches!(outcome, Outcome::Applied(_)) {
            ledger.doubt(key.clone());
        }
        if *outcome != Outcome::Refused {
            ledger.acknowledge(key, ());
        }
    }
}

fn surviving_put(key: &str, value: impl Into<Bytes>) -> Write {
    let survivor = (Bytes::from(key.to_owned()), value.into());
    let request = encode(&RpcRequest::Put(put_request(survivor.clone())));
    Write { request, survivor: Some(survivor), new_temporary_keys: 0 }
}

fn put_request((key, value): (Bytes, Bytes)) -> PutRequest {
    PutRequest { key, value, ..PutRequest::default() }
}

fn pad(text: &str, len: usize) -> String {
    text.to_owned() + &"x".repeat(len.saturating_sub(text.len()))
}

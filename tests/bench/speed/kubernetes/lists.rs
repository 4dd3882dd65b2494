//! Lists one resource after the other, page by page, and checks each page.

use std::io;

use quorate_core::api::v3::RpcRequest;
use quorate_core::proto::kv::RangeRequest;

use super::objects::{ObjectId, Objects, RESOURCES, prefix_range};
use crate::request::PAGE_KEYS;
use crate::wire::{self, field};

/// The position in the current list.
#[derive(Default)]
pub(super) struct Lister {
    /// The number of complete lists.
    lists: usize,
    /// The objects of the current list that have been read.
    offset: usize,
    /// The revision of the first page, at which the other pages are read. 0 before that page.
    revision: i64,
}

impl Lister {
    /// The resource that is being listed.
    pub(super) const fn resource(&self) -> usize {
        (self.lists + 1) % RESOURCES
    }

    /// The request for the next page.
    pub(super) fn request(&self) -> RpcRequest {
        let resource = self.resource();
        let [prefix, range_end] = prefix_range(resource);
        let after = |index| (ObjectId { resource, index }.key() + "\0").into();
        RpcRequest::Range(RangeRequest {
            key: self.offset.checked_sub(1).map_or(prefix, after),
            range_end,
            limit: PAGE_KEYS as i64,
            revision: self.revision,
            ..RangeRequest::default()
        })
    }

    /// Checks the response to [`Self::request`], and advances.
    pub(super) fn handle_page(&mut self, response: &[u8], objects: &Objects) -> io::Result<()> {
        let remaining = objects.count(self.resource()) - self.offset;
        let keys = wire::repeated(response, field::RANGE_KVS).count();
        let count = wire::integer(response, field::RANGE_COUNT);
        if keys != remaining.min(PAGE_KEYS as usize) || count != remaining as i64 {
            let problem = format!("a page has {keys} of {count} keys, but {remaining} remain");
            return Err(io::Error::other(problem));
        }
        if keys == remaining {
            *self = Self { lists: self.lists + 1, ..Self::default() };
            return Ok(());
        }
        if self.offset == 0 {
            self.revision = wire::revision(response);
        }
        self.offset += keys;
        Ok(())
    }
}

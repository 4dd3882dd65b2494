//! Renders a member's responses to `/v2/keys` requests as HTTP replies.

mod chunked;

use alloc::borrow::ToOwned as _;
use alloc::vec::Vec;

use bytes::Bytes;

use super::error::{V2Code, V2Error};
use crate::base::http::{Reply, reply};
use crate::base::id::{ClusterId, hex};
use crate::base::json::JsonWriter;
use crate::base::time::WallTime;
use crate::base::time::rfc3339::Rfc3339;
use crate::interface::response::failure_message;
use crate::interface::{IndexStamp, Response};
use crate::state::v2::store::{Action, KEYS_DIR, NodeView, StoreEvent};
pub use chunked::{ChunkedBody, OmittedValue};

pub(super) const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// The inputs to rendering besides the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RenderContext {
    /// The local cluster ID, once it is known.
    pub cluster: Option<ClusterId>,
    /// The time from which remaining TTLs are computed.
    pub now: WallTime,
    /// `noValueOnSuccess`: whether the reply to a successful write omits the JSON fields `node` and
    /// `prevNode`.
    pub no_value_on_success: bool,
}

/// A complete reply, or a segment of a streamed one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rendered {
    /// A complete reply.
    Whole(Reply),
    /// The head of a streamed reply, to be flushed at once. Its body is empty.
    Head(Reply),
    /// A chunk of the body, to be flushed at once.
    Part(Bytes),
    /// The end of the body.
    End,
}

/// A successful key reply. This is the hot path, so its headers are formatted only when written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeysReply {
    /// The status code.
    pub status: u16,
    /// The values of the HTTP headers.
    pub marks: KeysHeaders,
    /// The body, without the `omitted` values.
    pub body: Vec<u8>,
    /// The long values of a write. [`ChunkedBody`] inserts them.
    pub omitted: Vec<OmittedValue>,
}

/// The header values of a [`KeysReply`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeysHeaders {
    /// The index of the event, or of the store.
    pub index: u64,
    /// The indexes at the time of the response. Only the Raft index and term are sent.
    pub stamp: IndexStamp,
    /// The local cluster ID, once it is known.
    pub cluster: Option<ClusterId>,
}

impl KeysHeaders {
    /// Passes the name and the value of each header to `write`.
    pub fn each(&self, mut write: impl FnMut(&'static str, &str)) {
        let mut digits = itoa::Buffer::new();
        write(reply::CONTENT_TYPE, reply::JSON);
        write("X-Etcd-Index", digits.format(self.index));
        write("X-Raft-Index", digits.format(self.stamp.raft_index));
        write("X-Raft-Term", digits.format(self.stamp.raft_term));
        if let Some(ClusterId(id)) = self.cluster {
            write(reply::CLUSTER_ID, hex(id, &mut [0; 16]));
        }
    }
}

impl From<KeysReply> for Reply {
    fn from(KeysReply { status, marks, mut body, omitted }: KeysReply) -> Self {
        if !omitted.is_empty() {
            body = Vec::from_iter(ChunkedBody::new(body, omitted)).concat();
        }
        let mut headers = Vec::with_capacity(5);
        marks.each(|name, value| headers.push((name, value.to_owned())));
        Self { status, headers, body: body.into() }
    }
}

/// Renders a response to a request of `/v2/keys`.
pub fn render(response: &Response, context: RenderContext) -> Rendered {
    match response {
        Response::Keys { result: Ok(event), stamp } => {
            Rendered::Whole(render_event(event, *stamp, context, Vec::new()).into())
        }
        Response::Keys { result: Err(error), .. } | Response::WatchRefused(error) => {
            Rendered::Whole(V2Error::from(error).reply(context.cluster))
        }
        Response::Watching { stamp } => {
            let marks =
                KeysHeaders { index: stamp.store_index, stamp: *stamp, cluster: context.cluster };
            Rendered::Head(
                KeysReply { status: 200, marks, body: Vec::new(), omitted: Vec::new() }.into(),
            )
        }
        Response::Event(event) => {
            let context = RenderContext { no_value_on_success: false, ..context };
            Rendered::Part(event_json(event, context, Vec::new(), None).into())
        }
        Response::WatchEnded => Rendered::End,
        Response::Failed(failure) => {
            let error = V2Error::new(V2Code::RaftInternal, failure_message(failure));
            Rendered::Whole(error.reply(context.cluster))
        }
        // A member never sends these for a key request.
        Response::Members(_)
        | Response::Progress(_)
        | Response::Confirmed(_)
        | Response::Move(_)
        | Response::Transfer(_)
        | Response::V3(_) => Rendered::End,
    }
}

/// Renders a successful key response into `buffer`, or returns `None` for any other response.
/// `now` is called only if the reply may contain a TTL.
pub fn success(
    response: &Response,
    cluster: Option<ClusterId>,
    no_value_on_success: bool,
    now: impl FnOnce() -> WallTime,
    buffer: impl FnOnce() -> Vec<u8>,
) -> Option<KeysReply> {
    let Response::Keys { result: Ok(event), stamp } = response else { return None };
    let mut nodes = [Some(&event.node), event.prev.as_ref()].into_iter().flatten();
    let has_no_ttl = nodes.all(|node| node.expiration.is_none() && node.nodes.is_empty());
    let now = if has_no_ttl { WallTime::from_unix_nanos(0) } else { now() };
    Some(render_event(event, *stamp, RenderContext { cluster, now, no_value_on_success }, buffer()))
}

fn render_event(
    event: &StoreEvent,
    stamp: IndexStamp,
    context: RenderContext,
    buffer: Vec<u8>,
) -> KeysReply {
    let status = match event.action {
        Action::Create => 201,
        Action::Set if event.prev.is_none() => 201,
        _ => 200,
    };
    // Use the event's index, because the store may have advanced since.
    let marks = KeysHeaders { index: event.index, stamp, cluster: context.cluster };
    // A read has reserved the memory for its response. A write could not, because a refusal would keep a
    // client from deleting the value.
    let mut omitted = Vec::new();
    let body =
        event_json(event, context, buffer, (event.action != Action::Get).then_some(&mut omitted));
    KeysReply { status, marks, body, omitted }
}

pub(super) const fn is_write(event: &StoreEvent) -> bool {
    matches!(event.action, Action::Set | Action::Create | Action::Update | Action::CompareAndSwap)
}

/// Renders an event as one line of JSON. With `omitted`, long values go there instead.
fn event_json(
    event: &StoreEvent,
    context: RenderContext,
    buffer: Vec<u8>,
    mut omitted: Option<&mut Vec<OmittedValue>>,
) -> Vec<u8> {
    const BYTES_PER_NODE: usize = 160;
    let has_nodes = !(context.no_value_on_success && is_write(event));
    let values = [Some(&event.node), event.prev.as_ref()];
    let values = values.into_iter().flatten().filter_map(|node| node.value.as_ref());
    let values = values.filter(|value| omitted.is_none() || !OmittedValue::is_long(value));
    let capacity =
        BYTES_PER_NODE * (2 + event.node.nodes.len()) + values.map(Bytes::len).sum::<usize>();
    let mut writer = JsonWriter::with_buffer(buffer, if has_nodes { capacity } else { 0 });
    writer.object(|fields| {
        fields.string("action", event.action.name().as_bytes());
        if has_nodes {
            fields.value("node", |it| {
                write_node(it, &event.node, context.now, omitted.as_deref_mut());
            });
            if let Some(prev) = &event.prev {
                fields.value("prevNode", |it| write_node(it, prev, context.now, omitted));
            }
        }
    });
    writer.finish_buffer()
}

fn write_node(
    writer: &mut JsonWriter,
    view: &NodeView,
    now: WallTime,
    omitted: Option<&mut Vec<OmittedValue>>,
) {
    writer.object(|fields| {
        let key = view.path.strip_prefix(KEYS_DIR).unwrap_or(&view.path);
        if !key.is_empty() {
            fields.string("key", key.as_bytes());
        }
        match (&view.value, omitted) {
            (Some(value), Some(omitted)) if OmittedValue::is_long(value) => {
                fields.value("value", |writer| omitted.push(OmittedValue::write(writer, value)));
            }
            (Some(value), _) => fields.string("value", value),
            (None, _) => {}
        }
        if view.dir {
            fields.set_true("dir");
        }
        if let Some(expiration) = view.expiration {
            fields.plain_string("expiration", Rfc3339(expiration));
            let seconds = seconds_left(expiration, now);
            if seconds != 0 {
                fields.int("ttl", seconds);
            }
        }
        if !view.nodes.is_empty() {
            fields.value("nodes", |w| {
                w.array(&view.nodes, |w, child| write_node(w, child, now, None));
            });
        }
        if view.modified_index != 0 {
            fields.uint("modifiedIndex", view.modified_index);
        }
        if view.created_index != 0 {
            fields.uint("createdIndex", view.created_index);
        }
    });
}

/// Returns the seconds until `expiration`, rounded up; negative from one second after it.
fn seconds_left(expiration: i64, now: WallTime) -> i64 {
    // 128 bits, because an overflowing TTL wraps into the distant past. The two negations turn
    // rounding down into rounding up.
    let left = i128::from(expiration) - i128::from(now.unix_nanos());
    i64::try_from(-(-left).div_euclid(NANOS_PER_SECOND)).unwrap_or(0)
}

#[cfg(test)]
mod tests;

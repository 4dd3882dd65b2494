//! Members as JSON, as etcd encodes them in its store, in configuration changes and for peers.
//!
//! The output matches etcd byte for byte, because all members must have identical snapshots and
//! event histories. Decoding is lenient: `null` counts as absent, and unknown keys are skipped.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde::Deserialize;

use crate::base::id::MemberId;
use crate::base::json::{JsonWriter, ObjectWriter};
use crate::base::member::Member;
use crate::base::url::Url;

/// Why member JSON cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    /// The text is not JSON of the expected shape.
    #[error("{0}")]
    Malformed(String),
    /// A peer URL is invalid.
    #[error("{0}")]
    Url(#[from] crate::base::url::UrlError),
    /// The text is longer than 1 MiB.
    #[error("longer than {TEXT_MAX} bytes")]
    TooLong,
}

/// The maximum length of a text in bytes, far above that of any real member list.
pub(crate) const TEXT_MAX: usize = 1024 * 1024;

/// The value of `/0/members/<id>/raftAttributes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftAttributes {
    /// The peer URLs.
    pub peer_urls: Vec<Url>,
    /// Whether the member only receives the log (etcd 3.4).
    pub learner: bool,
}

/// The value of `/0/members/<id>/attributes`: what a member publishes about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attributes {
    /// The member's name.
    pub name: String,
    /// The member's client URLs, as they were given.
    pub client_urls: Vec<String>,
}

/// The context of a configuration change that adds, updates or promotes a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfChangeContext {
    /// The member; its name is set only in the bootstrap entries of a cluster.
    pub member: Member,
    /// Whether this promotes a learner. If so, the URLs are empty.
    pub promote: bool,
}

impl RaftAttributes {
    /// Encodes the attributes as etcd stores them.
    pub fn encode(&self) -> String {
        encode_object(|fields| write_raft_attributes(fields, &self.peer_urls, self.learner))
    }

    /// Decodes the attributes.
    ///
    /// # Errors
    /// The text is not JSON of the expected shape, or a URL is invalid.
    pub fn decode(text: &[u8]) -> Result<Self, JsonError> {
        let raw: RawMember = from_slice(text)?;
        Ok(Self { peer_urls: parse_urls(raw.peer_urls)?, learner: raw.learner.unwrap_or(false) })
    }
}

impl Attributes {
    /// Encodes the attributes as etcd 3.4 stores them. etcd re-encodes published values, so any
    /// other form would make the members' stores differ.
    pub fn encode(&self) -> String {
        encode_object(|fields| write_attributes(fields, &self.name, &self.client_urls))
    }

    /// Decodes the attributes.
    ///
    /// # Errors
    /// The text is not JSON of the expected shape.
    pub fn decode(text: &[u8]) -> Result<Self, JsonError> {
        let raw: RawMember = from_slice(text)?;
        Ok(Self {
            name: raw.name.unwrap_or_default(),
            client_urls: raw.client_urls.unwrap_or_default(),
        })
    }
}

impl ConfChangeContext {
    /// Encodes the context as etcd does.
    pub fn encode(&self) -> String {
        if self.promote {
            return format!("{{\"id\":{},\"peerURLs\":null,\"isPromote\":true}}", self.member.id.0);
        }
        encode_member(&self.member)
    }

    /// Decodes the context.
    ///
    /// # Errors
    /// The text is not JSON of the expected shape, or a URL is invalid.
    pub fn decode(text: &[u8]) -> Result<Self, JsonError> {
        let raw: RawMember = from_slice(text)?;
        let promote = raw.promote.unwrap_or(false);
        Ok(Self { member: raw.into_member()?, promote })
    }
}

/// Encodes a member as the context of a configuration change.
pub fn encode_member(member: &Member) -> String {
    encode_object(|fields| {
        fields.uint("id", member.id.0);
        write_raft_attributes(fields, &member.peer_urls, member.learner);
        write_attributes(fields, &member.name, &member.client_urls);
    })
}

/// Encodes the body of `GET /members` on the peer port, without the final line feed. The members
/// are sorted by ID, and the IDs are decimal.
pub fn encode_members<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    let mut members: Vec<&Member> = members.into_iter().collect();
    members.sort_by_key(|member| member.id);
    format!("[{}]", members.into_iter().map(encode_member).collect::<Vec<_>>().join(","))
}

/// Decodes the body of `GET /members`.
///
/// # Errors
/// The text is not JSON of the expected shape, has an invalid URL, or exceeds 1 MiB.
pub fn decode_members(text: &[u8]) -> Result<Vec<Member>, JsonError> {
    let raw: Option<Vec<RawMember>> = from_slice(text)?;
    raw.unwrap_or_default().into_iter().map(RawMember::into_member).collect()
}

fn encode_object(write: impl FnOnce(&mut ObjectWriter<'_>)) -> String {
    let mut writer = JsonWriter::default();
    writer.object(write);
    String::from_utf8_lossy(&writer.finish()).into_owned()
}

fn write_raft_attributes(fields: &mut ObjectWriter<'_>, peer_urls: &[Url], learner: bool) {
    fields.strings("peerURLs", peer_urls.iter().map(Url::as_str));
    if learner {
        fields.bool("isLearner", true);
    }
}

fn write_attributes(fields: &mut ObjectWriter<'_>, name: &str, client_urls: &[String]) {
    if !name.is_empty() {
        fields.string("name", name.as_bytes());
    }
    if !client_urls.is_empty() {
        fields.strings("clientURLs", client_urls.iter().map(String::as_str));
    }
}

/// The union of all shapes above. Every field is an `Option`, so that `null` counts as absent.
#[derive(Deserialize)]
struct RawMember {
    id: Option<u64>,
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    #[serde(rename = "isLearner")]
    learner: Option<bool>,
    #[serde(rename = "isPromote")]
    promote: Option<bool>,
    name: Option<String>,
    #[serde(rename = "clientURLs")]
    client_urls: Option<Vec<String>>,
}

impl RawMember {
    fn into_member(self) -> Result<Member, JsonError> {
        let id = match self.id {
            Some(id) if id != 0 => MemberId(id),
            _ => return Err(JsonError::Malformed("a member has no ID".to_owned())),
        };
        let mut client_urls = self.client_urls.unwrap_or_default();
        client_urls.sort_unstable();
        Ok(Member {
            id,
            name: self.name.unwrap_or_default(),
            peer_urls: parse_urls(self.peer_urls)?,
            client_urls,
            learner: self.learner.unwrap_or(false),
        })
    }
}

fn parse_urls(texts: Option<Vec<String>>) -> Result<Vec<Url>, JsonError> {
    let texts = texts.unwrap_or_default();
    let mut urls = texts.iter().map(|text| Url::parse(text)).collect::<Result<Vec<_>, _>>()?;
    urls.sort_unstable();
    Ok(urls)
}

fn from_slice<'a, T: Deserialize<'a>>(text: &'a [u8]) -> Result<T, JsonError> {
    if text.len() > TEXT_MAX {
        return Err(JsonError::TooLong);
    }
    serde_json::from_slice(text).map_err(|error| JsonError::Malformed(error.to_string()))
}

#[cfg(test)]
mod tests;

//! The response messages of the v3 API's JSON gateway.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::Value;

use crate::keys::{ByteString, Node};

/// A key in a response. The gateway encodes bytes in base64, and omits zero values.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct KeyValue {
    pub(super) key: String,
    pub(super) value: String,
    pub(super) create_revision: JsonInt,
    pub(super) mod_revision: JsonInt,
    pub(super) lease: JsonInt,
}

/// A 64-bit integer, which the gateway writes as a string.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct JsonInt(pub(super) i64);

impl<'de> Deserialize<'de> for JsonInt {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let number = value.as_i64().or_else(|| value.as_str()?.parse().ok());
        number.map(Self).ok_or_else(|| serde::de::Error::custom("not a number"))
    }
}

/// The union of the response fields of all calls that this client makes.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct GatewayResponse {
    pub(super) header: ResponseHeader,
    pub(super) kvs: Vec<KeyValue>,
    pub(super) prev_kv: Option<KeyValue>,
    pub(super) prev_kvs: Vec<KeyValue>,
    pub(super) succeeded: bool,
    pub(super) responses: Vec<ResponseOp>,
    #[serde(rename = "ID")]
    pub(super) id: JsonInt,
    #[serde(rename = "TTL")]
    pub(super) ttl: JsonInt,
    pub(super) token: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ResponseHeader {
    pub(super) revision: JsonInt,
}

/// The response to one operation of a transaction.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ResponseOp {
    pub(super) response_range: Box<Option<GatewayResponse>>,
    pub(super) response_put: Box<Option<GatewayResponse>>,
    pub(super) response_delete_range: Box<Option<GatewayResponse>>,
}

impl KeyValue {
    /// Converts the key to a v2 node.
    pub(super) fn to_node(&self) -> Node {
        let bytes = |text: &str| ByteString(STANDARD.decode(text).unwrap_or_default());
        Node {
            key: bytes(&self.key),
            value: bytes(&self.value),
            created_index: self.create_revision.0.cast_unsigned(),
            modified_index: self.mod_revision.0.cast_unsigned(),
            ..Node::default()
        }
    }
}

//! The JSON format of `export` and `import`: a v2 node tree without cluster-specific fields.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::base::text;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ByteString, Node};

/// A key or a directory in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ExportedNode {
    #[serde(deserialize_with = "or_default")]
    pub(crate) key: String,
    /// The key, if it is not UTF-8.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) key_base64: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<String>,
    /// The value, if it is not UTF-8.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) value_base64: String,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) dir: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ttl: i64,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "or_default")]
    pub(crate) nodes: Vec<Self>,
}

/// The output of `curl` and `-o json`, which wraps the tree in the field `node`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Envelope {
    node: Option<ExportedNode>,
}

fn or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Option::<T>::deserialize(deserializer).map(Option::unwrap_or_default)
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Says why a file is no export, and names the field if there is one.
fn explain(text: &str, error: &serde_json::Error) -> String {
    let remedy = "it must be the output of 'quorate ctl export'";
    match serde_json::from_str::<Value>(text) {
        _ if text.trim().is_empty() => format!("it is empty; {remedy}"),
        Err(error) if error.is_eof() => format!("it is truncated: {error}"),
        Err(error) => format!("it is not JSON ({error}); {remedy}"),
        Ok(file) => {
            let found = match file.get("node").filter(|node| !node.is_null()) {
                Some(node) => wrong_field(node, ".node"),
                None => wrong_field(&file, ""),
            };
            found.unwrap_or_else(|| error.to_string())
        }
    }
}

/// Describes the first field of a node or its descendants that has the wrong type.
fn wrong_field(node: &Value, path: &str) -> Option<String> {
    let Some(fields) = node.as_object() else {
        let subject = if path.is_empty() { "the file" } else { path };
        return Some(format!(
            "{subject} must be an object with \"key\" and \"value\" or \"nodes\""
        ));
    };
    let wrong = fields.iter().find_map(|(name, value)| {
        let expected = match name.as_str() {
            "key" | "value" if !value.is_string() && !value.is_null() => "a string in quotes",
            "keyBase64" | "valueBase64" if !value.is_string() => "a string in quotes",
            "dir" if !value.is_boolean() => "true or false, without quotes",
            "ttl" if !value.is_i64() => "a whole number of seconds, without quotes",
            "nodes" if !value.is_array() && !value.is_null() => "an array",
            _ => return None,
        };
        let key = node["key"].as_str().map(|key| format!(" of the key {key:?}"));
        Some(format!("the field {path}.{name}{} must be {expected}", key.unwrap_or_default()))
    });
    let mut children = node["nodes"].as_array().into_iter().flatten().enumerate();
    wrong.or_else(|| children.find_map(|(at, it)| wrong_field(it, &format!("{path}.nodes[{at}]"))))
}

/// A key or directory to create during an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ImportEntry {
    pub(crate) key: String,
    /// `None` for a directory.
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) ttl: u64,
}

impl ExportedNode {
    /// Converts a node and its descendants.
    pub(crate) fn from_node(node: Node) -> Self {
        let encode = |ByteString(bytes): ByteString| match String::from_utf8(bytes) {
            Ok(text) => (text, String::new()),
            Err(error) => (String::new(), STANDARD.encode(error.as_bytes())),
        };
        let (key, key_base64) = encode(node.key);
        let (value, value_base64) = encode(node.value);
        let value = (!node.dir && value_base64.is_empty()).then_some(value);
        let nodes = node.nodes.into_iter().flatten().map(Self::from_node).collect();
        Self { key, key_base64, value, value_base64, dir: node.dir, ttl: node.ttl, nodes }
    }

    /// Parses an exported file.
    ///
    /// # Errors
    /// The text is not valid JSON, or contains no keys.
    pub(crate) fn parse(file: &[u8]) -> Result<Self, String> {
        let text = &text::decode(file).map_err(|cause| cause.to_string())?;
        let invalid = |error| explain(text, &error);
        let envelope: Envelope = serde_json::from_str(text).map_err(invalid)?;
        let tree = match envelope.node {
            Some(node) => node,
            None => serde_json::from_str(text).map_err(invalid)?,
        };
        let is_empty = tree.key.is_empty() && tree.nodes.is_empty() && tree.key_base64.is_empty();
        if is_empty && !tree.dir {
            return Err("it has no keys in the form of 'quorate ctl export'".to_owned());
        }
        Ok(tree)
    }

    /// The number of keys, without directories.
    pub(crate) fn count(&self) -> usize {
        usize::from(!self.dir) + self.nodes.iter().map(Self::count).sum::<usize>()
    }

    /// Returns the entries that create the tree, parents first. `into` replaces the exported root
    /// directory. Directories that their children create implicitly are omitted.
    pub(crate) fn entries(&self, into: Option<&str>) -> Result<Vec<ImportEntry>, String> {
        let mut entries = Vec::new();
        let root = self.key.trim_end_matches('/');
        self.push_entries(&mut entries, &|key| match into {
            None => key.to_owned(),
            Some(into) => {
                let rest = key.strip_prefix(root).unwrap_or(key);
                format!("{}{rest}", into.trim_end_matches('/'))
            }
        })?;
        Ok(entries)
    }

    fn push_entries(
        &self,
        entries: &mut Vec<ImportEntry>,
        name: &dyn Fn(&str) -> String,
    ) -> Result<(), String> {
        let decode = |text: &str| {
            STANDARD.decode(text).map_err(|error| {
                format!("the field valueBase64 of the key {:?} is not base64: {error}", self.key)
            })
        };
        if !self.key_base64.is_empty() {
            return Err("it has a key that is not UTF-8, and cannot be imported".to_owned());
        }
        let ttl = u64::try_from(self.ttl).unwrap_or_default();
        let key = name(&self.key);
        let is_root = key.trim_matches('/').is_empty();
        if !self.dir {
            let value = match (&self.value, self.value_base64.as_str()) {
                (Some(value), "") => value.clone().into_bytes(),
                (None, "") => Vec::new(),
                (_, encoded) => decode(encoded)?,
            };
            entries.push(ImportEntry { key, value: Some(value), ttl });
        } else if !is_root && (self.nodes.is_empty() || ttl > 0) {
            entries.push(ImportEntry { key, value: None, ttl });
        }
        self.nodes.iter().try_for_each(|node| node.push_entries(entries, name))
    }
}

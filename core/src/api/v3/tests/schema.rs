//! Compares the v3 methods and messages with etcd's `.proto` files.
//!
//! Each field of each message is encoded by itself, with a value that no other type can hold. The
//! message must decode it, show it in JSON under etcd's name, and encode it to the same bytes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use prost::Message;
use prost::encoding::{self, WireType};
use serde_json::{Value, json};

use super::proto_files::{Field, Schema};
use crate::api::v3::json::{self, Object};
use crate::api::v3::method::{RpcMethod, Streaming, for_each_method};
use crate::proto::auth::*;
use crate::proto::cluster::*;
use crate::proto::health::*;
use crate::proto::kv::*;
use crate::proto::lease::*;
use crate::proto::lock::*;
use crate::proto::log::RaftRequest;
use crate::proto::maintenance::*;
use crate::proto::watch::*;

/// The variable with the directory of etcd's source, of release 3.4 or later.
const SOURCE_VAR: &str = "QUORATE_ETCD_SOURCE";

/// etcd's log entries that a member never proposes. It need not decode them.
const FOREIGN_ENTRIES: [&str; 5] = [
    "auth_status",
    "cluster_version_set",
    "cluster_member_attr_set",
    "downgrade_info_set",
    "downgrade_version_test",
];

/// The tags at which messages must have no field that etcd lacks.
const PROBED_TAGS: core::ops::RangeInclusive<u32> = 1..=100;

/// A message in which one field is set, at any depth.
struct Sample {
    /// The names of the fields that lead to it.
    path: String,
    wire: Vec<u8>,
    json: Value,
    /// Whether etcd lacks the field, so that a decoder must skip it.
    is_unknown: bool,
}

fn etcd_schema() -> Schema {
    let Some(root) = std::env::var_os(SOURCE_VAR) else {
        panic!("this test needs etcd's source: set {SOURCE_VAR} to its path");
    };
    Schema::read(root.as_ref())
}

fn varint(value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    encoding::encode_varint(value, &mut bytes);
    bytes
}

fn encode_field(tag: u32, wire_type: WireType, value: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encoding::encode_key(tag, wire_type, &mut bytes);
    if wire_type == WireType::LengthDelimited {
        bytes.extend(varint(value.len() as u64));
    }
    [&bytes, value].concat()
}

impl Schema {
    /// Whether the release has all fields of 3.6. Messages may have more than an older one.
    fn is_current(&self) -> bool {
        self.messages.contains_key("DowngradeInfo")
    }

    /// The samples of a message. `outer` has the messages around it, which ends the recursion.
    fn samples(&self, message: &str, outer: &[&str]) -> Vec<Sample> {
        let empty = Sample::new(Vec::new(), json!({}));
        let Some(fields) = self.messages.get(message).filter(|_| !outer.contains(&message)) else {
            return Vec::from([empty]);
        };
        let outer = [outer, &[message]].concat();
        let known = fields.iter().flat_map(|field| self.field_samples(field, &outer));
        let is_free = |tag: &u32| self.is_current() && fields.iter().all(|field| field.tag != *tag);
        let unknown = PROBED_TAGS.filter(is_free).map(|tag| Sample {
            path: format!(".{tag}"),
            is_unknown: true,
            ..Sample::new(encode_field(tag, WireType::Varint, &[1]), json!({}))
        });
        [empty].into_iter().chain(known).chain(unknown).collect()
    }

    fn field_samples(&self, field: &Field, outer: &[&str]) -> Vec<Sample> {
        let number =
            |value, json| (WireType::Varint, Vec::from([Sample::new(varint(value), json)]));
        let text = |bytes: &[u8], json| {
            (WireType::LengthDelimited, Vec::from([Sample::new(bytes.into(), json)]))
        };
        let (wire_type, values) = match field.kind.as_str() {
            "bool" => number(1, json!(true)),
            "uint32" => number(u32::MAX.into(), json!(u32::MAX)),
            "uint64" => number(u64::MAX, json!(format!("{}", u64::MAX))),
            "int64" => number(i64::MIN.cast_unsigned(), json!(format!("{}", i64::MIN))),
            "string" => text("é".as_bytes(), json!("é")),
            "bytes" => text(b"\xff", json!("/w==")),
            kind => match self.enums.get(kind) {
                Some(values) => {
                    // Only a list shows the value 0.
                    let shown = values.iter().filter(|(_, value)| field.is_repeated || *value > 0);
                    let sample =
                        |(name, value): &(String, u64)| Sample::new(varint(*value), json!(name));
                    (WireType::Varint, shown.map(sample).collect())
                }
                None => (WireType::LengthDelimited, self.samples(kind, outer)),
            },
        };
        // Lists of numbers are packed.
        let wire_type = if field.is_repeated { WireType::LengthDelimited } else { wire_type };
        let nest = |value: Sample| {
            let json = if field.is_repeated { json!([value.json]) } else { value.json };
            Sample {
                path: format!(".{}{}", field.name, value.path),
                wire: encode_field(field.tag, wire_type, &value.wire),
                json: json!({ field.name.as_str(): json }),
                is_unknown: value.is_unknown,
            }
        };
        values.into_iter().map(nest).collect()
    }
}

impl Sample {
    const fn new(wire: Vec<u8>, json: Value) -> Self {
        Self { path: String::new(), wire, json, is_unknown: false }
    }
}

/// Compares `M` with etcd's message `name`. Returns the number of compared samples.
fn compare<M: Message + Object + Default>(schema: &Schema, name: &str) -> usize {
    assert!(schema.messages.contains_key(name), "{name}");
    let mut compared = 0;
    for Sample { path, wire, json, is_unknown } in schema.samples(name, &[]) {
        let decoded = M::decode(&*wire).unwrap_or_else(|error| panic!("{name}{path}: {error}"));
        let shown: Value = serde_json::from_slice(&json::write(&decoded)).unwrap();
        assert_eq!(shown, json, "{name}{path}");
        if !is_unknown {
            assert_eq!(decoded.encode_to_vec(), wire, "{name}{path}");
            let parsed: M = json::read(format!("{json}").as_bytes()).unwrap();
            assert_eq!(parsed.encode_to_vec(), wire, "{name}{path} from JSON");
            compared += 1;
        }
    }
    compared
}

macro_rules! comparisons {
    ($(
        $(#[$doc:meta])*
        $name:ident($request:ident) -> $response:ident,
        $grpc:literal, $streams:ident, [$($gateway:literal),*];
    )*) => {
        /// The comparisons of the request and of the response of a method.
        fn comparisons(method: RpcMethod) -> [fn(&Schema, &str) -> usize; 2] {
            match method { $(RpcMethod::$name => [compare::<$request>, compare::<$response>]),* }
        }
    };
}
for_each_method!(comparisons);

#[test]
#[ignore = "needs etcd's source"]
fn methods_and_messages_match_the_proto_files_of_etcd() {
    let schema = etcd_schema();
    let mut compared = 0;
    for rpc in &schema.rpcs {
        let method = RpcMethod::of_grpc(&rpc.path).unwrap();
        let streams = match method.streams() {
            Streaming::None => [false, false],
            Streaming::Answers => [false, true],
            Streaming::Both => [true, true],
        };
        assert_eq!(streams, rpc.streams, "{}", rpc.path);
        for path in &rpc.gateway_paths {
            // etcd 3.4 gives `HashKV` the path of `Hash`, which wins.
            let is_shadowed = method == RpcMethod::HashKv && path == "maintenance/hash";
            let routed = RpcMethod::of_gateway(path.as_bytes());
            assert!(routed == Some(method) || is_shadowed, "{path}");
        }
        let [request, response] = comparisons(method);
        compared += request(&schema, &rpc.request) + response(&schema, &rpc.response);
    }
    std::println!("{} methods, {compared} samples", schema.rpcs.len());
    assert!(schema.rpcs.len() > 40 && compared > 500, "the files were not understood");
}

#[test]
#[ignore = "needs etcd's source"]
fn log_entries_match_the_proto_files_of_etcd() {
    let schema = etcd_schema();
    let fields = &schema.messages["InternalRaftRequest"];
    assert!(fields.len() > 25, "the files were not understood");
    for field in fields.iter().filter(|field| !FOREIGN_ENTRIES.contains(&field.name.as_str())) {
        let samples = schema.field_samples(field, &[]);
        for Sample { path, wire, .. } in samples.into_iter().filter(|sample| !sample.is_unknown) {
            let entry =
                RaftRequest::decode(&*wire).unwrap_or_else(|error| panic!("{path}: {error}"));
            assert_eq!(entry.encode_to_vec(), wire, "{path}");
            // Several operations have the same message, so only their names tell them apart.
            let Some(proposal) = entry.proposal else { continue };
            let ours = format!("{proposal:?}").split('(').next().unwrap().to_lowercase();
            let theirs = field.name.replace('_', "");
            assert!(theirs == ours || theirs == format!("auth{ours}"), "{path} is {ours}");
        }
    }
}

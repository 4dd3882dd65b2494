//! Reads the messages, enums and services of etcd's `.proto` files.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use std::fs;
use std::path::Path;

/// The files that define the v3 API and its log entries. Their directories differ between releases.
const FILES: [&str; 6] = [
    "etcdserverpb/rpc.proto",
    "etcdserverpb/raft_internal.proto",
    "mvccpb/kv.proto",
    "authpb/auth.proto",
    "v3lockpb/v3lock.proto",
    "v3electionpb/v3election.proto",
];

/// The definitions in all files. Types have no package, because their names are unique.
#[derive(Debug, Default)]
pub(super) struct Schema {
    pub(super) messages: BTreeMap<String, Vec<Field>>,
    pub(super) enums: BTreeMap<String, Vec<(String, u64)>>,
    pub(super) rpcs: Vec<Rpc>,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) kind: String,
    pub(super) tag: u32,
    pub(super) is_repeated: bool,
}

#[derive(Debug)]
pub(super) struct Rpc {
    /// The gRPC path.
    pub(super) path: String,
    pub(super) request: String,
    pub(super) response: String,
    /// Whether the requests are a stream, and whether the responses are.
    pub(super) streams: [bool; 2],
    pub(super) gateway_paths: Vec<String>,
}

impl Schema {
    /// Reads the files anywhere below `root`.
    pub(super) fn read(root: &Path) -> Self {
        let mut schema = Self::default();
        for file in FILES {
            let text = find(root, file).unwrap_or_else(|| panic!("{root:?} has no {file}"));
            let package = file.split('/').next().unwrap();
            schema.read_block(&mut Tokens::new(&text), package);
        }
        schema
    }

    /// Reads definitions up to the end of a block. `scope` is the enclosing message or service.
    fn read_block(&mut self, tokens: &mut Tokens, scope: &str) {
        while let Some(word) = tokens.0.pop_front().filter(|word| word != "}") {
            match word.as_str() {
                ";" => {}
                "syntax" | "package" | "import" | "option" | "reserved" => drop(tokens.statement()),
                "message" => {
                    let name = tokens.block_name();
                    assert!(self.messages.insert(name.clone(), Vec::new()).is_none(), "{name}");
                    self.read_block(tokens, &name);
                }
                "oneof" => {
                    tokens.block_name();
                    self.read_block(tokens, scope);
                }
                "enum" => {
                    let name = tokens.block_name();
                    assert!(self.enums.insert(name.clone(), Vec::new()).is_none(), "{name}");
                    self.read_block(tokens, &name);
                }
                "service" => {
                    let service = format!("/{scope}.{}", tokens.block_name());
                    self.read_block(tokens, &service);
                }
                "rpc" => self.rpcs.push(Rpc::new(scope, &tokens.statement())),
                _ => self.add_item(scope, word, &tokens.statement()),
            }
        }
    }

    /// Adds a field to a message, or a value to an enum.
    fn add_item(&mut self, scope: &str, first: String, rest: &[String]) {
        if let Some(values) = self.enums.get_mut(scope) {
            return values.push((first, rest[1].parse().unwrap()));
        }
        let is_repeated = first == "repeated";
        let (kind, rest) = if is_repeated { (&rest[0], &rest[1..]) } else { (&first, rest) };
        let kind = kind.rsplit('.').next().unwrap().into();
        let field =
            Field { name: rest[0].clone(), kind, tag: rest[2].parse().unwrap(), is_repeated };
        self.messages.get_mut(scope).unwrap().push(field);
    }
}

impl Rpc {
    /// Parses `Name ( [stream] Request ) returns ( [stream] Response )`, and the options after it.
    fn new(service: &str, words: &[String]) -> Self {
        let mut parts = words.split(|word| word == ")");
        let [(request, streams_in), (response, streams_out)] = [(); 2].map(|()| {
            let [.., before, name] = parts.next().unwrap() else { panic!("{words:?}") };
            (name.clone(), before == "stream")
        });
        let paths = words.iter().filter_map(|word| word.strip_prefix("\"/v3/")?.strip_suffix('"'));
        Self {
            path: format!("{service}/{}", words[0]),
            request,
            response,
            streams: [streams_in, streams_out],
            gateway_paths: paths.map(String::from).collect(),
        }
    }
}

/// The words, strings and punctuation of a file.
struct Tokens(VecDeque<String>);

impl Tokens {
    /// Splits a file whose strings have neither blanks nor `//`, as far as they matter.
    fn new(text: &str) -> Self {
        let mut spaced = String::new();
        for line in text.lines() {
            for letter in line.split("//").next().unwrap().chars().chain([' ']) {
                match letter {
                    '{' | '}' | '(' | ')' | '[' | ']' | '=' | ';' => {
                        spaced.extend([' ', letter, ' ']);
                    }
                    _ => spaced.push(letter),
                }
            }
        }
        Self(spaced.split_whitespace().map(String::from).collect())
    }

    /// Takes `NAME {`, and returns the name.
    fn block_name(&mut self) -> String {
        let name = self.0.pop_front().unwrap();
        assert_eq!(self.0.pop_front().unwrap(), "{", "after {name}");
        name
    }

    /// Takes the rest of a statement, which ends with a semicolon or with a block.
    fn statement(&mut self) -> Vec<String> {
        let mut words = Vec::new();
        let mut depth = 0;
        loop {
            let word = self.0.pop_front().unwrap();
            depth += i32::from(word == "{") - i32::from(word == "}");
            if depth == 0 && (word == ";" || word == "}") {
                return words;
            }
            words.push(word);
        }
    }
}

/// Returns the text of the file below `dir` whose path ends with `suffix`.
fn find(dir: &Path, suffix: &str) -> Option<String> {
    let entries = fs::read_dir(dir).unwrap_or_else(|error| panic!("{dir:?}: {error}"));
    entries.map(Result::unwrap).find_map(|entry| match entry.path() {
        path if entry.file_type().unwrap().is_dir() => find(&path, suffix),
        path => path.ends_with(suffix).then(|| fs::read_to_string(&path).unwrap()),
    })
}

//! Imports go one way in the core and in the driver.
//!
//! A top-level module imports only from the layers below it, and sibling modules form no import
//! cycle. So each module can be read and changed without those that build on it. Tests are exempt.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The layers of the core, lowest first.
const CORE: &[&str] = &[
    "base",
    "proto",
    "raft",
    "state",
    "storage",
    "peer",
    "discovery",
    "config",
    "interface",
    "node",
    "api",
    "tools",
];

/// Modules outside the layers: the crate root, planted bugs and test support.
const EXEMPT: [&str; 3] = ["lib", "planted", "testing"];

type ModulePath = Vec<String>;

/// The code of each module, without comments and tests.
type Sources = BTreeMap<ModulePath, String>;

/// The paths that each module imports.
type Imports = BTreeMap<ModulePath, Vec<ModulePath>>;

#[test]
#[ignore = "slow"]
fn core_imports_only_from_lower_layers() {
    let violations = layer_violations(&read_sources("src"));
    assert!(violations.is_empty(), "imports against the layers:\n{}", violations.join("\n"));
}

#[test]
#[ignore = "slow"]
fn sibling_modules_form_no_import_cycle() {
    let roots =
        ["src", "../shell/driver/src", "../shell/ctl/src", "../shell/daemon/src", "../sim/src"];
    let cycles = roots.map(|root| cycles(&read_sources(root))).concat();
    assert!(cycles.is_empty(), "import cycles:\n{}", cycles.join("\n"));
}

/// A second parser has repeatedly missed a check that the first one had.
#[test]
#[ignore = "slow"]
fn only_the_parser_reads_the_bootstrap_headers_of_peers() {
    let headers = "state member known unlisted listening confirmed votes revision links log standby other-token";
    for root in ["src", "../shell/driver/src", "../shell/ctl/src", "../shell/daemon/src"] {
        for (module, code) in read_sources(root) {
            let path = module.join("/");
            if root == "src" && (path.starts_with("peer/members") || path == "peer/join") {
                continue;
            }
            let is_sender = root == "src" && ["api/peer", "api/peer/join"].contains(&path.as_str());
            let words = BTreeSet::from_iter(
                code.split(|it: char| !it.is_alphanumeric() && !"_-".contains(it))
                    .map(str::to_lowercase),
            );
            for header in headers.split(' ') {
                let names =
                    [format!("x-quorate-{header}"), format!("{}_header", header.replace('-', "_"))];
                let is_named = names.iter().any(|name| words.contains(name));
                assert!(
                    is_sender || !is_named,
                    "{path} names the header {header}; use MembersReport"
                );
            }
            if root == "src" && (path.starts_with("node/boot") || path.starts_with("tools/explain"))
            {
                assert!(
                    !words.contains("x-etcd-cluster-id") && !code.contains("Introduction::read"),
                    "{path} parses a peer's cluster"
                );
            }
        }
    }
}

/// A bug inside a condition would hide what the correct rule is.
#[test]
fn planted_bugs_are_statements() {
    for root in ["src", "../shell/driver/src", "../shell/ctl/src", "../shell/daemon/src"] {
        for (path, text) in read_files(root).iter().filter(|(path, _)| !path.starts_with("planted"))
        {
            for line in text.lines().filter_map(|line| line.trim().split("//").next()) {
                let rest = line.strip_prefix("plant!(").unwrap_or(line);
                let is_woven =
                    ["plant!", "planted!", "planted::"].iter().any(|it| rest.contains(it));
                assert!(!is_woven, "{root}/{path}.rs must use a `plant!` statement: {line}");
            }
        }
    }
}

#[test]
fn layer_check_detects_every_form_of_import() {
    let detects = |path, text| !layer_violations(&sources(&[(path, text)])).is_empty();
    assert!(detects("base/id", "use crate::api::v2;"));
    assert!(detects("base/id", "    let node = crate::node::Node::new();"));
    assert!(detects("base/id", "pub(crate) use super::super::api;"));
    assert!(detects("base", "use super::api;"));
    assert!(detects("raft", "use crate::{base::{id, url},\n node};"));
    assert!(detects("api", "use crate::node::Node;"), "the API does not depend on the node");
    assert!(detects("new_folder/id", "use crate::base::id;"), "a folder that is no layer");
    assert!(detects("base/id", "use crate::keyspace::Name;"), "a path outside the layers");
    assert!(!detects("base/id", "use super::api;"));
    assert!(!detects("api/v2", "use crate::base::id;"));
    assert!(!detects("base/id", "/// See [`Node`](crate::node::Node)."));
    assert!(!detects("base/id", "#[cfg(test)]\nmod tests {\n    use crate::node::Node;"));
}

#[test]
fn cycle_check_follows_submodules_and_reexports() {
    let count = |files: &[(&str, &str)]| cycles(&sources(files)).len();
    let a = ("p/a", "use super::b::B;");
    assert_eq!(count(&[a, ("p/b", "use super::{Other, a::A};")]), 1);
    assert_eq!(count(&[a, ("p/b", ""), ("p/b/c", "use crate::p::a::A;")]), 1);
    assert_eq!(count(&[a, ("p/b", "use super::A;"), ("p", "pub use a::A;")]), 1);
    assert_eq!(count(&[a, ("p/b", "use super::c;"), ("p/c", "use super::a;")]), 1);
    assert_eq!(count(&[a, ("p/b", "use super::P;"), ("p", "use a::A; struct P;")]), 0);
}

fn layer_violations(sources: &Sources) -> Vec<String> {
    let height = |folder: &str| CORE.iter().position(|layer| *layer == folder);
    let mut violations = Vec::new();
    for (module, code) in sources {
        let Some(own) = height(&module[0]) else {
            violations.push(format!("`{}` is not a layer", module[0]));
            continue;
        };
        for path in imports(module, code, sources) {
            let api_on_node = module[0] == "api" && path[0] == "node";
            let lower = height(&path[0]).is_some_and(|height| height <= own) && !api_on_node;
            if !lower && !EXEMPT.contains(&path[0].as_str()) {
                violations.push(format!("{}.rs imports {}", module.join("/"), path.join("::")));
            }
        }
    }
    violations
}

/// One message for each group of siblings that import each other, with an example of each import.
fn cycles(sources: &Sources) -> Vec<String> {
    let imports: Imports = sources
        .iter()
        .map(|(module, code)| (module.clone(), imports(module, code, sources)))
        .collect();
    let mut edges = BTreeMap::new();
    for (module, paths) in &imports {
        for path in paths {
            let target = defining_module(path, &imports);
            if let Some(depth) = module.iter().zip(&target).position(|(a, b)| a != b) {
                let example = format!("  {}.rs imports {}", module.join("/"), path.join("::"));
                edges.insert((module[..=depth].to_vec(), target[..=depth].to_vec()), example);
            }
        }
    }
    let reachable = |start: &ModulePath| {
        let mut seen = BTreeSet::new();
        let mut pending = vec![start];
        while let Some(module) = pending.pop() {
            let targets = edges.keys().filter(|(from, _)| from == module).map(|(_, to)| to);
            pending.extend(targets.filter(|to| seen.insert((*to).clone())));
        }
        seen
    };
    let mut groups: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for ((from, to), example) in &edges {
        let group = reachable(to);
        if group.contains(from) {
            groups.entry(group).or_default().push(example);
        }
    }
    groups.into_values().map(|examples| format!("cycle:\n{}", examples.join("\n"))).collect()
}

/// The module that defines the item at `path`. A parent's re-exports of its children are followed.
fn defining_module(path: &[String], imports: &Imports) -> ModulePath {
    let depth = (1..=path.len()).rev().find(|depth| imports.contains_key(&path[..*depth]));
    let (module, rest) = path.split_at(depth.unwrap_or(0));
    let reexport = imports.get(module).and_then(|paths| {
        paths.iter().find(|import| {
            import.len() > module.len() + 1
                && import.starts_with(module)
                && import.last() == rest.first()
        })
    });
    reexport.map_or_else(|| module.to_vec(), |path| defining_module(path, imports))
}

/// The absolute form of each path in `code` that begins with `crate`, `super` or a child module.
fn imports(module: &[String], code: &str, sources: &Sources) -> Vec<ModulePath> {
    let tokens = tokenize(code);
    let mut tokens = tokens.as_slice();
    let mut paths = Vec::new();
    while !tokens.is_empty() {
        parse_tree(&mut tokens, Vec::new(), &mut paths);
    }
    let absolute = |path: ModulePath| {
        let levels = path.iter().take_while(|name| *name == "super").count();
        if path[0] == "crate" {
            Some(path[1..].to_vec())
        } else if levels > 0 || sources.contains_key(&[module, &path[..1]].concat()) {
            Some([&module[..module.len().checked_sub(levels)?], &path[levels..]].concat())
        } else {
            None
        }
    };
    let paths = paths.into_iter().filter(|path| path.len() > 1).filter_map(absolute);
    paths.filter(|path| !path.is_empty()).collect()
}

/// Consumes one path, or one tree such as `a::{b, c::{d, e}}`, and adds the paths of its leaves.
fn parse_tree(tokens: &mut &[&str], mut path: ModulePath, paths: &mut Vec<ModulePath>) {
    while let Some(token) = tokens.split_off_first() {
        path.push((*token).to_owned());
        match **tokens {
            [":", ":", "{", ..] => {
                *tokens = &tokens[3..];
                while tokens.first().is_some_and(|token| *token != "}") {
                    parse_tree(tokens, path.clone(), paths);
                    let end = tokens.iter().position(|token| [",", "}"].contains(token));
                    *tokens = &tokens[end.unwrap_or(tokens.len())..];
                    *tokens = tokens.strip_prefix(&[","]).unwrap_or(tokens);
                }
                tokens.split_off_first();
                return;
            }
            [":", ":", ..] => *tokens = &tokens[2..],
            _ => break,
        }
    }
    paths.push(path);
}

/// Splits code into words and single punctuation characters.
fn tokenize(code: &str) -> Vec<&str> {
    let is_punctuation = |c: char| !c.is_alphanumeric() && c != '_';
    let mut tokens = Vec::new();
    let mut start = 0;
    for (index, punctuation) in code.match_indices(is_punctuation) {
        tokens.extend([&code[start..index], punctuation]);
        start = index + punctuation.len();
    }
    tokens.retain(|token| !token.trim().is_empty());
    tokens
}

fn read_sources(root: &str) -> Sources {
    sources(&read_files(root))
}

/// The path without extension and the text of each source file, except for tests.
fn read_files(root: &str) -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(root);
    let mut files = Vec::new();
    let mut dirs = vec![root.clone()];
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).expect("a readable folder") {
            let path = entry.expect("a readable entry").path();
            if path.file_stem().is_some_and(|name| name == "tests") {
                continue;
            } else if path.is_dir() {
                dirs.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let module = path.strip_prefix(&root).expect("below the root").with_extension("");
                let text = fs::read_to_string(&path).expect("a readable file");
                files.push((module.display().to_string(), text));
            }
        }
    }
    files
}

/// Takes files as pairs of a path without extension and a text.
fn sources(files: &[(impl AsRef<str>, impl AsRef<str>)]) -> Sources {
    let mut sources = Sources::new();
    for (path, text) in files {
        let module: ModulePath = path.as_ref().split('/').map(str::to_owned).collect();
        let code = text.as_ref().split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let lines = code.lines().filter_map(|line| line.split("//").next());
        if !EXEMPT.contains(&module[0].as_str()) {
            sources.insert(module, lines.collect::<Vec<_>>().join("\n"));
        }
    }
    sources
}

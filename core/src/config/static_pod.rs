//! Reads etcd's command line and environment from the manifest of a Kubernetes pod, such as the
//! static pod that kubeadm writes.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use saphyr_parser::Event;

use super::file::decode;
use super::yaml::Events;
use crate::base::error::Refusal;

/// The deepest nesting that is read. A pod's manifest has about ten levels.
const MAX_DEPTH: usize = 32;

/// The container of a pod that runs etcd, or Quorate in its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Container {
    /// Its position among the pod's containers.
    pub(crate) index: usize,
    /// Its `command` and `args`, with the variables of `environment` expanded.
    pub(crate) words: Vec<String>,
    /// The variables whose values the manifest contains.
    pub(crate) environment: Vec<(String, String)>,
    /// `resources.limits.memory`, in bytes.
    pub(crate) memory_limit: Option<u64>,
    /// Whether the container has a `securityContext` of its own.
    pub(crate) has_security_context: bool,
    /// Whether the container or the pod sets `runAsUser`.
    pub(crate) has_user: bool,
}

impl Container {
    /// Finds the container named `etcd`, or else the only one.
    pub(crate) fn read(path: &str, bytes: &[u8]) -> Result<Self, Refusal> {
        let refuse = |cause: &str| {
            Refusal::new(format!("cannot read the manifest {path}: {cause}"))
                .hint("name the manifest of etcd's pod, or pass etcd's command line after --")
        };
        let text = decode(bytes).map_err(|cause| refuse(&cause.to_string()))?;
        let pod = parse(&text).map_err(|cause| refuse(&cause))?;
        let containers = pod.get("spec").get("containers").items();
        let named = containers.iter().position(|it| it.get("name").text() == Some("etcd"));
        let index = named.or_else(|| (containers.len() == 1).then_some(0));
        let index = index.ok_or_else(|| refuse("it has no container named etcd"))?;
        let container = &containers[index];
        let environment = container.get("env").items().iter().filter_map(|variable| {
            Some((variable.get("name").text()?.into(), variable.get("value").text()?.into()))
        });
        let environment: Vec<(String, String)> = environment.collect();
        let command = container.get("command").items();
        let program = command.first().and_then(YamlNode::text).unwrap_or_default();
        if !matches!(program.rsplit('/').next(), Some("etcd" | "quorate")) {
            return Err(refuse("the command of its container is neither etcd nor quorate"));
        }
        let words = command.iter().chain(container.get("args").items()).filter_map(YamlNode::text);
        let words = words.map(|word| expand(word, &environment)).collect();
        let memory_limit = container.get("resources").get("limits").get("memory").text();
        let contexts = [container, pod.get("spec")].map(|owner| owner.get("securityContext"));
        Ok(Self {
            index,
            words,
            environment,
            memory_limit: memory_limit.and_then(quantity),
            has_security_context: matches!(contexts[0], YamlNode::Map(_)),
            has_user: contexts.iter().any(|context| context.get("runAsUser").text().is_some()),
        })
    }
}

/// Replaces each `$(NAME)` whose value is known, as the kubelet does.
fn expand(word: &str, environment: &[(String, String)]) -> String {
    let mut parts = word.split("$(");
    let mut expanded = String::from(parts.next().unwrap_or_default());
    for part in parts {
        let known = part.split_once(')').and_then(|(name, rest)| {
            Some([environment.iter().rfind(|(other, _)| other == name)?.1.as_str(), rest])
        });
        expanded.extend(known.unwrap_or(["$(", part]));
    }
    expanded
}

/// Parses a size as Kubernetes writes it, such as `512Mi` or `1.5G`.
fn quantity(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let (prefix, base) = unit.strip_suffix('i').map_or((unit, 1000_u64), |prefix| (prefix, 1024));
    let power = ["", "k", "m", "g", "t"].iter().position(|it| it.eq_ignore_ascii_case(prefix))?;
    Some((number.parse::<f64>().ok()? * base.pow(power as u32) as f64) as u64)
}

#[derive(Debug)]
enum YamlNode<'a> {
    Absent,
    Text(Cow<'a, str>),
    List(Vec<Self>),
    /// Keys and values in turn.
    Map(Vec<Self>),
}

impl YamlNode<'_> {
    fn get(&self, key: &str) -> &Self {
        let Self::Map(items) = self else { return &Self::Absent };
        let found = items.as_chunks().0.iter().find(|[name, _]| name.text() == Some(key));
        found.map_or(&Self::Absent, |[_, value]| value)
    }

    fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { &[] }
    }

    fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }
}

/// Parses the first YAML document. An error never quotes the file, which may hold passwords.
fn parse(text: &str) -> Result<YamlNode<'_>, String> {
    let mut parser = Events::new(text);
    let mut open: Vec<Vec<YamlNode<'_>>> = Vec::new();
    loop {
        let (event, _) = parser
            .next_event()
            .map_err(|error| format!("line {}: {}", error.marker().line(), error.info()))?;
        let node = match event {
            Event::SequenceStart(..) | Event::MappingStart(..) if open.len() == MAX_DEPTH => {
                return Err("there are too many levels".to_string());
            }
            Event::SequenceStart(..) | Event::MappingStart(..) => {
                open.push(Vec::new());
                continue;
            }
            Event::SequenceEnd => YamlNode::List(open.pop().unwrap_or_default()),
            Event::MappingEnd => YamlNode::Map(open.pop().unwrap_or_default()),
            Event::Scalar(text, ..) => YamlNode::Text(text),
            Event::StreamEnd => break,
            _ => continue,
        };
        match open.last_mut() {
            Some(parent) => parent.push(node),
            None => return Ok(node),
        }
    }
    Ok(YamlNode::Absent)
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD: &str = "apiVersion: v1\nkind: Pod\nspec:\n  containers:\n  - name: sidecar\n  \
        - command:\n    - /usr/local/bin/etcd\n    - --name=$(NAME)-$(IP)\n    args: [--debug]\n    \
        env:\n    - {name: NAME, value: cp1}\n    - {name: IP, valueFrom: {fieldRef: {}}}\n    \
        name: etcd\n    resources:\n      limits: {memory: 1.5Gi}\n";

    #[test]
    fn container_is_read_with_any_line_ending() {
        let expected = Container {
            index: 1,
            words: ["/usr/local/bin/etcd", "--name=cp1-$(IP)", "--debug"].map(String::from).into(),
            environment: [("NAME".into(), "cp1".into())].into(),
            memory_limit: Some(3 << 29),
            has_security_context: false,
            has_user: false,
        };
        for text in [POD.into(), format!("\u{feff}---\n{POD}").replace('\n', "\r\n")] {
            assert_eq!(Container::read("p", text.as_bytes()).as_ref(), Ok(&expected));
        }
    }

    #[test]
    fn other_files_are_refused_with_the_cause() {
        for (text, cause) in [
            ("", "no container named etcd"),
            ("name: infra0\n", "no container named etcd"),
            ("spec:\n  containers:\n  - command: [sh, -c, etcd]\n", "neither etcd nor quorate"),
            ("a: 1\nb: 'secret\n", "line "),
            (&"[".repeat(100), "too many levels"),
        ] {
            let refusal = Container::read("p", text.as_bytes()).unwrap_err();
            assert!(refusal.message.contains(cause), "{text}: {refusal:?}");
            assert!(!refusal.message.contains("secret"));
        }
    }

    #[test]
    fn quantities_have_decimal_and_binary_units() {
        let sizes = ["100Mi", "2G", "4096", "lots"].map(quantity);
        assert_eq!(sizes, [Some(100 << 20), Some(2_000_000_000), Some(4096), None]);
    }
}

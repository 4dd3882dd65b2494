//! Parses systemd unit files, as far as etcd's units require.

use std::fs;
use std::path::Path;
use std::process::Command;

/// The process that the `[Service]` section of a unit describes.
#[derive(Debug, Default)]
pub(crate) struct SystemdUnit {
    /// `Environment=`, overridden by `EnvironmentFile=`.
    pub(crate) environment: Vec<(String, String)>,
    /// `ExecStart=`, split into words.
    exec: Vec<String>,
    /// `User=`
    pub(crate) user: Option<String>,
}

impl SystemdUnit {
    /// Parses the unit file at `path`.
    ///
    /// # Panics
    /// If the unit does not exist, or has no `ExecStart=`.
    pub(crate) fn read(path: &Path) -> Self {
        let text = fs::read_to_string(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
        let name = path.file_stem().expect("a unit has a name").to_string_lossy().into_owned();
        let host = fs::read_to_string("/proc/sys/kernel/hostname").expect("the machine has a name");
        let mut unit = Self::default();
        let mut files = Vec::new();
        let mut section = "";
        for line in text.lines().map(str::trim) {
            if line.starts_with('[') {
                section = line;
            }
            let Some((key, value)) = line.split_once('=').filter(|_| section == "[Service]") else {
                continue;
            };
            let value = value.replace("%p", &name).replace("%H", host.trim());
            match key {
                "Environment" => {
                    unit.environment
                        .extend(split_words(&value).iter().map(|w| split_assignment(w)));
                }
                "EnvironmentFile" => files.push(value),
                "ExecStart" => unit.exec = split_words(&value),
                "User" => unit.user = Some(value),
                _ => {}
            }
        }
        for file in files {
            let read = fs::read_to_string(file.trim_start_matches('-'));
            let text = match read {
                Ok(text) => text,
                Err(_) if file.starts_with('-') => continue,
                Err(error) => panic!("{file}: {error}"),
            };
            let lines = text.lines().map(str::trim);
            let assigned = lines.filter(|line| line.contains('=') && !line.starts_with(['#', ';']));
            unit.environment.extend(assigned.map(|line| {
                let (name, value) = split_assignment(line);
                (name, split_words(&value).join(" "))
            }));
        }
        assert!(!unit.exec.is_empty(), "{} starts nothing", path.display());
        unit
    }

    /// Returns the unit's command with `program` as the binary, run as the unit's user if set.
    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = match &self.user {
            Some(user) => {
                let mut command = Command::new("setpriv");
                command.args([&format!("--reuid={user}"), &format!("--regid={user}")]);
                command.arg("--clear-groups").arg(program);
                command
            }
            None => Command::new(program),
        };
        for word in &self.exec[1..] {
            match word.strip_prefix('$') {
                // `${NAME}` is one argument, and `$NAME` is split at blanks.
                Some(name) if name.starts_with('{') => {
                    command.arg(self.variable(name.trim_matches(['{', '}'])));
                }
                Some(name) => drop(command.args(split_words(self.variable(name)))),
                None => drop(command.arg(word)),
            }
        }
        super::cluster::clear_etcd_env(&mut command);
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        command
    }

    /// The last definition of a variable.
    fn variable(&self, name: &str) -> &str {
        let definition = self.environment.iter().rev().find(|(other, _)| other == name);
        definition.map_or("", |(_, value)| value)
    }
}

fn split_assignment(text: &str) -> (String, String) {
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    (name.to_owned(), value.to_owned())
}

/// Splits a text at blanks, and removes quotation marks.
fn split_words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    for c in text.chars() {
        match quote {
            Some(end) if c == end => quote = None,
            Some(_) => word.get_or_insert_default().push(c),
            None if c == '"' || c == '\'' => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            None if c.is_whitespace() => words.extend(word.take()),
            None => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

//! The settings of an etcd member, read as Quorate would read them, and what will differ.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::base::error::Refusal;
use crate::config::arguments::{self, Arguments};
use crate::config::environment::UnusedVariables;
use crate::config::{Config, Container, GivenValue, Origin, Settings, ValueSource, flags};

/// How an etcd member is configured.
#[derive(Clone, Debug, Default)]
pub struct EtcdSettings {
    pub(super) values: Settings,
    /// The first word of the command line, unless that is a flag.
    pub(super) program: Option<String>,
    /// The flags of the command line, with passwords redacted.
    pub(super) flags: Vec<String>,
    /// The path of the pod's manifest, and its container.
    pub(super) pod: Option<(String, Container)>,
    /// The member that has reported this command line. Its environment is unknown.
    pub(super) reporter: Option<String>,
    /// The words of the command line that Quorate does not accept.
    rejected: Vec<Refusal>,
    unused_variables: UnusedVariables,
    notices: Vec<String>,
    /// Whether values are missing, so that flags cannot be checked against each other.
    is_partial: bool,
}

impl EtcdSettings {
    /// Reads a command line, with or without the name of the binary, and its environment.
    pub fn from_command_line(
        words: &[String],
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Self {
        let mut read = Self::default();
        let skipped = usize::from(words.first().is_some_and(|word| !word.starts_with('-')));
        read.program = words[..skipped].first().cloned();
        for (name, text) in read.parse(&words[skipped..]) {
            if text.contains("$(") {
                read.notices.push(format!("-{name} is not checked: its value is set at the start"));
                read.is_partial = true;
                continue;
            }
            read.values.set(name, GivenValue { text, source: ValueSource::Flag });
        }
        let flags = read.values.iter().map(|(name, given)| format!("--{name}={}", given.text));
        read.flags = flags.collect();
        read.unused_variables = read.values.take_environment(environment, |_| true);
        let unknown = &read.unused_variables.unknown;
        if !unknown.is_empty() {
            read.notices.push(format!("unknown variables are ignored: {}", unknown.join(", ")));
        }
        read.notices.extend(read.values.sanitize());
        read
    }

    /// Reads the manifest of etcd's pod.
    ///
    /// # Errors
    /// The file is not the manifest of a pod that runs etcd.
    pub fn from_manifest(path: &str, bytes: &[u8]) -> Result<Self, Refusal> {
        let container = Container::read(path, bytes)?;
        let read = Self::from_command_line(&container.words, container.environment.clone());
        Ok(Self { pod: Some((path.into(), container)), ..read })
    }

    pub(super) fn reported(member: &str, words: &[String]) -> Self {
        let read = Self::from_command_line(words, []);
        Self { reporter: Some(member.into()), is_partial: true, ..read }
    }

    /// The path of a configuration file that the caller must pass to [`Self::load_config_file`].
    pub fn config_file(&self) -> Option<&str> {
        self.values.config_file()
    }

    /// Replaces the flags and variables by those of the configuration file, as etcd does.
    ///
    /// # Errors
    /// The file is malformed.
    pub fn load_config_file(&mut self, path: &str, bytes: &[u8]) -> Result<(), Refusal> {
        let (values, notices) = self.values.from_file(path, bytes)?;
        self.values = values;
        self.notices.extend(notices);
        self.notices.extend(self.values.sanitize());
        Ok(())
    }

    /// Parses the flags, and sets aside each one that is rejected, so that all are reported.
    fn parse(&mut self, words: &[String]) -> Vec<(&'static str, String)> {
        let mut accepted = Vec::new();
        let mut rest = words;
        while let Some(word) = rest.first() {
            let is_flag = |word: &String| word.starts_with('-');
            let has_value = !word.contains('=') && rest.get(1).is_some_and(|next| !is_flag(next));
            let length = 1 + usize::from(has_value);
            // A value may look like a flag, as in `--quota-backend-bytes -1`.
            let read =
                |length| arguments::read(&rest[..length], flags::all()).map(|it| (it, length));
            let longer = |refusal| read(rest.len().min(2)).map_err(|_| refusal);
            let taken = match read(length).or_else(longer) {
                Ok((_, taken)) => {
                    accepted.extend_from_slice(&rest[..taken]);
                    taken
                }
                Err(refusal) => {
                    self.rejected.push(refusal);
                    length
                }
            };
            rest = &rest[taken..];
        }
        match arguments::read(&accepted, flags::all()) {
            Ok(Arguments::Flags(given)) => given,
            Ok(Arguments::Help) => Vec::new(),
            Err(refusal) => {
                self.rejected.push(refusal);
                Vec::new()
            }
        }
    }

    /// The reasons for which Quorate would not start with these settings.
    pub(super) fn refusals(&self) -> Vec<Refusal> {
        let mut refusals = self.values.invalid_values();
        if refusals.is_empty() && !self.is_partial {
            let config = Config::validate(self.values.clone(), [0; 32]);
            refusals.extend(config.and_then(|it| it.check_listeners(&it.listen_peer_urls)).err());
            refusals.extend(self.unused_variables.check(&self.values).err());
        }
        [self.rejected.clone(), refusals].concat()
    }

    /// The name of the member that has these settings.
    pub(super) fn member(&self) -> Option<&str> {
        self.reporter.as_deref().or_else(|| self.values.text("name"))
    }

    /// Whether kubeadm has written these settings, judging by where it keeps the CA.
    pub(super) fn is_of_kubeadm(&self) -> bool {
        self.values.text("trusted-ca-file") == Some("/etc/kubernetes/pki/etcd/ca.crt")
    }

    fn is_default(&self, flag: &str) -> bool {
        self.values.effective(flag).1 == Origin::Default
    }
}

/// Lists what will behave differently, each point once.
pub(super) fn differences(all: &[EtcdSettings], has_auth: bool) -> Vec<String> {
    let mut lines = Vec::new();
    for settings in all {
        lines.extend(settings.notices.iter().cloned());
        lines.extend(settings.values.notices());
    }
    let is_default = |flag| all.is_empty() || all.iter().any(|it| it.is_default(flag));
    let general = [
        (
            is_default("log-format"),
            "the log is text, with other messages: -log-format=json gives etcd's JSON keys",
        ),
        (
            is_default("quota-backend-bytes"),
            "the default quota is a quarter of the disk, instead of 2 GiB",
        ),
        (
            is_default("enable-v2") && is_default("v2-deprecation"),
            "the v2 API comes on once the migration is finished: -enable-v2=false keeps it off",
        ),
        (has_auth, "finishing the migration invalidates simple auth tokens: clients log in again"),
        (true, "space is reclaimed without defragmentation, and NOSPACE clears by itself"),
        (
            true,
            "etcdutl cannot read the data directory: back up with etcdctl snapshot save, or with \
             quorate backup",
        ),
    ];
    lines.extend(general.iter().filter(|(applies, _)| *applies).map(|(_, line)| line.to_string()));
    let mut unique = Vec::new();
    for line in lines {
        if !unique.contains(&line) {
            unique.push(line);
        }
    }
    unique
}

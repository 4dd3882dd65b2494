//! A failure before it is worded: its kind, its remedy, and the files that it concerns.
//!
//! Decoders and loaders return a [`Failure`]. Decisions read its defect. The operator gets a
//! [`Refusal`], which is rendered once, by code that knows the layout of the data directory.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::error::Refusal;

/// A text for the operator that may name files of the data directory.
///
/// A decoder knows a file only by the path of its disk operations. The real path depends on the
/// layout, so the files stay apart from the words until the text is rendered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Text(Vec<TextPart>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum TextPart {
    Words(String),
    File(String),
}

impl Text {
    /// Names a file or directory, given the path of its disk operations.
    pub(crate) fn file(path: &str) -> Self {
        Self(Vec::from([TextPart::File(path.into())]))
    }

    /// Appends words, or another text.
    #[must_use]
    pub(crate) fn then(mut self, next: impl Into<Self>) -> Self {
        self.0.extend(next.into().0);
        self
    }

    /// Appends a [file](Self::file).
    #[must_use]
    pub(crate) fn then_file(self, path: &str) -> Self {
        self.then(Self::file(path))
    }

    /// Words the text. `real_path` maps the path of a disk operation.
    pub(crate) fn render(&self, real_path: &dyn Fn(&str) -> String) -> String {
        let render = |part: &TextPart| match part {
            TextPart::Words(words) => words.clone(),
            TextPart::File(path) => real_path(path),
        };
        self.0.iter().map(render).collect()
    }
}

impl From<String> for Text {
    fn from(words: String) -> Self {
        Self(Vec::from([TextPart::Words(words)]))
    }
}

impl From<&str> for Text {
    fn from(words: &str) -> Self {
        String::from(words).into()
    }
}

/// Prints the paths of the disk operations.
impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(&|path| path.into()))
    }
}

/// What a failure says about the stored data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    /// A file is missing or has wrong content. Only this allows a member to discard its log.
    Damaged,
    /// A read has failed for a reason that says nothing about the file, so the file may be intact.
    Unreadable,
    /// A later release of etcd wrote its database, so another copy would fail in the same way.
    LaterEtcdFormat,
}

/// What the operator must do about a [`Defect`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remedy {
    ReplaceMember,
    UpgradeForEtcd,
}

impl Defect {
    const fn remedy(self) -> Remedy {
        match self {
            Self::Damaged | Self::Unreadable => Remedy::ReplaceMember,
            Self::LaterEtcdFormat => Remedy::UpgradeForEtcd,
        }
    }
}

impl Remedy {
    /// The hint for the operator.
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::ReplaceMember => {
                "nothing was changed; replace the member, or put back an intact copy of its data"
            }
            Self::UpgradeForEtcd => {
                "use a later release of quorate, or first downgrade the cluster to etcd 3.7"
            }
        }
    }
}

/// Which refusal a failure is, so that the simulator need not read its message.
///
/// The kind never decides what happens to the data. A file with a wrong magic number, for example,
/// counts as damage only in some situations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The member has run before, but its directory is empty.
    AlreadyBootstrapped,
    /// The peers know the member with another data directory.
    ReplacedDirectory,
    /// The data directory belongs to another member.
    SwappedDirectory,
    /// The cluster no longer lists the member.
    NoLongerMember,
    /// The members of the cluster differ from the list in the flags.
    OtherMembers,
    /// Another cluster runs at a listed URL.
    OtherCluster,
    /// The member has formed a second cluster with the ID of an earlier one.
    SecondCluster,
    /// No member of the cluster to be joined responds.
    NoCluster,
    /// The member list lacks this member, has other URLs for it, or has a duplicate URL.
    InvalidList,
    /// The discovery service gives this process no usable member list.
    Discovery,
    /// The SRV records stay incomplete, or keep differing between the members.
    SrvTimeout,
    /// `quorate join` finds no usable endpoint, is rejected, or finds its place taken.
    Enrollment,
    /// The cluster to be joined has agreed on an unsupported version.
    UnsupportedClusterVersion,
    /// A member of that cluster runs an unsupported release, or no member reports its release.
    IncompatiblePeers,
    /// `-force-new-cluster` is unsafe, or finds no member in the directory.
    ForceRefused,
    /// The identity file is damaged.
    DamagedIdentity,
    /// A log segment has no valid header.
    DamagedLogHeader,
    /// A durable record of the log is damaged.
    DamagedLog,
    /// The directory has a log, but no identity file.
    MissingIdentity,
    /// The member has had a log, but has none now.
    MissingLog,
    /// A segment in the middle of the log is missing.
    MissingLogSegment,
    /// The log has reached further before.
    MissingLogEnd,
    /// No snapshot that the log needs can be read.
    MissingSnapshot,
    /// Parts of the log contradict their file names, each other, or the snapshot.
    InconsistentLog,
    /// A later release of Quorate wrote a file.
    LaterFormat,
    /// The directory has data of etcd that this start cannot take over.
    EtcdDirectory,
    /// A takeover finds no data of etcd.
    NoEtcdData,
    /// A takeover finds that etcd still runs.
    EtcdRunning,
    /// A takeover finds a raised alarm.
    EtcdAlarm,
    /// A takeover finds a peer that is unreachable, or a learner.
    PeerNotReady,
    /// Any other failure.
    Other,
}

/// Why a node cannot start or continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub(crate) message: Text,
    /// `None` if no decision depends on the cause. The hints then include the remedy.
    defect: Option<Defect>,
    pub(crate) kind: FailureKind,
    /// The hints that precede the remedy of the defect.
    hints: Vec<Text>,
    /// The hints that follow it, the safest first.
    alternatives: Vec<String>,
    is_syntax_error: bool,
}

impl Failure {
    /// Creates a failure that says nothing about the stored data.
    pub(crate) fn new(message: impl Into<Text>) -> Self {
        let (hints, alternatives) = Default::default();
        Self {
            message: message.into(),
            defect: None,
            kind: FailureKind::Other,
            hints,
            alternatives,
            is_syntax_error: false,
        }
    }

    /// Creates a failure because of [damaged](Defect::Damaged) data.
    pub(crate) fn damaged(message: impl Into<Text>) -> Self {
        Self::new(message).with_defect(Defect::Damaged)
    }

    #[must_use]
    pub(crate) const fn with_defect(mut self, defect: Defect) -> Self {
        self.defect = Some(defect);
        self
    }

    #[must_use]
    pub(crate) const fn with_kind(mut self, kind: FailureKind) -> Self {
        self.kind = kind;
        self
    }

    /// Adds a hint after the earlier ones, and before the remedy.
    #[must_use]
    pub(crate) fn hint(mut self, hint: impl Into<Text>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// Adds a hint before all others.
    #[must_use]
    pub(crate) fn first_hint(mut self, hint: impl Into<Text>) -> Self {
        self.hints.insert(0, hint.into());
        self
    }

    /// Adds a hint after all others, and so after the remedy.
    #[must_use]
    pub(crate) fn last_hint(mut self, hint: impl Into<String>) -> Self {
        self.alternatives.push(hint.into());
        self
    }

    /// Adds the commands that carry out the remedy. They follow it directly, because the
    /// alternatives are riskier.
    #[must_use]
    pub(crate) fn with_commands(mut self, commands: impl IntoIterator<Item = String>) -> Self {
        self.alternatives = commands.into_iter().chain(self.alternatives).collect();
        self
    }

    /// Whether the data is known to be [damaged](Defect::Damaged).
    pub(crate) fn is_damage(&self) -> bool {
        self.defect == Some(Defect::Damaged)
    }

    pub(crate) fn remedy(&self) -> Option<Remedy> {
        self.defect.map(Defect::remedy)
    }

    /// Words the failure. `real_path` maps the path of a disk operation.
    pub(crate) fn render(self, real_path: &dyn Fn(&str) -> String) -> Refusal {
        let mut hints: Vec<String> = self.hints.iter().map(|hint| hint.render(real_path)).collect();
        hints.extend(self.remedy().map(|remedy| remedy.text().into()));
        hints.extend(self.alternatives);
        Refusal { message: self.message.render(real_path), hints, syntax: self.is_syntax_error }
    }

    /// Words the failure with the paths of the disk operations, for a caller that has no layout.
    ///
    /// This is no `From`, because `?` would then drop the defect unnoticed.
    pub fn into_refusal(self) -> Refusal {
        self.render(&|path| path.into())
    }
}

impl Refusal {
    /// Turns the text back into a failure of this kind.
    pub(crate) fn with_kind(self, kind: FailureKind) -> Failure {
        Failure::from(self).with_kind(kind)
    }
}

impl From<Refusal> for Failure {
    fn from(Refusal { message, hints, syntax }: Refusal) -> Self {
        let hints = hints.into_iter().map(Text::from).collect();
        Self { hints, is_syntax_error: syntax, ..Self::new(message) }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;

    #[test]
    fn only_files_get_real_paths() {
        let text = Text::from("quorate/wal, not ").then_file("quorate/a b").then(": damaged");
        assert_eq!(
            text.render(&|path| format!("<{path}>")),
            "quorate/wal, not <quorate/a b>: damaged"
        );
    }

    #[test]
    fn remedy_and_its_commands_precede_the_alternatives() {
        let failure = Failure::damaged("m").last_hint("e").hint("b").first_hint("a");
        let hints = failure.with_commands(["d".into()]).into_refusal().hints;
        assert_eq!(hints, ["a", "b", Remedy::ReplaceMember.text(), "d", "e"]);
    }

    #[test]
    fn wording_of_a_refusal_does_not_make_it_damage() {
        let refusal = Refusal::new("m").hint(Remedy::ReplaceMember.text()).into_syntax_error();
        let failure = Failure::from(refusal.clone());
        assert!(!failure.is_damage() && failure.remedy().is_none());
        assert_eq!(failure.into_refusal(), refusal);
    }
}

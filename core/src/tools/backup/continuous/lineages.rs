//! Where the continuous backup of each lineage is.
//!
//! The first one is in the directory itself, as in earlier releases. A cluster that was restored or
//! has formed again gets `lineage-2`, and so on. No follower changes the files of another lineage.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::archive::LINEAGE_STEM;
use super::catalog::FileCatalog;
use super::directory::{ArchiveFiles, path_of};
use crate::base::error::Refusal;
use crate::tools::backup::lineage::Lineage;
use crate::tools::backup::refusals;

/// The directory of one lineage, within the *root* that `-to-dir` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineageDir(u64);

impl LineageDir {
    /// The root itself.
    pub const FIRST: Self = Self(1);

    /// Lists them, oldest first.
    ///
    /// # Errors
    /// The root cannot be listed.
    pub fn all(root: &impl ArchiveFiles) -> Result<Vec<Self>, Refusal> {
        let names = root.list().map_err(|cause| refusals::unreadable(root.path(), &cause))?;
        let parse = |name: &String| {
            let dir = Self(name.strip_prefix(LINEAGE_STEM)?.parse::<u32>().ok()?.into());
            (dir > Self::FIRST && dir.name() == *name).then_some(dir)
        };
        let mut all: Vec<Self> = names.iter().filter_map(parse).chain([Self::FIRST]).collect();
        all.sort_unstable();
        Ok(all)
    }

    /// The directory in which a follower begins: the last one, if it can compare the history in that with
    /// the cluster's. Otherwise it might join two histories, so it gets a new one.
    ///
    /// # Errors
    /// A directory cannot be listed.
    pub fn current<D: ArchiveFiles>(root: &str, open: impl Fn(&str) -> D) -> Result<Self, Refusal> {
        let last = Self::all(&open(root))?.pop().unwrap_or(Self::FIRST);
        let (_, summary) = FileCatalog::open(&open(&last.path(root)))?;
        Ok(Self(last.0 + u64::from(summary.has_opaque_file)))
    }

    fn name(self) -> String {
        format!("{LINEAGE_STEM}{}", self.0)
    }

    /// The path by which the operator names this lineage. For the first one, it does not exist.
    pub fn name_in(self, root: &str) -> String {
        path_of(root, &self.name())
    }

    /// The root, if `path` names its first lineage.
    pub fn root_of_first(path: &str) -> Option<&str> {
        match path.trim_end_matches('/').strip_suffix(&Self::FIRST.name())? {
            "" => Some("."),
            root => root.ends_with('/').then_some(root),
        }
    }

    /// The path of the files.
    pub fn path(self, root: &str) -> String {
        if self == Self::FIRST { root.into() } else { self.name_in(root) }
    }

    /// The directory for a cluster that this one cannot follow. It is a new one, unless an earlier
    /// cluster has returned.
    ///
    /// # Errors
    /// A directory cannot be listed.
    pub fn successor<D: ArchiveFiles>(
        self,
        root: &str,
        lineage: Lineage,
        open: impl Fn(&str) -> D,
    ) -> Result<Self, Refusal> {
        let all = Self::all(&open(root))?;
        let new = Self(all.last().unwrap_or(&self).0 + 1);
        for dir in all.into_iter().rev() {
            let (_, summary) = FileCatalog::open(&open(&dir.path(root)))?;
            if summary.lineage() == Some(lineage) && !summary.has_opaque_file {
                // If this one has the same lineage, the history has forked.
                return Ok(if dir == self { new } else { dir });
            }
        }
        Ok(new)
    }
}

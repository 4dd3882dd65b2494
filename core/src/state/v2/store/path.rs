//! Helpers for the slash-separated paths of the v2 store.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::scan;

/// Returns the canonical form of a path: absolute, without a trailing slash, and without empty, `.`
/// or `..` components. `..` stops at the root.
pub fn clean(path: &str) -> Cow<'_, str> {
    if is_clean(path) {
        return Cow::Borrowed(path);
    }
    let mut names = Vec::with_capacity(8);
    names.push("");
    for component in split_slashes(path) {
        match component {
            "" | "." => {}
            ".." => names.truncate((names.len() - 1).max(1)),
            name => names.push(name),
        }
    }
    Cow::Owned(if names.len() == 1 { "/".into() } else { names.join("/") })
}

fn is_clean(path: &str) -> bool {
    let is_name = |name: &str| !matches!(name, "" | "." | "..");
    path == "/" || path.strip_prefix('/').is_some_and(|rest| split_slashes(rest).all(is_name))
}

/// Splits a path at its slashes. This is a hot path with short components, so it uses `scan`.
fn split_slashes(path: &str) -> impl Iterator<Item = &str> {
    let mut rest = Some(path);
    core::iter::from_fn(move || {
        let path = rest?;
        let slash = scan::first_match(path.as_bytes(), |word| scan::mask_eq(word, b'/'));
        let (part, after) = path.split_at(slash);
        rest = after.strip_prefix('/');
        Some(part)
    })
}

/// Returns the components of a clean path. The root has none.
pub(crate) fn components(path: &str) -> impl Iterator<Item = &str> {
    split_slashes(path).filter(|name| !name.is_empty())
}

/// Splits a clean path into its parent and name. Returns `None` for the root.
pub(crate) fn split(path: &str) -> Option<(&str, &str)> {
    let (parent, name) = path.rsplit_once('/')?;
    let parent = if parent.is_empty() { "/" } else { parent };
    (!name.is_empty()).then_some((parent, name))
}

pub(crate) fn join(directory: &str, name: &str) -> String {
    let directory = if directory == "/" { "" } else { directory };
    [directory, "/", name].concat()
}

/// Returns all directories above a clean path, root first, and then the path itself.
pub(crate) fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    let below = path.match_indices('/').skip(1).filter_map(move |(at, _)| path.get(..at));
    let itself = (path != "/").then_some(path);
    core::iter::once("/").chain(below).chain(itself)
}

/// Whether `path` is below the directory `ancestor`. A directory is not below itself.
pub(crate) fn is_below(path: &str, ancestor: &str) -> bool {
    let rest = path.strip_prefix(ancestor);
    rest.is_some_and(|rest| rest.starts_with('/') || (ancestor == "/" && !rest.is_empty()))
}

/// Whether a name is left out of listings.
pub(crate) fn is_hidden(name: &str) -> bool {
    name.starts_with('_')
}

/// Whether `path` has a hidden component below `watched`, so that a watcher there is not notified.
pub(crate) fn is_hidden_from(path: &str, watched: &str) -> bool {
    path.strip_prefix(watched).is_some_and(|below| components(below).any(is_hidden))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clean_returns_canonical_path() {
        for (path, cleaned) in [
            ("/", "/"),
            ("", "/"),
            ("/1/a", "/1/a"),
            ("1/a", "/1/a"),
            ("/1//a/", "/1/a"),
            ("/1/./a/../b", "/1/b"),
            ("/../../x", "/x"),
            ("/1/..a/.b", "/1/..a/.b"),
            ("//", "/"),
        ] {
            assert_eq!(clean(path), cleaned, "{path:?}");
        }
    }

    #[test]
    fn path_is_split_and_joined() {
        assert_eq!(split("/"), None);
        assert_eq!(split("/1"), Some(("/", "1")));
        assert_eq!(split("/1/a/b"), Some(("/1/a", "b")));
        assert_eq!(ancestors("/").collect::<Vec<_>>(), ["/"]);
        assert_eq!(ancestors("/1/a").collect::<Vec<_>>(), ["/", "/1", "/1/a"]);
        assert_eq!((join("/", "1"), join("/1", "a")), ("/1".into(), "/1/a".into()));
        assert_eq!(components("/1/a").collect::<Vec<_>>(), ["1", "a"]);
        assert_eq!(components("/").count(), 0);
    }

    #[test]
    fn below_and_hidden_compare_whole_components() {
        assert!(is_below("/1/a", "/1"));
        assert!(is_below("/1", "/"));
        assert!(!is_below("/", "/"));
        assert!(!is_below("/1/ab", "/1/a"));
        assert!(!is_below("/1/a", "/1/a"));
        assert!(is_hidden_from("/1/_a", "/1"));
        assert!(is_hidden_from("/1/a/_b/c", "/1/a"));
        assert!(!is_hidden_from("/1/_a/b", "/1/_a"));
        assert!(!is_hidden_from("/1/a_b", "/"));
    }
}

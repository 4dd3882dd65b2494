//! Runs the binary as users get it: under the restrictions of a unit, or in the image's environment.
//!
//! `QUORATE_SHIPPED_AS=unit` or `image` does so for the members of any test. Both need root.

use std::env;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::generated::{read, root};
use super::{binary, require, sandbox};

const PACKAGING_DIR: &str = "shell/daemon/packaging";

/// A form in which users get the binary.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shipped {
    /// The Debian package's service of this name.
    Unit(&'static str),
    /// The image's files, variables, user and working directory, on this machine's network.
    Image,
}

impl Shipped {
    pub(crate) fn from_env() -> Option<Self> {
        match env::var("QUORATE_SHIPPED_AS").ok()?.as_str() {
            "unit" => Some(Self::Unit("quorate")),
            "image" => Some(Self::Image),
            other => panic!("QUORATE_SHIPPED_AS is {other}: set it to unit or image"),
        }
    }

    /// Wraps a command of the binary, whose files are in the test's directory `dir`.
    pub(crate) fn wrap(self, command: &Command, dir: &Path) -> Command {
        require::root();
        let mut wrapped = match self {
            Self::Unit(name) => unit_command(name),
            Self::Image => image_command(dir),
        };
        wrapped.args(command.get_args()).current_dir(command.get_current_dir().unwrap_or(dir));
        wrapped.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        wrapped
    }
}

fn unit_command(name: &str) -> Command {
    require::program("systemd-analyze");
    let mut command = Command::new("/usr/bin/python3");
    command.env_clear().arg(root().join("tests/data/as_unit.py"));
    command.arg(root().join(format!("{PACKAGING_DIR}/debian/{name}.service"))).arg(binary());
    command
}

/// The root of the image's file system for the test in `dir`. The first call writes it.
pub(crate) fn image_root(dir: &Path) -> PathBuf {
    let image = dir.join("image");
    if !image.exists() {
        let mut script = Command::new(root().join(PACKAGING_DIR).join("image-root"));
        sandbox::run(script.arg(binary()).arg(&image)).expect("the image is written");
        fs::set_permissions(dir, Permissions::from_mode(0o777)).expect("the test owns it");
    }
    image.join("root")
}

fn image_command(dir: &Path) -> Command {
    let file = read(format!("{PACKAGING_DIR}/Containerfile")).replace("\\\n", " ");
    let (_, stage) = file.rsplit_once("\nFROM ").expect("it has a last stage");
    let words = |instruction: &str| -> Vec<&str> {
        let lines = stage.lines().filter_map(|line| line.strip_prefix(instruction));
        lines.flat_map(str::split_whitespace).collect()
    };
    let (user, group) = words("USER ")[0].split_once(':').expect("the user has a group");
    let (volume, working_dir) = (words("VOLUME ")[0], words("WORKDIR ")[0]);
    let script = format!(
        r#"for dir in /dev /proc "$1"; do mkdir -p "$0$dir"; mount --bind "$dir" "$0$dir"; done
        install -d -o {user} -g {group} "$0{volume}"
        shift
        exec unshare --root="$0" --wd={working_dir} --setuid={user} --setgid={group} quorate "$@""#
    );
    let mut command = Command::new("unshare");
    command.env_clear().envs(words("ENV ").into_iter().filter_map(|it| it.split_once('=')));
    command.args(["--mount", "sh", "-ec", &script]).arg(image_root(dir)).arg(dir);
    command
}

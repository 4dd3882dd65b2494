//! Runs an S3 server on loopback, and creates keys with `age-keygen`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use super::address::unique_address;
use super::cluster::{clean_command, dir_contents};
use super::podman::stdout_of;
use super::process::Process;
use super::wait::wait_for;
use super::{require, sandbox};

pub(crate) const ACCESS_KEY: &str = "test-access-key";
pub(crate) const SECRET_KEY: &str = "test-secret-key";

/// The variables for a server at `endpoint`. With credentials, no client asks a metadata service.
pub(crate) fn aws_variables(endpoint: &str) -> [(&'static str, String); 4] {
    [
        ("AWS_ENDPOINT_URL", endpoint.into()),
        ("AWS_ACCESS_KEY_ID", ACCESS_KEY.into()),
        ("AWS_SECRET_ACCESS_KEY", SECRET_KEY.into()),
        ("AWS_EC2_METADATA_DISABLED", "true".into()),
    ]
}

/// MinIO, with the bucket `backups`.
pub(crate) struct S3Server {
    pub(crate) process: Process,
    pub(crate) endpoint: String,
    dir: TempDir,
}

impl S3Server {
    pub(crate) fn start() -> Self {
        Self::start_at(&unique_address().to_string())
    }

    pub(crate) fn start_at(host: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory for the objects");
        let mut minio = clean_command(require::path_in("QUORATE_MINIO", "MinIO"));
        minio.args(["server", "--address", &format!("{host}:9000")]).arg(dir.path().join("data"));
        minio.env("HOME", dir.path()).env("MINIO_BROWSER", "off").env("MINIO_UPDATE", "off");
        minio.env("MINIO_ROOT_USER", ACCESS_KEY).env("MINIO_ROOT_PASSWORD", SECRET_KEY);
        let process = Process::start(minio, &dir.path().join("log"));
        let server = Self { process, endpoint: format!("http://{host}:9000"), dir };
        server.await_ready();
        server
    }

    pub(crate) fn await_ready(&self) {
        wait_for("the bucket exists", || sandbox::run(&mut self.rclone("mkdir s3:backups")).ok());
    }

    /// A command of `rclone`, which calls this server `s3:`.
    pub(crate) fn rclone(&self, words: &str) -> Command {
        require::program("rclone");
        let mut rclone = clean_command("rclone");
        rclone.args(words.split(' ')).args(["--config=", "--retries=1", "--low-level-retries=1"]);
        for (option, value) in [
            ("TYPE", "s3"),
            ("PROVIDER", "Minio"),
            ("ENDPOINT", &self.endpoint),
            ("ACCESS_KEY_ID", ACCESS_KEY),
            ("SECRET_ACCESS_KEY", SECRET_KEY),
        ] {
            rclone.env(format!("RCLONE_CONFIG_S3_{option}"), value);
        }
        rclone
    }

    /// Whether an upload is neither complete nor aborted. MinIO's API lists those only by their keys.
    pub(crate) fn has_parts(&self) -> bool {
        !dir_contents(&self.dir.path().join("data/.minio.sys/multipart")).is_empty()
    }

    /// The sorted names below a prefix, without those that begin with a dot.
    pub(crate) fn names(&self, prefix: &str) -> Vec<String> {
        let listed = stdout_of(&mut self.rclone(&format!("lsf s3:backups/{prefix}")));
        listed.lines().filter(|name| !name.starts_with('.')).map(str::to_owned).collect()
    }
}

/// Writes a private key into `dir`, and returns its public key.
pub(crate) fn create_key(dir: &Path, name: &str) -> String {
    require::program("age-keygen");
    let file: PathBuf = dir.join(name);
    sandbox::run(clean_command("age-keygen").arg("-o").arg(&file)).expect("a key is created");
    let text = fs::read_to_string(file).expect("the key is read");
    let public = text.lines().find_map(|line| line.strip_prefix("# public key: "));
    public.expect("the file names its public key").to_owned()
}

//! `quorate reset-root`: stores a new password for root in a data directory.
//!
//! This opens no security hole: a user who can write there controls the member's data anyway.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

use quorate_core::Config;
use quorate_core::base::error::Refusal;
use quorate_core::state::v2::auth::new_root;
use quorate_core::storage::disk_state::IDENTITY;

use crate::flags::CommandLine;
use crate::platform::{TokioPlatform, parent_dir, sync_dir};
use crate::serve::locate_data;

/// Generates the password and writes its hash. Returns the lines to print.
pub(crate) fn run(cli: &CommandLine) -> Result<Vec<String>, Refusal> {
    let config = Config::validate(locate_data(cli.settings.clone()), TokioPlatform::random())?;
    let dir = &config.data_dir;
    let Ok(identity) = fs::metadata(config.real_path(IDENTITY)) else {
        return Err(Refusal::new(format!("the data directory {dir} contains no Quorate data"))
            .hint("use the -data-dir of a member of the cluster; nothing was changed")
            .hint("if the directory exists but cannot be read, run this as its owner or as root"));
    };
    // 128 random bits cannot be guessed, but can still be typed.
    let password = random_u128();
    let file = new_root::file(&format!("{password:032x}"), random_u128().to_be_bytes());
    let path = config.real_path(new_root::PATH);
    write_atomically(Path::new(&path), &file, &identity).map_err(|error| {
        Refusal::new(format!("cannot write to the data directory {dir}: {error}"))
            .hint("root's password was not changed")
    })?;
    Ok(vec![
        format!("the new password of the user root is {password:032x}"),
        format!("it takes effect in the whole cluster once the member in {dir} is restarted"),
        "if the v3 API has a user root too, it gets the same password".to_owned(),
        "once its log reports that, set passwords of your own: with PUT /v2/auth/users/root, and \
         with 'quorate user passwd root' for the v3 API"
            .to_owned(),
    ])
}

fn random_u128() -> u128 {
    let random = TokioPlatform::random();
    let (half, _) = random.split_first_chunk().expect("32 bytes are more than 16");
    u128::from_be_bytes(*half)
}

/// Writes a file atomically, owned by `owner`'s user, because another user may run this command.
fn write_atomically(path: &Path, content: &[u8], owner: &fs::Metadata) -> io::Result<()> {
    let temp = path.with_extension("part");
    match fs::remove_file(&temp) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    // `create_new` ensures that no existing symbolic link is followed.
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temp)?;
    fchown(&file, Some(owner.uid()), Some(owner.gid()))?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&temp, path)?;
    sync_dir(parent_dir(path))
}

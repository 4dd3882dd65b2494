//! Compares the verdict of `verify` with the start that follows.

use super::*;
use crate::tools::salvage::{DIRS, DirHealth, MemberFiles};

/// A member with several snapshots, and entries after the last.
fn member_with_files() -> Member {
    let mut member = leader(&keys(8));
    write_keys(&mut member, 25);
    member
}

fn paths(member: &Member) -> Vec<String> {
    let list = |dir| member.disk.list(dir).into_iter().map(move |it| format!("{dir}/{}", it.name));
    DIRS.into_iter().flat_map(list).filter(|path| MemberFiles::wants(path)).collect()
}

fn health(member: &Member) -> DirHealth {
    let mut files = MemberFiles::default();
    for path in paths(member) {
        files.add(&path, member.disk.read(&path), 0).unwrap();
    }
    files.verify().unwrap().health()
}

#[test]
fn member_starts_alone_unless_verify_finds_its_files_unusable() {
    let mut verdicts = Vec::new();
    for path in paths(&member_with_files()) {
        for eighth in [0, 4, 7] {
            let mut member = member_with_files();
            let mut content = member.disk.read(&path).to_vec();
            let Some(last) = content.iter().rposition(|byte| *byte != 0) else { continue };
            content[last * eighth / 8] ^= 1;
            member.disk.add_durable(&path, &content);
            let (health, hash) = (health(&member), member.view.keys.hash_kv(0));
            verdicts.push(health);
            if health != DirHealth::Unusable {
                std::println!("{path} is damaged at {eighth}/8: {health:?}");
                let mut member = member.restart();
                (0..5).for_each(|_| member.pass(SECOND));
                assert_eq!(member.view.keys.hash_kv(0), hash);
            }
        }
    }
    assert!(verdicts.contains(&DirHealth::Degraded) && verdicts.contains(&DirHealth::Unusable));
}

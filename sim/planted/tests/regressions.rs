//! Each script in `sim/regressions/` names the fix that it protects, as a planted bug. The named
//! oracle must fire with that bug, and the run must be clean without it.

use std::collections::BTreeSet;
use std::path::Path;

use sim_planted::digests;
use sim_planted::planted::{Bug, check_regression, with_bug};
use sim_planted::script::{REGRESSION_SEEDS, Script, script_files};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// This build also differs from the production core's in its optimization.
#[test]
fn disabled_bugs_leave_the_recorded_digests_unchanged() {
    let lines = include_str!("../../tests/digests.txt").lines();
    let lines: Vec<&str> = lines.filter(|line| !line.starts_with("world ")).collect();
    assert_eq!(with_bug(None, || digests::check(&lines.join("\n"))), Ok(16));
}

#[test]
fn each_regression_finds_its_bugs_and_nothing_else() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../regressions");
    let mut failures: Vec<String> = Vec::new();
    let mut unnamed: BTreeSet<String> = Bug::REGRESSIONS.iter().map(|b| format!("{b:?}")).collect();
    for path in script_files(&folder).expect("the folder of regressions") {
        let script = Script::load(&path).expect("a valid script");
        let in_file = |failure: String| format!("{}: {failure}", path.display());
        failures.extend(check_regression(&script, 0..REGRESSION_SEEDS).into_iter().map(in_file));
        unnamed.retain(|bug| script.finds.iter().all(|(named, _)| named != bug));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(unnamed.is_empty(), "no script finds {unnamed:?}");
}

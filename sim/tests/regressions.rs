//! The core as it ships passes every script in `sim/regressions/`. `sim/planted/tests` also runs
//! them with their bugs.

use std::path::Path;

use sim::worlds::script::{REGRESSION_SEEDS, Script, script_files};

#[test]
fn regression_scripts_are_clean() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions");
    let paths = script_files(&folder).expect("the folder of regressions");
    assert!(paths.len() >= 25, "only {} regressions in {}", paths.len(), folder.display());
    for path in paths {
        let script = Script::load(&path).expect("a valid script");
        for seed in 0..REGRESSION_SEEDS {
            let verdict = script.check(seed, None);
            verdict.unwrap_or_else(|error| panic!("{} --seed {seed}: {error}", path.display()));
        }
    }
}

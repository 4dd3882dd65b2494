//! Every scenario in `sim/regressions/` once failed. Now it must run without a violation, and still
//! reach the situation in which it failed.

use std::fs;
use std::path::Path;

use sim::regression::Regression;
use sim::worlds::WorldKind;

#[test]
fn regression_scenarios_pass() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions");
    let mut paths: Vec<_> = fs::read_dir(&folder)
        .expect("the folder of regressions")
        .map(|entry| entry.expect("an entry of the folder").path())
        .collect();
    paths.sort();
    assert!(paths.len() >= 4, "only {} regressions in {}", paths.len(), folder.display());
    for path in paths {
        let text = fs::read_to_string(&path).expect("a readable file");
        let regression = Regression::from_json(&text).and_then(|regression| {
            let report = WorldKind::parse(&regression.world)?.run(&regression.scenario, false);
            regression.check(&report).map_err(|message| format!("{}: {message}", regression.name))
        });
        regression.unwrap_or_else(|message| panic!("{}: {message}", path.display()));
    }
}

//! A scenario file: the JSON of a scenario, with the name of its world.

use serde_json::{Map, Value};
use sim::scenario::Scenario;
use sim::worlds::WorldKind;

pub(super) fn encode(world: WorldKind, scenario: &Scenario) -> String {
    scenario.to_json().replacen('{', &format!("{{\n  \"world\": \"{world}\","), 1)
}

/// Parses a file. It need not name a world.
pub(super) fn decode(text: &str) -> Result<(Option<WorldKind>, Scenario), String> {
    let mut fields: Map<String, Value> =
        serde_json::from_str(text).map_err(|error| format!("not a scenario: {error}"))?;
    let world = fields.remove("world").map(|it| WorldKind::parse(it.as_str().unwrap_or_default()));
    Ok((world.transpose()?, Scenario::from_json(&Value::Object(fields).to_string())?))
}

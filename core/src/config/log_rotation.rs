//! The settings of log rotation: `-enable-log-rotation` and `-log-rotation-config-json`.
//!
//! The JSON object has the keys of lumberjack, the library that rotates etcd's log.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use serde_json::{Map, Value};

use super::grammar::Grammar;
use super::{Flag, LogOutput, Settings, closest};
use crate::base::error::Refusal;
use crate::base::time::Duration;

pub(super) const FLAGS: &[Flag] = &[
    Flag::switch(
        "enable-log-rotation",
        "Rotate the files of -log-outputs and -audit-log when they are full.",
    ),
    Flag::new(
        "log-rotation-config-json",
        "JSON",
        Grammar::Text,
        r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#,
        "Limits of log rotation: the size of a file in MiB, and the age in days and the number of \
         its backups, where 0 keeps all.",
    ),
];

const ENABLE_FLAG: &str = "enable-log-rotation";
const JSON_FLAG: &str = "log-rotation-config-json";
const KEYS: [&str; 5] = ["maxsize", "maxage", "maxbackups", "localtime", "compress"];
/// Also used if `maxsize` is 0.
const DEFAULT_MAX_BYTES: u64 = 100 << 20;
const SECONDS_PER_DAY: u64 = 86_400;

/// When a log file is renamed to a backup, and how long the backups are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogRotation {
    /// `maxsize`: the size in bytes that a file does not exceed, unless a single line does.
    pub max_bytes: u64,
    /// `maxage`: the age at which a backup is deleted. `None` for no limit.
    pub max_age: Option<Duration>,
    /// `maxbackups`: the number of backups that are kept. `None` for no limit.
    pub max_backups: Option<usize>,
    /// `compress`: whether backups are compressed with gzip.
    pub compress: bool,
}

impl Default for LogRotation {
    fn default() -> Self {
        Self { max_bytes: DEFAULT_MAX_BYTES, max_age: None, max_backups: None, compress: false }
    }
}

impl Settings {
    /// How log files are rotated; `None` if they are not.
    ///
    /// # Errors
    /// Rotation is enabled, and its JSON object is malformed.
    pub fn log_rotation(&self) -> Result<Option<LogRotation>, Refusal> {
        if !self.is_on(ENABLE_FLAG) {
            return Ok(None);
        }
        let (rotation, _) = parse(&self.value(JSON_FLAG)).map_err(|cause| {
            Refusal::new(format!("invalid log rotation config: {cause}")).hint(format!(
                "{} takes a JSON object, such as {{\"maxsize\": 100, \"maxbackups\": 5}}",
                self.location(JSON_FLAG)
            ))
        })?;
        Ok(Some(rotation))
    }

    /// Warnings about rotation settings without an effect.
    pub(super) fn log_rotation_notices(&self) -> Vec<String> {
        let location = self.location(JSON_FLAG);
        let parsed = parse(&self.value(JSON_FLAG));
        if !self.is_on(ENABLE_FLAG) {
            let is_default = parsed.is_ok_and(|(rotation, _)| rotation == LogRotation::default());
            let notice = || format!("{location} has no effect without -{ENABLE_FLAG}");
            return Vec::from_iter((!is_default).then(notice));
        }
        if self.non_empty("audit-log").is_none()
            && !self.logging().outputs.iter().any(|output| matches!(output, LogOutput::File(_)))
        {
            let location = self.location(ENABLE_FLAG);
            return [format!("{location} has no effect: -log-outputs names no file")].into();
        }
        let ignored = parsed.map(|(_, ignored)| ignored).unwrap_or_default().into_iter();
        ignored.map(|(key, why)| format!("{key:?} in {location} has no effect: {why}")).collect()
    }
}

/// Parses the JSON object. As in Go, keys are case-insensitive. Also returns the keys without an
/// effect, each with the reason.
fn parse(text: &str) -> Result<(LogRotation, Vec<(String, String)>), String> {
    let object: Map<String, Value> = serde_json::from_str(text).map_err(|e| e.to_string())?;
    let mut rotation = LogRotation::default();
    let mut ignored = Vec::new();
    for (key, value) in object.into_iter().filter(|(_, value)| !value.is_null()) {
        let limit = || match value.as_u64() {
            Some(number) => Ok(Some(number).filter(|number| *number > 0)),
            None => Err(format!("{key} must be a whole number, and not negative")),
        };
        let is_on = || value.as_bool().ok_or_else(|| format!("{key} must be true or false"));
        match key.to_ascii_lowercase().as_str() {
            "maxsize" => {
                rotation.max_bytes =
                    limit()?.map_or(DEFAULT_MAX_BYTES, |size| size.saturating_mul(1 << 20));
            }
            "maxage" => {
                rotation.max_age =
                    limit()?.map(|days| Duration::from_secs(days.saturating_mul(SECONDS_PER_DAY)));
            }
            "maxbackups" => {
                rotation.max_backups = limit()?.and_then(|count| usize::try_from(count).ok());
            }
            "compress" => rotation.compress = is_on()?,
            "localtime" if is_on()? => ignored.push((key, "backups are named in UTC".into())),
            "localtime" => {}
            _ => {
                let suggestion =
                    closest(&key, KEYS.into_iter()).map(|to| format!(", perhaps {to}"));
                ignored.push((key, format!("unknown key{}", suggestion.unwrap_or_default())));
            }
        }
    }
    Ok((rotation, ignored))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn rotating(json: &str) -> Settings {
        let mut settings = Settings::new().flag(ENABLE_FLAG, "true").flag(JSON_FLAG, json);
        settings.sanitize();
        settings.flag("log-outputs", "stderr,member.log")
    }

    #[test]
    fn keys_are_read_in_any_case_and_layout() {
        let json =
            "'{\r\n\t\"MaxSize\": 2,\r\n\"maxage\": 3, \"maxbackups\": 4, \"compress\": true}'";
        let expected = LogRotation {
            max_bytes: 2 << 20,
            max_age: Some(Duration::from_secs(3 * SECONDS_PER_DAY)),
            max_backups: Some(4),
            compress: true,
        };
        assert_eq!(rotating(json).log_rotation(), Ok(Some(expected)));
        assert!(Config::validate(rotating(json), [0; 32]).is_ok());
    }

    #[test]
    fn zero_means_the_default() {
        let settings = rotating(r#"{"maxsize": 0, "maxage": 0, "maxbackups": null}"#);
        assert_eq!(settings.log_rotation(), Ok(Some(LogRotation::default())));
        assert_eq!(settings.notices(), [""; 0]);
    }

    #[test]
    fn malformed_config_is_refused_only_if_rotation_is_enabled() {
        for json in ["{", "[]", r#"{"maxsize": "1"}"#, r#"{"maxage": -1}"#, r#"{"compress": 1}"#] {
            let refusal = Config::validate(rotating(json), [0; 32]).unwrap_err();
            assert!(refusal.message.starts_with("invalid log rotation config: "), "{refusal:?}");
            assert_eq!(rotating(json).flag(ENABLE_FLAG, "false").log_rotation(), Ok(None));
        }
    }

    #[test]
    fn settings_without_an_effect_get_a_notice() {
        let settings = rotating(r#"{"localtime": true, "max_size": 1, "compress": true}"#);
        let expected = [
            "\"localtime\" in -log-rotation-config-json has no effect: backups are named in UTC",
            "\"max_size\" in -log-rotation-config-json has no effect: unknown key, perhaps maxsize",
        ];
        assert_eq!(settings.notices(), expected);
        assert_eq!(
            settings.clone().flag("log-outputs", "stdout").notices(),
            ["-enable-log-rotation has no effect: -log-outputs names no file"]
        );
        assert_eq!(
            settings.flag(ENABLE_FLAG, "false").notices(),
            ["-log-rotation-config-json has no effect without -enable-log-rotation"]
        );
    }
}

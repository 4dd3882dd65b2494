//! The two formats of zap, etcd's logger: JSON and console. Log pipelines parse them.

use std::fmt::{self, Debug, Write as _};

use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields};
use tracing_subscriber::registry::LookupSpan;

use super::{NODE_FIELD, sanitize};

/// A format of zap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ZapFormat {
    /// One object, which begins with the keys `level`, `ts`, `caller` and `msg`. For parsers of
    /// earlier releases, `level` is in capitals, and `timestamp` and `message` follow. The key
    /// `event` is a constant name for the kind of line.
    Json,
    /// Time, level, caller, message and an object of the other fields, separated by tabs.
    Console,
}

impl<S, N> FormatEvent<S, N> for ZapFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut visitor = FieldVisitor { format: *self, fields: Map::new() };
        event.record(&mut visitor);
        let mut fields = visitor.fields;
        for span in context.event_scope().into_iter().flatten() {
            let extensions = span.extensions();
            let node = extensions.get::<FormattedFields<N>>().filter(|node| !node.is_empty());
            fields.extend(node.map(|node| (NODE_FIELD.to_owned(), node.as_str().into())));
        }
        let message = fields.remove("message").unwrap_or_else(|| "".into());
        // Only the lines of libraries lack a name.
        fields.entry("event").or_insert_with(|| "library".into());
        let mut time = String::new();
        SystemTime.format_time(&mut Writer::new(&mut time))?;
        let (level, caller) = (level_name(*event.metadata().level()), caller(event.metadata()));
        match self {
            Self::Json => {
                let (level, caller) = (level.to_uppercase(), Value::from(caller));
                write!(writer, r#"{{"level":"{level}","ts":"{time}","caller":{caller}"#)?;
                write!(writer, r#","msg":{message},"timestamp":"{time}","message":{message}"#)?;
                for (name, value) in fields {
                    write!(writer, ",{}:{value}", Value::from(name))?;
                }
                writer.write_char('}')?;
            }
            Self::Console => {
                let message = message.as_str().unwrap_or_default();
                write!(writer, "{time}\t{level}\t{caller}\t{message}")?;
                if !fields.is_empty() {
                    write!(writer, "\t{}", Value::Object(fields))?;
                }
            }
        }
        writer.write_char('\n')
    }
}

const fn level_name(level: Level) -> &'static str {
    match level {
        Level::ERROR => "error",
        Level::WARN => "warn",
        Level::INFO => "info",
        _ => "debug",
    }
}

/// The source file with its directory, and the line: `peer/dial.rs:150`.
fn caller(metadata: &Metadata<'_>) -> String {
    let path = metadata.file().unwrap_or_default();
    let start = path.rmatch_indices('/').nth(1).map_or(0, |(at, _)| at + 1);
    let mut caller = path[start..].to_owned();
    let _ = write!(caller, ":{}", metadata.line().unwrap_or_default());
    caller
}

/// Collects the fields of an event. Numbers and booleans keep their types.
struct FieldVisitor {
    format: ZapFormat,
    fields: Map<String, Value>,
}

impl FieldVisitor {
    fn insert(&mut self, field: &Field, value: impl Into<Value>) {
        self.fields.insert(field.name().to_owned(), value.into());
    }
}

impl Visit for FieldVisitor {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        match self.format {
            ZapFormat::Json => self.insert(field, format!("{value:?}")),
            ZapFormat::Console => self.insert(field, sanitize(value)),
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.insert(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.insert(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.insert(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.insert(field, value);
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::base::time::rfc3339;
    use serde_json::json;
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;
    use crate::logging::{CapturedLog, text_fields};

    const FORGERY: &str = "a\"\n\tb\u{1b}";

    fn line(format: ZapFormat) -> String {
        let captured = CapturedLog::default();
        let writer = captured.clone();
        let layer = tracing_subscriber::fmt::layer().with_writer(move || writer.clone());
        let layer = layer.fmt_fields(text_fields()).event_format(format);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), || {
            let _span = tracing::info_span!("member", node = %"infra0").entered();
            tracing::warn!(event = "test", term = 7_u64, cause = FORGERY, "key {FORGERY}");
        });
        let [line] = captured.lines().try_into().unwrap();
        line
    }

    #[test]
    fn json_line_has_the_keys_of_etcd_and_of_earlier_releases() {
        let line = line(ZapFormat::Json);
        assert!(line.starts_with(r#"{"level":"WARN","ts":""#), "{line}");
        let mut object: Map<String, Value> = serde_json::from_str(&line).unwrap();
        for (earlier, key) in [("timestamp", "ts"), ("message", "msg")] {
            assert_eq!(object.remove(earlier).unwrap(), object[key]);
        }
        assert!(rfc3339::parse(object.remove("ts").unwrap().as_str().unwrap()).is_some());
        assert!(object.remove("caller").unwrap().as_str().unwrap().starts_with("logging/zap.rs:"));
        assert_eq!(object.remove("event").unwrap(), "test");
        let message = format!("key {FORGERY}");
        assert_eq!(
            Value::Object(object),
            json!({"level": "WARN", "msg": message, "term": 7, "cause": FORGERY, "node": "infra0"})
        );
    }

    #[test]
    fn console_line_has_five_columns_whatever_the_message() {
        let line = line(ZapFormat::Console);
        let [time, level, _, message, fields] =
            line.split('\t').collect::<Vec<_>>().try_into().unwrap();
        assert!(rfc3339::parse(time).is_some());
        assert_eq!((level, message), ("warn", r#"key a"\n\tb\u{1b}"#));
        assert_eq!(serde_json::from_str::<Value>(fields).unwrap()["term"], 7);
    }
}

//! Encodes v2 commands as the data of log entries: etcd's `Request` message.
//!
//! Every member decodes each command when applying it, and again at startup. This path is hot, so
//! the codec is written by hand instead of using prost.

use alloc::string::String;

use bytes::Bytes;

use super::fields::{FieldReader, FieldValue, FieldWriter, ProtoError};
use crate::base::time::WallTime;
use crate::state::v2::store::{Command, Expiry, Verb};

/// The path of the [`Verb::Quorate`] command in which a leader logs how far its expiry clock is
/// ahead of its wall clock. [`Command::time`] holds the offset.
pub(crate) const CLOCK_OFFSET_PATH: &str = "clock";

/// A leader's report on its [`ExpiryClock`](crate::base::time::ExpiryClock).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockUpdate {
    /// The time on that clock, in Unix nanoseconds.
    Time(i64),
    /// How far that clock is ahead of the leader's wall clock, in nanoseconds.
    Distance(i64),
}

/// Why the data of an entry cannot be applied as a v2 command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The data is not a valid `Request`.
    #[error("malformed request in the log: {0}")]
    Malformed(&'static str),
    /// The data is a v3 request. A member with only a v2 store must not skip it, because its state
    /// would silently diverge.
    #[error("the log holds a request of the v3 API ({0})")]
    V3(&'static str),
    /// The path is not UTF-8. etcd accepts that.
    #[error("the path of a request in the log is not UTF-8")]
    Path,
}

impl From<ProtoError> for CommandError {
    fn from(ProtoError(cause): ProtoError) -> Self {
        Self::Malformed(cause)
    }
}

/// Whether an encoded command includes the fields whose value is zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ZeroFields {
    /// As in etcd.
    Written,
    /// Saves 21 bytes in a plain PUT. etcd accepts this, because all fields of its `Request` are
    /// optional (`etcdserver.proto` of 2.3.8).
    Omitted,
}

impl ZeroFields {
    /// Detects how a command was encoded.
    pub(crate) fn detect(data: &Bytes) -> Self {
        let mut fields = FieldReader::new(data);
        let mut fields = core::iter::from_fn(|| fields.next().ok().flatten());
        // Field 10 is `wait`, which is always zero. So the data has it only if zeros were written.
        if fields.any(|(field, _)| field == 10) { Self::Written } else { Self::Omitted }
    }
}

impl Verb {
    const fn method(self) -> &'static str {
        match self {
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Delete => "DELETE",
            Self::Get => "QGET",
            Self::Sync => "SYNC",
            Self::Quorate => "QUORATE",
            Self::Unknown => "",
        }
    }

    fn from_method(method: &[u8]) -> Self {
        match method {
            b"POST" => Self::Post,
            b"PUT" => Self::Put,
            b"DELETE" => Self::Delete,
            b"QGET" => Self::Get,
            b"SYNC" => Self::Sync,
            b"QUORATE" => Self::Quorate,
            _ => Self::Unknown,
        }
    }
}

impl Command {
    /// Returns the report on the leader's expiry clock, if the command is one.
    pub(crate) fn clock_update(&self) -> Option<ClockUpdate> {
        match self.verb {
            Verb::Sync => Some(ClockUpdate::Time(self.time)),
            Verb::Quorate if self.path == CLOCK_OFFSET_PATH => {
                Some(ClockUpdate::Distance(self.time))
            }
            _ => None,
        }
    }

    /// Encodes the command as the data of an entry, with the fields in etcd's order. Like etcd,
    /// this writes zeros too, except for the two optional fields.
    pub fn encode(&self) -> Bytes {
        self.encode_with(ZeroFields::Written)
    }

    /// Like [`encode`](Self::encode), with or without zero fields.
    pub(crate) fn encode_with(&self, zeros: ZeroFields) -> Bytes {
        let texts = self.path.len() + self.value.len() + self.prev_value.len();
        let mut writer = FieldWriter::with_capacity(texts + 80);
        let number = |writer: &mut FieldWriter, field, number: u64| {
            if number != 0 || zeros == ZeroFields::Written {
                writer.number(field, number);
            }
        };
        writer.number(1, self.id);
        writer.bytes(2, self.verb.method().as_bytes());
        writer.bytes(3, self.path.as_bytes());
        writer.bytes(4, &self.value);
        // Never omitted. etcd first tries to decode an entry as a v3 request, in which field 5 is a
        // message. A bool here makes that attempt fail, whatever the other fields hold.
        writer.flag(5, self.dir);
        if !self.prev_value.is_empty() || zeros == ZeroFields::Written {
            writer.bytes(6, &self.prev_value);
        }
        number(&mut writer, 7, self.prev_index);
        if let Some(prev_exist) = self.prev_exist {
            writer.flag(8, prev_exist);
        }
        number(&mut writer, 9, self.expiration().cast_unsigned());
        // `wait` and `since` of watches, which never reach the log.
        number(&mut writer, 10, 0);
        number(&mut writer, 11, 0);
        number(&mut writer, 12, self.recursive.into());
        number(&mut writer, 13, self.sorted.into());
        // `quorum`
        number(&mut writer, 14, (self.verb == Verb::Get).into());
        number(&mut writer, 15, self.time.cast_unsigned());
        // `stream` of watches.
        number(&mut writer, 16, 0);
        if let Some(refresh) = self.refresh {
            writer.flag(17, refresh);
        }
        writer.finish()
    }

    /// Whether the data has both an expiry and the time that it was computed from. This runs for
    /// every proposal, so it copies nothing.
    pub(crate) fn needs_stamp(data: &Bytes) -> bool {
        let mut expires = false;
        let mut has_time = false;
        let mut fields = FieldReader::new(data);
        while let Ok(Some((field, value))) = fields.next() {
            match (field, value) {
                (9, FieldValue::Number(expiration)) => expires = expiration != 0,
                (15, FieldValue::Number(time)) => has_time = time != 0,
                _ => {}
            }
        }
        expires && has_time
    }

    /// Recomputes the expiry in an entry's data from `now`, instead of the proposer's time. Returns
    /// `None` if the data has no expiry or no such time.
    pub fn stamp(data: &Bytes, now: WallTime) -> Option<Bytes> {
        if !Self::needs_stamp(data) {
            return None;
        }
        let mut command = decode_bare(data).ok()?;
        let shift = now.unix_nanos().wrapping_sub(command.time);
        command.expiry = Expiry::at(command.expiration().wrapping_add(shift));
        command.time = 0;
        Some(command.encode_with(ZeroFields::detect(data)))
    }

    /// Decodes the data of an entry, which must not be empty.
    ///
    /// # Errors
    /// The data is not a command, or this member cannot apply it.
    pub fn decode(data: &Bytes) -> Result<Self, CommandError> {
        let bare = decode_bare(data);
        if matches!(&bare, Ok(command) if command.verb != Verb::Unknown)
            || bare == Err(CommandError::Path)
        {
            return bare;
        }
        // etcd 3 may have wrapped the command. Each form is malformed when decoded as the other.
        match (decode_wrapped(data), bare) {
            (Ok(command), _) => Ok(command),
            (Err(CommandError::Malformed(_)), bare) => bare,
            (Err(error), _) => Err(error),
        }
    }
}

/// Decodes a command that is not wrapped in an `InternalRaftRequest`.
fn decode_bare(data: &Bytes) -> Result<Command, CommandError> {
    let mut command = Command::new(Verb::Unknown, String::new());
    let mut path: &[u8] = &[];
    let mut fields = FieldReader::new(data);
    while let Some((field, value)) = fields.next()? {
        match (field, value) {
            (1, FieldValue::Number(id)) => command.id = id,
            (2, FieldValue::Bytes(method)) => command.verb = Verb::from_method(&data[method]),
            (3, FieldValue::Bytes(text)) => path = &data[text],
            (4, FieldValue::Bytes(value)) => command.value = data.slice(value),
            (5, FieldValue::Number(dir)) => command.dir = dir != 0,
            (6, FieldValue::Bytes(value)) => command.prev_value = data.slice(value),
            (7, FieldValue::Number(index)) => command.prev_index = index,
            (8, FieldValue::Number(exist)) => command.prev_exist = Some(exist != 0),
            (9, FieldValue::Number(time)) => command.expiry = Expiry::at(time.cast_signed()),
            (12, FieldValue::Number(recursive)) => command.recursive = recursive != 0,
            (13, FieldValue::Number(sorted)) => command.sorted = sorted != 0,
            (15, FieldValue::Number(time)) => command.time = time.cast_signed(),
            (17, FieldValue::Number(refresh)) => command.refresh = Some(refresh != 0),
            (10 | 11 | 14 | 16, FieldValue::Number(_)) | (18.., _) => {}
            _ => return Err(CommandError::Malformed("a field has the wrong type")),
        }
    }
    match str::from_utf8(path) {
        Ok(path) => command.path = String::from(path),
        // The data may be an `InternalRaftRequest` instead, whose third field is not text.
        Err(_) if command.verb == Verb::Unknown => {}
        Err(_) => return Err(CommandError::Path),
    }
    Ok(command)
}

/// Decodes a command that etcd 3 has wrapped in an `InternalRaftRequest`.
fn decode_wrapped(data: &Bytes) -> Result<Command, CommandError> {
    let mut command = None;
    let mut kind = "auth or newer";
    let mut fields = FieldReader::new(data);
    while let Some((field, value)) = fields.next()? {
        match (field, value) {
            (2, FieldValue::Bytes(bytes)) => command = Some(decode_bare(&data.slice(bytes))),
            (3, FieldValue::Bytes(_)) => kind = "range",
            (4, FieldValue::Bytes(_)) => kind = "put",
            (5, FieldValue::Bytes(_)) => kind = "delete_range",
            (6, FieldValue::Bytes(_)) => kind = "txn",
            (7, FieldValue::Bytes(_)) => kind = "compaction",
            (8, FieldValue::Bytes(_)) => kind = "lease_grant",
            (9, FieldValue::Bytes(_)) => kind = "lease_revoke",
            (10, FieldValue::Bytes(_)) => kind = "alarm",
            (11, FieldValue::Bytes(_)) => kind = "lease_checkpoint",
            (1, FieldValue::Number(_)) | (12.., _) => {}
            _ => return Err(CommandError::Malformed("a field has the wrong type")),
        }
    }
    command.unwrap_or(Err(CommandError::V3(kind)))
}

#[cfg(test)]
mod tests;

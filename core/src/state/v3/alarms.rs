//! The alarms of the v3 API, which are replicated. An alarm stays active until a request
//! deactivates it. If a member raised an alarm on its own initiative, it also deactivates it.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use prost::{DecodeError, Message as _};

use crate::proto::maintenance::{AlarmAction, AlarmMember, AlarmRequest, AlarmType};

/// The alarms of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Alarms {
    /// The active alarms, as member ID and alarm type.
    raised: BTreeSet<(u64, i32)>,
    /// The active alarms that no client has requested.
    automatic: BTreeSet<(u64, i32)>,
}

/// The alarms in a snapshot. Earlier releases wrote only the first field, as an `AlarmResponse`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct AlarmsSection {
    #[prost(message, repeated, tag = "2")]
    raised: Vec<AlarmMember>,
    #[prost(message, repeated, tag = "3")]
    automatic: Vec<AlarmMember>,
}

impl Alarms {
    /// Applies a client's request, and returns the affected alarms.
    pub fn apply(&mut self, request: &AlarmRequest) -> Vec<AlarmMember> {
        let affected = self.execute(request);
        if request.action != i32::from(AlarmAction::Get) {
            self.automatic.remove(&(request.member_id, request.alarm));
        }
        affected
    }

    /// Applies a request that a member proposed on its own initiative.
    pub(crate) fn apply_automatic(&mut self, request: &AlarmRequest) -> Vec<AlarmMember> {
        let alarm = (request.member_id, request.alarm);
        let was_raised = self.raised.contains(&alarm);
        let affected = self.execute(request);
        if !self.raised.contains(&alarm) {
            self.automatic.remove(&alarm);
        } else if !was_raised {
            self.automatic.insert(alarm);
        }
        affected
    }

    /// Treats all active alarms as requested by a client. etcd's snapshots do not tell them apart.
    pub(crate) fn forget_origins(&mut self) {
        self.automatic.clear();
    }

    /// Returns the IDs of the members that raised this alarm automatically.
    pub(crate) fn automatic(&self, alarm: AlarmType) -> impl Iterator<Item = u64> {
        let of_kind = move |(_, raised): &&(u64, i32)| *raised == i32::from(alarm);
        self.automatic.iter().filter(of_kind).map(|(member, _)| *member)
    }

    fn execute(&mut self, request: &AlarmRequest) -> Vec<AlarmMember> {
        let alarm = (request.member_id, request.alarm);
        let is_untyped = request.alarm == i32::from(AlarmType::None);
        match AlarmAction::try_from(request.action) {
            Ok(AlarmAction::Get) => {
                self.iter().filter(|raised| is_untyped || raised.alarm == request.alarm).collect()
            }
            Ok(AlarmAction::Activate) if !is_untyped => {
                self.raised.insert(alarm);
                Vec::from([alarm_member(alarm)])
            }
            Ok(AlarmAction::Deactivate) if self.raised.remove(&alarm) => {
                Vec::from([alarm_member(alarm)])
            }
            _ => Vec::new(),
        }
    }

    /// Whether any member has raised this alarm.
    pub fn has(&self, alarm: AlarmType) -> bool {
        self.raised.iter().any(|(_, raised)| *raised == i32::from(alarm))
    }

    /// Returns the active alarms, ordered by member ID.
    pub fn iter(&self) -> impl Iterator<Item = AlarmMember> {
        self.raised.iter().copied().map(alarm_member)
    }

    /// Encodes the alarms for a snapshot.
    pub fn encode(&self) -> Vec<u8> {
        let automatic = self.automatic.iter().copied().map(alarm_member).collect();
        AlarmsSection { raised: self.iter().collect(), automatic }.encode_to_vec()
    }

    /// Decodes the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// The protobuf message is malformed.
    pub fn decode(section: &[u8]) -> Result<Self, DecodeError> {
        let read = |alarms: Vec<AlarmMember>| {
            alarms.into_iter().map(|raised| (raised.member_id, raised.alarm)).collect()
        };
        let AlarmsSection { raised, automatic } = AlarmsSection::decode(section)?;
        Ok(Self { raised: read(raised), automatic: read(automatic) })
    }
}

fn alarm_member((member_id, alarm): (u64, i32)) -> AlarmMember {
    AlarmMember { member_id, alarm }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn alarm_stays_active_until_deactivated() {
        let mut alarms = Alarms::default();
        let mut apply = |action: AlarmAction, member_id, alarm: AlarmType| {
            let request = AlarmRequest { action: action.into(), member_id, alarm: alarm.into() };
            let affected = alarms.apply(&request);
            assert_eq!(Alarms::decode(&alarms.encode()), Ok(alarms.clone()));
            affected
        };
        let raised = vec![AlarmMember { member_id: 7, alarm: AlarmType::Nospace.into() }];
        assert_eq!(apply(AlarmAction::Activate, 7, AlarmType::Nospace), raised);
        assert_eq!(apply(AlarmAction::Activate, 7, AlarmType::None), []);
        assert_eq!(apply(AlarmAction::Get, 0, AlarmType::None), raised);
        assert_eq!(apply(AlarmAction::Get, 0, AlarmType::Corrupt), []);
        assert_eq!(apply(AlarmAction::Deactivate, 8, AlarmType::Nospace), []);
        assert_eq!(apply(AlarmAction::Deactivate, 7, AlarmType::Nospace), raised);
        assert_eq!(apply(AlarmAction::Get, 0, AlarmType::None), []);
        assert!(!alarms.has(AlarmType::Nospace));
    }

    #[test]
    fn client_alarms_are_distinct_from_automatic_ones() {
        let request = |action: AlarmAction, member_id| {
            let alarm = AlarmType::Nospace.into();
            AlarmRequest { action: action.into(), member_id, alarm }
        };
        let mut alarms = Alarms::default();
        alarms.apply_automatic(&request(AlarmAction::Activate, 1));
        alarms.apply(&request(AlarmAction::Activate, 2));
        alarms.apply_automatic(&request(AlarmAction::Activate, 2));
        let read = Alarms::decode(&alarms.encode()).unwrap();
        assert_eq!(read, alarms);
        assert_eq!(read.automatic(AlarmType::Nospace).collect::<Vec<_>>(), [1]);
        assert_eq!(read.automatic(AlarmType::Corrupt).count(), 0);
        alarms.apply(&request(AlarmAction::Activate, 1));
        assert_eq!(alarms.automatic(AlarmType::Nospace).count(), 0, "now a client wants it too");
        alarms.apply_automatic(&request(AlarmAction::Deactivate, 1));
        assert_eq!(alarms.iter().count(), 1);
    }
}

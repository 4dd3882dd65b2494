mod reference;

use proptest::prelude::*;
use prost::Message as _;

use super::*;
use crate::peer::message::tests::hex;
use reference::RawRequest;

/// `PUT /v2/keys/foo value=bar` as etcd 3.4.23 stored it.
const STORED_PUT: &str = "08 8682c283a1c0e8c07a 12 03 505554 1a 06 2f312f666f6f 22 03 626172 28 00 \
     32 00 38 00 48 00 50 00 58 00 60 00 68 00 70 00 78 00 80 01 00";

fn stored_put() -> Command {
    let value = Bytes::from_static(b"bar");
    Command { id: 0x7a81_a202_1070_8106, value, ..Command::new(Verb::Put, "/1/foo") }
}

#[test]
fn command_is_encoded_like_etcd() {
    assert_eq!(stored_put().encode(), hex(STORED_PUT));
    assert_eq!(Command::decode(&hex(STORED_PUT)), Ok(stored_put()));
}

#[test]
fn command_without_zeros_keeps_the_dir_field() {
    let short = "08 8682c283a1c0e8c07a 12 03 505554 1a 06 2f312f666f6f 22 03 626172 28 00";
    assert_eq!(stored_put().encode_with(ZeroFields::Omitted), hex(short));
    assert_eq!(Command::decode(&hex(short)), Ok(stored_put()));
}

#[test]
fn optional_flags_distinguish_absent_false_and_true() {
    for (field, set) in [("40", 8), ("88 01", 17)] {
        for (value, expected) in [("", None), ("00", Some(false)), ("01", Some(true))] {
            let text = if value.is_empty() { "" } else { field };
            let data = hex(&alloc::format!("12 03 505554 {text} {value}"));
            let request = Command::decode(&data).unwrap();
            let field = if set == 8 { request.prev_exist } else { request.refresh };
            assert_eq!(field, expected);
            assert_eq!(Command::decode(&request.encode()).unwrap(), request);
        }
    }
}

#[test]
fn values_may_be_binary_but_paths_must_be_utf8() {
    let mut request = stored_put();
    request.value = Bytes::from_static(b"\xff\x00");
    request.prev_value = Bytes::from_static(b"\xfe");
    assert_eq!(Command::decode(&request.encode()).unwrap(), request);
    let bad_path = hex("12 03 505554 1a 01 ff");
    assert_eq!(Command::decode(&bad_path), Err(CommandError::Path));
}

#[test]
fn wrapped_v2_request_is_unwrapped() {
    let bare = stored_put().encode();
    let mut data = std::vec![0x08, 0x01, 0x12, u8::try_from(bare.len()).unwrap()];
    data.extend_from_slice(&bare);
    assert_eq!(Command::decode(&Bytes::from(data)).unwrap(), stored_put());
}

#[test]
fn v3_requests_are_refused_by_name() {
    let table = [
        ("08 05 22 06 0a 01 61 12 01 62", "put"),
        ("08 05 1a 03 0a 01 61", "range"),
        ("2a 03 0a 01 61", "delete_range"),
        ("32 00", "txn"),
        ("3a 02 08 05", "compaction"),
        ("42 04 08 0a 10 01", "lease_grant"),
        ("4a 02 08 01", "lease_revoke"),
        ("52 02 10 01", "alarm"),
        ("5a 00", "lease_checkpoint"),
        ("a2 06 02 08 01 c2 3e 00", "auth or newer"),
    ];
    for (text, kind) in table {
        assert_eq!(Command::decode(&hex(text)), Err(CommandError::V3(kind)), "{text}");
    }
}

#[test]
fn verbs_round_trip() {
    for verb in [Verb::Get, Verb::Post, Verb::Put, Verb::Delete, Verb::Sync, Verb::Quorate] {
        let command = Command { id: 7, ..Command::new(verb, "") };
        assert_eq!(Command::decode(&command.encode()).unwrap(), command);
    }
    let unknown = Command::decode(&hex("08 07 12 03 464f4f 1a 01 61 28 00")).unwrap();
    assert_eq!((unknown.id, unknown.verb), (7, Verb::Unknown));
    assert!(matches!(Command::decode(&hex("ff")), Err(CommandError::Malformed(_))));
}

proptest! {
    #[test]
    fn commands_round_trip_and_agree_with_prost(
        id in any::<u64>(),
        path in "\\PC{0,12}",
        numbers in any::<(u64, i64, i64)>(),
        flags in any::<[bool; 3]>(),
        nullable in any::<(Option<bool>, Option<bool>)>(),
        value in proptest::collection::vec(any::<u8>(), 0..20),
    ) {
        let (prev_index, expires, time) = numbers;
        let command = Command {
            id,
            value: value.clone().into(),
            prev_value: value.into(),
            prev_index,
            expiry: Expiry::at(expires),
            time,
            dir: flags[0],
            recursive: flags[1],
            sorted: flags[2],
            prev_exist: nullable.0,
            refresh: nullable.1,
            ..Command::new(Verb::Delete, path)
        };
        let data = command.encode();
        let reference = RawRequest::decode(data.clone()).unwrap();
        prop_assert_eq!(reference.encode_to_vec(), &data[..]);
        prop_assert_eq!(&reference.command(), &command);
        let short = command.encode_with(ZeroFields::Omitted);
        prop_assert_eq!(RawRequest::decode(short.clone()).unwrap().encode_to_vec(), &data[..]);
        prop_assert_eq!((ZeroFields::detect(&data), ZeroFields::detect(&short)), (ZeroFields::Written, ZeroFields::Omitted));
        prop_assert_eq!(Command::decode(&short), Ok(command.clone()));
        prop_assert_eq!(Command::decode(&data), Ok(command));
    }

    #[test]
    fn decoder_agrees_with_prost_on_corrupt_input(
        at in any::<prop::sample::Index>(),
        change in any::<u8>(),
        cut in any::<bool>(),
        flag in any::<Option<bool>>(),
    ) {
        let request = Command { prev_exist: flag, refresh: flag, time: -1, ..stored_put() };
        let mut data = request.encode().to_vec();
        let at = at.index(data.len());
        data[at] = change;
        if cut {
            data.truncate(at + 1);
        }
        let data = Bytes::from(data);
        match (decode_bare(&data), RawRequest::decode(data)) {
            (Ok(command), Ok(reference)) => prop_assert_eq!(command, reference.command()),
            (Ok(_), Err(error)) => prop_assert!(false, "prost rejects the input: {error}"),
            (Err(_), _) => {}
        }
    }

    #[test]
    fn decoder_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
        let _ = Command::decode(&Bytes::from(bytes));
    }
}

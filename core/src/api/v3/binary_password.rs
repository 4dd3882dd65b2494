//! Passwords that are not UTF-8. Protobuf forbids them in a string, but etcd and its client do not check.

use alloc::string::String;

use bytes::Bytes;
use prost::Message as _;

use super::method::Method;
use crate::auth::password;

/// The fields of all requests with a password. The last two differ, and are passed on as they are.
#[derive(prost::Message)]
struct WithPassword {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "bytes", tag = "2")]
    password: Bytes,
    #[prost(bytes = "bytes", optional, tag = "3")]
    third: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "4")]
    fourth: Option<Bytes>,
}

/// The same request with its password, if it has one, as [text](password::from_bytes).
pub(super) fn as_text(method: Method, message: Bytes) -> Bytes {
    if !matches!(method, Method::Authenticate | Method::UserAdd | Method::UserChangePassword) {
        return message;
    }
    match WithPassword::decode(message.clone()) {
        Ok(request) if str::from_utf8(&request.password).is_err() => {
            let password = password::from_bytes(&request.password).into();
            WithPassword { password, ..request }.encode_to_vec().into()
        }
        _ => message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v3::Request;

    #[test]
    fn latin_1_password_is_hashed_as_its_bytes() {
        /// What etcd 3.5.30 stores for the bytes `s\xe9same`.
        const HASH: &str = "$2a$04$TkuoNFOiXaO7k7TVufxRmu/AJ1h0OrdCToAVSf5c3kUmMyRhsXJjK";
        let message = || Bytes::from_static(b"\x0a\x03ann\x12\x06s\xe9same");
        for method in [Method::Authenticate, Method::UserAdd, Method::UserChangePassword] {
            let (name, text) = match Request::decode(method, message()).unwrap() {
                Request::Authenticate(request) => (request.name, request.password),
                Request::UserAdd(request) => (request.name, request.password),
                Request::UserChangePassword(request) => (request.name, request.password),
                other => panic!("{other:?}"),
            };
            assert!(name == "ann" && password::verify(&text, HASH));
        }
        assert!(!password::verify("s\u{e9}same", HASH), "UTF-8 has other bytes");
    }
}

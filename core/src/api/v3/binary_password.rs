//! Accepts passwords that are not UTF-8. Protobuf forbids such strings, but etcd allows them.

use alloc::string::String;

use bytes::Bytes;
use prost::Message as _;

use super::method::RpcMethod;
use crate::state::v2::auth::password;

/// The layout of all requests with a password. Fields 3 and 4 differ, and are passed through.
#[derive(prost::Message)]
struct PasswordRequest {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "bytes", tag = "2")]
    password: Bytes,
    #[prost(bytes = "bytes", optional, tag = "3")]
    third: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "4")]
    fourth: Option<Bytes>,
}

/// Re-encodes a request with its password, if any, [converted to text](password::from_bytes).
pub(super) fn password_to_text(method: RpcMethod, message: Bytes) -> Bytes {
    if !matches!(
        method,
        RpcMethod::Authenticate | RpcMethod::UserAdd | RpcMethod::UserChangePassword
    ) {
        return message;
    }
    match PasswordRequest::decode(message.clone()) {
        Ok(request) if str::from_utf8(&request.password).is_err() => {
            let password = password::from_bytes(&request.password).into();
            PasswordRequest { password, ..request }.encode_to_vec().into()
        }
        _ => message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v3::RpcRequest;

    #[test]
    fn latin_1_password_is_hashed_as_its_bytes() {
        /// The hash that etcd 3.5.30 stores for the bytes `s\xe9same`.
        const HASH: &str = "$2a$04$TkuoNFOiXaO7k7TVufxRmu/AJ1h0OrdCToAVSf5c3kUmMyRhsXJjK";
        let message = || Bytes::from_static(b"\x0a\x03ann\x12\x06s\xe9same");
        for method in [RpcMethod::Authenticate, RpcMethod::UserAdd, RpcMethod::UserChangePassword] {
            let (name, text) = match RpcRequest::decode(method, message()).unwrap() {
                RpcRequest::Authenticate(request) => (request.name, request.password),
                RpcRequest::UserAdd(request) => (request.name, request.password),
                RpcRequest::UserChangePassword(request) => (request.name, request.password),
                other => panic!("{other:?}"),
            };
            assert!(name == "ann" && password::verify(&text, HASH));
        }
        assert!(!password::verify("s\u{e9}same", HASH), "UTF-8 has other bytes");
    }
}

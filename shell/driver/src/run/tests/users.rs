//! Tests v3 authentication on the client port.

use quorate_core::api::v3::{RpcMethod, RpcRequest, RpcResponse};
use quorate_core::proto::auth::{
    AuthenticateRequest, EmptyRequest, UserAddRequest, UserChangePasswordRequest,
    UserGrantRoleRequest,
};
use quorate_core::state::v2::auth::{Auth, password};
use quorate_core::state::v2::store::{Store, Ttl};
use tokio::time::{sleep, timeout};

use super::script::{Script, start};
use super::v3::{
    ResponseReader, call_with, connect, framed, range, send_with, start_listening, watch,
};
use crate::http::ClientBody;
use crate::testing::{HASH_TIME, Network};

/// The requests that create the user `root` with the password `pw`, and enable authentication.
fn enable_auth_requests() -> [RpcRequest; 3] {
    let user = UserAddRequest { name: "root".into(), password: "pw".into(), ..Default::default() };
    let role = UserGrantRoleRequest { user: "root".to_owned(), role: "root".to_owned() };
    [
        RpcRequest::UserAdd(user),
        RpcRequest::UserGrantRole(role),
        RpcRequest::AuthEnable(EmptyRequest {}),
    ]
}

fn log_in(password: &str) -> RpcRequest {
    RpcRequest::Authenticate(AuthenticateRequest { name: "root".into(), password: password.into() })
}

#[tokio::test(start_paused = true)]
async fn token_in_metadata_identifies_the_user() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    for request in enable_auth_requests() {
        call_with(&mut client, &[], request).await.unwrap();
    }
    let refused = call_with(&mut client, &[], log_in("bad")).await.unwrap_err();
    let text = "3 etcdserver: authentication failed, invalid user ID or password";
    assert_eq!(refused, text);
    // A client may send the token of an earlier login.
    let response = call_with(&mut client, &[("token", "old.1")], log_in("pw")).await;
    let Ok(RpcResponse::Authenticate(response)) = response else { panic!("{response:?}") };
    let token = &*response.token;
    for (headers, expected) in [
        (&[][..], Some("3 etcdserver: user name is empty")),
        (&[("token", "bad.1")], Some("16 etcdserver: invalid auth token")),
        (&[("token", token)], None),
        (&[("authorization", token)], None),
    ] {
        let error = call_with(&mut client, headers, range("a", "")).await.err();
        assert_eq!(error.as_deref(), expected, "{headers:?}");
    }

    let headers = [("token", token)];
    let (requests, body) = ClientBody::channel();
    assert!(requests.send(framed(&watch("a"))).await);
    let response = send_with(&mut client, RpcMethod::Watch.path(), &headers, body).await;
    let mut responses = ResponseReader::new(RpcMethod::Watch, response);
    let mut next = async || match responses.next().await {
        Some(RpcResponse::Watch(message)) => message,
        other => panic!("{other:?}"),
    };
    assert!(next().await.created);
    // A new password cancels the open watch, and the stream opens no other.
    let change = UserChangePasswordRequest {
        name: "root".into(),
        password: "new".into(),
        ..Default::default()
    };
    call_with(&mut client, &headers, RpcRequest::UserChangePassword(change)).await.unwrap();
    let canceled = next().await;
    assert!(canceled.canceled && !canceled.created, "{canceled:?}");
    assert!(requests.send(framed(&watch("b"))).await);
    let refused = next().await;
    assert!(refused.created && refused.canceled);
    assert!(refused.cancel_reason.ends_with("invalid auth token"));
    assert!(timeout(HASH_TIME, next()).await.is_err());
}

/// Verifying the password takes longer than the client's timeout, so the client retries.
#[tokio::test(start_paused = true)]
async fn login_retry_reuses_the_verification_of_a_timed_out_attempt() {
    let running = start_listening().await;
    let mut client = connect(&running).await;
    for request in enable_auth_requests() {
        call_with(&mut client, &[], request).await.unwrap();
    }
    let mut tries = 0;
    while timeout(HASH_TIME / 5, call_with(&mut client, &[], log_in("pw"))).await.is_err() {
        tries += 1;
        assert!(tries < 3, "the earlier verification was not cached");
        sleep(HASH_TIME * 2).await;
    }
    assert_eq!(tries, 1);
}

/// Until v3 authentication is enabled, the v2 users protect the v3 API, and `authorization` carries
/// a v2 password. After that, it may carry a token.
#[tokio::test(start_paused = true)]
async fn basic_auth_in_metadata_identifies_a_v2_user() {
    let hash = password::hash("pw", [1; 16]);
    let root = format!(r#"{{"user":"root","password":"{hash}","roles":["root"]}}"#);
    let mut store = Store::new();
    for (path, value) in [("/2/enabled", "true"), ("/2/users/root", &root)] {
        store.set(path, Some(value.as_bytes()), Ttl::default()).unwrap();
    }
    let auth = Auth::from_image(store.as_image()).into();
    let running = start(&Network::default(), Script { auth, ..Script::default() });
    running.inputs.wait("listening Ok", 1).await;
    let mut client = connect(&running).await;
    let right = "Basic cm9vdDpwdw==";
    let wrong = "Basic cm9vdDpiYWQ=";
    for (headers, expected) in [
        (&[][..], Some("7 etcdserver: permission denied: auth is on for the v2 API only")),
        (&[("authorization", "old.1")], Some("7 etcdserver: permission denied: auth is on")),
        (&[("authorization", wrong)], Some("3 etcdserver: authentication failed")),
        (&[("authorization", right)], None),
        (&[("token", "old.1"), ("authorization", right)], None),
    ] {
        let error = call_with(&mut client, headers, range("a", "")).await.err();
        let same = error
            .as_deref()
            .zip(expected)
            .is_some_and(|(actual, prefix)| actual.starts_with(prefix));
        assert!(same || error.is_none() && expected.is_none(), "{headers:?}: {error:?}");
    }
    for request in enable_auth_requests() {
        call_with(&mut client, &[("authorization", right)], request).await.unwrap();
    }
    let response = call_with(&mut client, &[], log_in("pw")).await;
    let Ok(RpcResponse::Authenticate(response)) = response else { panic!("{response:?}") };
    let refused = call_with(&mut client, &[("authorization", right)], range("a", "")).await;
    assert_eq!(refused.unwrap_err(), "16 etcdserver: invalid auth token");
    for headers in [
        &[("authorization", &*response.token)][..],
        &[("token", &response.token), ("authorization", right)],
    ] {
        call_with(&mut client, headers, range("a", "")).await.unwrap();
    }
}

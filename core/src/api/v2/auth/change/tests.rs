use super::*;
use crate::api::v2::auth::{AuthAction, parse};
use crate::api::v2::fixture::{head, text, view};
use crate::interface::IndexStamp;
use crate::state::v2::store::{Command, Store, Verb};

/// A single member that applies commands at once.
struct TestServer {
    store: Store,
    /// A write that another client makes just before the next one.
    racing_write: Option<(&'static str, &'static str)>,
}

impl TestServer {
    fn view(&self) -> View {
        let auth = Auth::from_image(self.store.as_image());
        View { store: self.store.image(), auth: auth.into(), ..view() }
    }

    fn apply(&mut self, request: &Command) -> Response {
        if request.verb == Verb::Put
            && !request.dir
            && let Some((path, value)) = self.racing_write.take()
        {
            let mut command = Command::new(Verb::Put, path);
            command.value = Bytes::from_static(value.as_bytes());
            self.store.apply(&command);
        }
        let result = self.store.apply(request).result.unwrap();
        Response::Keys { result, stamp: IndexStamp::default() }
    }

    fn send(&mut self, method: Method, path: &str, body: &str) -> Reply {
        let (target, _) = AuthTarget::find(path.as_bytes()).unwrap();
        let head = head(method, path);
        let mut change = match parse(&head, &target, body.as_bytes(), &self.view(), [3; 32]) {
            AuthAction::Read(reply) => return reply,
            AuthAction::Change(change) => change,
        };
        let mut step = change.begin();
        for _ in 0..100 {
            step = match step {
                AuthStep::Answer(reply) => return reply,
                AuthStep::Ask(request) => {
                    let response = self.apply(&request);
                    change.answered(&response, &self.view())
                }
                AuthStep::Compute(Task::HashPassword {
                    password: NewPassword { password, .. },
                    ..
                }) => change.hashed(format!("hash of {password}"), &self.view()),
                AuthStep::Compute(other) => panic!("{other:?}"),
            };
        }
        panic!("the change did not finish");
    }

    fn put(&mut self, path: &str, body: &str) -> (u16, String) {
        let reply = self.send(Method::Put, path, body);
        (reply.status, text(&reply).trim_end().into())
    }
}

fn server() -> TestServer {
    TestServer { store: Store::new(), racing_write: None }
}

#[test]
fn first_write_creates_the_same_directories_as_etcd() {
    let mut server = server();
    assert_eq!(server.put("/users/a", r#"{"user":"a","password":"pw"}"#).0, 201);
    assert_eq!(server.store.as_image().index(), 5, "three directories, a flag and a user");
    let (value, _) = server.store.as_image().file("/2/users/a").unwrap();
    assert_eq!(value, br#"{"user":"a","password":"hash of pw","roles":null}"#);
    assert_eq!(server.put("/roles/r", r#"{"role":"r"}"#).0, 201);
    assert_eq!(server.store.as_image().index(), 6);
}

/// Go clients that set no JSON name send the name of the struct's field.
#[test]
fn fields_are_read_in_any_case() {
    let mut server = server();
    let role = server.put("/roles/r", r#"{"Role":"r","Permissions":{"KV":{"Write":["/a"]}}}"#);
    let written = r#"{"role":"r","permissions":{"kv":{"read":null,"write":["/a"]}}}"#;
    assert_eq!(role, (201, written.into()));
    assert_eq!(server.put("/roles/r", r#"{"role":"r","GRANT":{"kv":{"READ":["/b"]}}}"#).0, 200);
    let user =
        server.put("/users/a", r#"{"User":"a","PASSWORD":"pw","Roles":["x"],"roles":["r"]}"#);
    assert_eq!(user, (200, r#"{"user":"a","roles":["r"]}"#.into()));
}

#[test]
fn concurrent_update_is_not_lost() {
    let mut server = server();
    server.put("/roles/r", r#"{"role":"r","permissions":{"kv":{"read":["/a"]}}}"#);
    let other = r#"{"role":"r","permissions":{"kv":{"read":["/a","/b"],"write":[]}}}"#;
    server.racing_write = Some(("/2/roles/r", other));
    let granted = server.put("/roles/r", r#"{"role":"r","grant":{"kv":{"read":["/c"]}}}"#);
    let both = r#"{"role":"r","permissions":{"kv":{"read":["/a","/b","/c"],"write":[]}}}"#;
    assert_eq!(granted, (200, both.into()));
}

#[test]
fn loser_of_a_race_gets_a_conflict() {
    let mut server = server();
    server.put("/roles/x", r#"{"role":"x"}"#);
    server.racing_write = Some(("/2/users/a", r#"{"user":"a","password":"h","roles":["x"]}"#));
    let created = server.put("/users/a", r#"{"user":"a","password":"pw","roles":["x"]}"#);
    assert_eq!(created, (409, r#"{"message":"auth: User a already exists."}"#.into()));
    server.racing_write = Some(("/2/users/a", r#"{"user":"a","password":"h","roles":["x","y"]}"#));
    let granted = server.put("/users/a", r#"{"user":"a","grant":["y"]}"#);
    let expected = r#"{"message":"auth: Granting duplicate role y for user a"}"#;
    assert_eq!(granted, (409, expected.into()));
}

#[test]
fn concurrently_created_directories_are_accepted() {
    let mut server = server();
    // Creating a key also creates its parent directories.
    server.racing_write = Some(("/2/roles/other", r#"{"role":"other"}"#));
    assert_eq!(server.put("/roles/r", r#"{"role":"r"}"#).0, 201);
    let auth = Auth::from_image(server.store.as_image());
    assert!(auth.role("r").is_some() && auth.role("other").is_some() && !auth.enabled);
}

#[test]
fn enabling_auth_needs_root_and_creates_guest() {
    let mut server = server();
    assert_eq!(server.send(Method::Put, "/enable", "").status, 409);
    server.put("/users/root", r#"{"user":"root","password":"pw"}"#);
    let enabled = server.send(Method::Put, "/enable", "");
    assert_eq!((enabled.status, text(&enabled)), (200, ""));
    let auth = Auth::from_image(server.store.as_image());
    assert!(
        auth.enabled && auth.role(GUEST).is_some_and(|it| it.permissions == Default::default())
    );
    let revoke = r#"{"role":"guest","revoke":{"kv":{"read":["/*"],"write":["/*"]}}}"#;
    assert_eq!([(); 2].map(|()| server.put("/roles/guest", revoke).0), [200; 2]);
    assert_eq!(server.send(Method::Put, "/enable", "").status, 409);
    assert_eq!(server.send(Method::Delete, "/users/root", "").status, 403);
    assert_eq!(server.send(Method::Delete, "/enable", "").status, 200);
    assert_eq!(server.send(Method::Delete, "/users/root", "").status, 200);
}

#[test]
fn impossible_write_fails_after_retries() {
    let mut server = server();
    let mut command = Command::new(Verb::Put, "/2/users");
    command.value = Bytes::from_static(b"a file");
    server.store.apply(&command);
    let refused = server.put("/users/a", r#"{"user":"a","password":"pw"}"#);
    assert_eq!(refused, (500, r#"{"message":"Internal Server Error"}"#.into()));
}

#[test]
fn proposal_timeout_returns_500() {
    let mut change = AuthChange::read(Method::Put, &AuthTarget::Enable, b"", [0; 32])
        .expect("no body is needed");
    let timed_out = Response::Failed(crate::interface::RequestFailure::TimedOut);
    let AuthStep::Answer(reply) = change.answered(&timed_out, &view()) else {
        panic!("expected a reply")
    };
    assert_eq!(reply.status, 500);
}

//! Tests of calls from the `lockstep` world to servers outside the cluster.

use quorate_core::base::http::{Call, CallResponse, Method};
use quorate_core::base::id::CallId;
use quorate_core::base::time::Duration;
use quorate_core::internal::Input;

use crate::environment::discovery::DiscoveryFault;
use crate::options::Options;
use crate::report::record::Recorder;
use crate::scenario::Scenario;
use crate::worlds::lockstep::{Event, Process, World};

/// Advances time until a node gets the result of a call.
fn next_http_result(world: &mut World) -> (CallId, Result<CallResponse, String>) {
    while let Some((time, event)) = world.queue.pop() {
        world.time = time;
        match event {
            Event::Call { from, to, call, request } => world.serve_call(from, to, call, &request),
            Event::Input(_, input) => {
                if let Input::Http { call, result } = *input {
                    return (call, result.map_err(|error| error.message));
                }
            }
            _ => {}
        }
    }
    panic!("the call never completes");
}

#[test]
fn discovery_service_is_reachable_by_name() {
    let options = Options { members: 3, ..Options::default() };
    let mut world = World::new(Scenario::with(1, options), Recorder::new(false));
    let process = Process { host: 0, boot: 0 };
    let call = |method, rest: &str| Call {
        method,
        url: format!("http://discovery:2379/token{rest}"),
        headers: Vec::new(),
        body: bytes::Bytes::from_static(b"value=m0"),
        timeout: Duration::from_secs(1),
        role: quorate_core::base::tls::TlsRole::Public,
        via: None,
    };
    world.send_call(process, CallId(1), call(Method::Get, "?wait=true&waitIndex=2"));
    world.send_call(process, CallId(2), call(Method::Get, "/_config/size"));
    let (number, size) = next_http_result(&mut world);
    assert_eq!((number, size.map(|answer| answer.status)), (CallId(2), Ok(200)));
    world.send_call(process, CallId(3), call(Method::Put, "/a?prevExist=false"));
    let results = [next_http_result(&mut world), next_http_result(&mut world)];
    let results = results.map(|(number, result)| (number, result.map(|answer| answer.status)));
    assert_eq!(results, [(CallId(1), Ok(200)), (CallId(3), Ok(201))]);
    for (fault, expected) in [
        (DiscoveryFault::LosesAnswers, Err("timed out".to_owned())),
        (DiscoveryFault::Slow(100), Ok(412)),
        (DiscoveryFault::Slow(2000), Err("timed out".to_owned())),
    ] {
        world.discovery.set_fault(Some(fault));
        world.send_call(process, CallId(4), call(Method::Put, "/a?prevExist=false"));
        // The long poll gets a timeout too, although it has completed.
        let mut results = std::iter::repeat_with(|| next_http_result(&mut world));
        let last = results.find(|(number, _)| *number == CallId(4)).map(|(_, result)| result);
        assert_eq!(last.map(|result| result.map(|answer| answer.status)), Some(expected));
    }
}

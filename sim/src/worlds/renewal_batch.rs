//! Collects the node's responses to a batch of renewals, as the driver's peer port does.

use std::cell::RefCell;
use std::rc::Rc;

use quorate_core::api::peer::leases::{LeaseQuery, batch_reply};
use quorate_core::base::http::Reply;
use quorate_core::interface::{Request, Response};

/// One renewal of a batch, which waits for the node.
#[derive(Debug)]
pub(crate) struct BatchedRenewal {
    lease: i64,
    responses: Rc<RefCell<Vec<(i64, Response)>>>,
}

impl BatchedRenewal {
    /// Splits a batch into its requests for the node.
    pub(crate) fn split(leases: Vec<i64>) -> Vec<(Request, Self)> {
        let responses = Rc::default();
        let renewal = |lease| {
            let request = Request::V3(Box::new(LeaseQuery::KeepAlive(lease).node_request()));
            (request, Self { lease, responses: Rc::clone(&responses) })
        };
        leases.into_iter().map(renewal).collect()
    }

    /// Records the node's response. The last renewal of the batch returns the reply.
    pub(crate) fn finish(self, response: &Response) -> Option<Reply> {
        self.responses.borrow_mut().push((self.lease, response.clone()));
        Rc::into_inner(self.responses).map(|responses| batch_reply(&responses.into_inner()))
    }
}

//! EndTxn, versions 0 to 5: commits or aborts a transaction.
//!
//! Versions: 2 PRODUCER_FENCED (KIP-588); 3 flexible; 4 TRANSACTION_ABORTABLE (KIP-890); 5 bumps the epoch
//! with every transaction and returns it (KIP-890).

use bytes::BytesMut;
use coordinator::transactions::{Request, Response};
use protocol::ErrorCode;
use protocol::client::end_txn::EndTxnRequest;
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::{Part, allows, dispatch_all, take_responses};
use crate::api::gather::Gather;
use crate::api::{Cx, Outcome};
use crate::coordinators::transaction_errors;

pub fn start(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = EndTxnRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let may_end = allows(cx, AclOperation::Write, &request.transactional_id);
    let request = Request::EndTransaction(request.into_owned());
    let code = ErrorCode::TransactionalIdAuthorizationFailed;
    let part = match may_end {
        true => Part::Dispatch(request),
        false => Part::Resolved(transaction_errors::to_request(&request, code)),
    };
    dispatch_all(cx, vec![part], finish)
}

fn finish(cx: &mut Cx<'_>, gather: &mut Gather) -> Outcome {
    match take_responses(gather).pop() {
        Some(Response::EndTransaction(response)) => cx.respond(response),
        _ => Outcome::NO_RESULT,
    }
}

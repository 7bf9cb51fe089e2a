//! Finds the code UNKNOWN in ACL requests.
//!
//! Kafka fails while it parses such a request, so it closes the connection before it checks any permission. A Go client
//! sends the code for each field of a filter that the application has not set.

use crate::request::context::RequestContext;
use bytes::Bytes;
use kafka_protocol::protocol::{Decodable, Request};
use ottla_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

const UNKNOWN: i8 = 0;

macro_rules! reason {
    ($field:literal) => {
        concat!(
            "the ",
            $field,
            " of an ACL or a filter has the code UNKNOWN, which Kafka rejects. Set it, in a filter to ANY ",
            "if all should match"
        )
    };
}

/// The reasons for closing the connection, in the order of the fields.
const REASONS: [&str; 4] =
    [reason!("resource type"), reason!("pattern type"), reason!("operation"), reason!("permission type")];

/// Returns why the connection must be closed, if the request has the code.
#[inline]
pub(super) fn rejection(context: &RequestContext, body: &Bytes) -> Option<&'static str> {
    let version = context.version();
    match context.header.api_key {
        DescribeAclsRequest::KEY => {
            let it = DescribeAclsRequest::decode(&mut body.clone(), version).ok()?;
            first_unknown([it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type])
        }
        CreateAclsRequest::KEY => {
            let request = CreateAclsRequest::decode(&mut body.clone(), version).ok()?;
            request.creations.iter().find_map(|it| {
                first_unknown([it.resource_type, it.resource_pattern_type, it.operation, it.permission_type])
            })
        }
        DeleteAclsRequest::KEY => {
            let request = DeleteAclsRequest::decode(&mut body.clone(), version).ok()?;
            request.filters.iter().find_map(|it| {
                first_unknown([it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type])
            })
        }
        _ => None,
    }
}

/// Whether this is why a connection was closed. The client gets no message, so the log warns about it.
pub(super) fn is_reason(reason: &str) -> bool {
    REASONS.contains(&reason)
}

fn first_unknown(codes: [i8; 4]) -> Option<&'static str> {
    codes.into_iter().zip(REASONS).find_map(|(code, reason)| (code == UNKNOWN).then_some(reason))
}

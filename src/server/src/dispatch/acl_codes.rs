//! Finds the code UNKNOWN in ACL requests, for strict mode.
//!
//! Kafka fails while it parses such a request, so it closes the connection before it checks any permission. A Go client
//! sends the code for each field of a filter that the application has not set.

use crate::request::context::RequestContext;
use bytes::Bytes;
use kafka_protocol::protocol::{Decodable, Request};
use ottla_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

const UNKNOWN: i8 = 0;

#[cold]
pub(crate) fn has_unknown(context: &RequestContext, body: &Bytes) -> bool {
    let version = context.version();
    match context.header.api_key {
        DescribeAclsRequest::KEY => DescribeAclsRequest::decode(&mut body.clone(), version).is_ok_and(|it| {
            [it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type].contains(&UNKNOWN)
        }),
        CreateAclsRequest::KEY => CreateAclsRequest::decode(&mut body.clone(), version).is_ok_and(|request| {
            request.creations.iter().any(|it| {
                [it.resource_type, it.resource_pattern_type, it.operation, it.permission_type].contains(&UNKNOWN)
            })
        }),
        DeleteAclsRequest::KEY => DeleteAclsRequest::decode(&mut body.clone(), version).is_ok_and(|request| {
            request.filters.iter().any(|it| {
                [it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type].contains(&UNKNOWN)
            })
        }),
        _ => false,
    }
}

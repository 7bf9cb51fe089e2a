//! DescribeAcls (key 29), versions 1–3.
//!
//! Behaviour
//! - The ACLs come from this node's metadata. Without an authorizer, the error is SECURITY_DISABLED, as in Kafka.
//!   Clients probe for that error.

use super::{RequestContext, order, rejections, text, typed_api};
use crate::testing::intercept::{Access, View};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::acl::{Acl, Filter};
use ottla_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use ottla_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use std::collections::BTreeMap;

typed_api!("DescribeAcls", 1..=3, DescribeAclsRequest, handle; Describe Cluster else describe_acls);

async fn handle(context: RequestContext, request: DescribeAclsRequest) -> DescribeAclsResponse {
    if context.node().security.authorization.is_none() {
        let error = ApiError::new(KafkaError::SecurityDisabled, "No Authorizer is configured on the broker");
        return rejections::describe_acls(&context, request, error);
    }
    let texts = [request.resource_name_filter, request.principal_filter, request.host_filter]
        .map(|it| it.map(|it| it.to_string()));
    let filter = Filter::coded(
        [request.resource_type_filter, request.pattern_type_filter, request.operation, request.permission_type],
        texts,
    );
    let view = View::describing(&context, [Access::Acls]);
    let mut patterns: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for acl in view.image().acls().map(|record| Acl::of(record)).filter(|acl| filter.matches(acl)) {
        let entry = AclDescription::default().with_principal(text(acl.principal)).with_host(text(acl.host));
        let entry = entry.with_operation(acl.operation.code()).with_permission_type(acl.permission.code());
        patterns.entry((acl.resource_type, acl.name, acl.pattern_type)).or_default().push(entry);
    }
    let resources = patterns.into_iter().map(|((kind, name, pattern), entries)| {
        let resource = DescribeAclsResource::default().with_resource_type(kind.code()).with_resource_name(text(name));
        resource.with_pattern_type(pattern.code()).with_acls(entries)
    });
    let mut resources = Vec::from_iter(resources);
    order::scatter(&mut resources, |resource| resource.resource_name.as_str());
    DescribeAclsResponse::default().with_resources(resources)
}

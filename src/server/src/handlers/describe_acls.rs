//! DescribeAcls (key 29), versions 1–3.
//!
//! Behaviour
//! - The ACLs come from this node's metadata. Without an authorizer, the error is SECURITY_DISABLED, as in Kafka.
//!   Clients probe for that error.

use super::{RequestContext, order, rejections, text, typed_api};
use crate::testing::intercept::{Access, View};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::acl::{Acl, Filter, PatternType, ResourceType};
use ottla_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use ottla_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use ottla_record::generated::metadata::AccessControlEntryRecord;

typed_api!(#[frequent] "DescribeAcls", 1..=3, DescribeAclsRequest, handle; Describe Cluster else describe_acls);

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
    let mut matching = view.image().acls_matching(&filter);
    let resources = matching.chunk_by_mut(|a, b| pattern_of(a) == pattern_of(b)).map(|records| {
        // Ids are random, so the entries of a resource are unsorted, as in Kafka.
        records.sort_unstable_by_key(|record| record.id);
        let entries = records.iter().map(|record| Acl::of(record)).map(|acl| {
            let entry = AclDescription::default().with_principal(text(acl.principal)).with_host(text(acl.host));
            entry.with_operation(acl.operation.code()).with_permission_type(acl.permission.code())
        });
        let (kind, name, pattern) = pattern_of(records[0]);
        let resource = DescribeAclsResource::default().with_resource_type(kind.code()).with_resource_name(text(name));
        resource.with_pattern_type(pattern.code()).with_acls(entries.collect())
    });
    let mut resources = Vec::from_iter(resources);
    order::scatter(&mut resources, |resource| resource.resource_name.as_str());
    DescribeAclsResponse::default().with_resources(resources)
}

fn pattern_of(record: &AccessControlEntryRecord) -> (ResourceType, &str, PatternType) {
    let acl = Acl::of(record);
    (acl.resource_type, acl.name, acl.pattern_type)
}

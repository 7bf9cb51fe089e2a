//! DeleteAcls (key 31), versions 1–3.
//!
//! Behaviour
//! - The controller decides, and this node applies the change before it responds. Without an authorizer, the error is
//!   SECURITY_DISABLED.

use super::{Forwarding, RequestContext, create_acls, failure_of, rejections, text, typed_api};
use ottla_base::errors::ApiError;
use ottla_controller::{Request, Response};
use ottla_metadata::acl::{Acl, Filter};
use ottla_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use ottla_protocol::messages::{DeleteAclsRequest, DeleteAclsResponse};

typed_api!("DeleteAcls", 1..=3, DeleteAclsRequest, handle, Forwarding::Within(create_acls::TIMEOUT_MS); Alter Cluster else delete_acls);

async fn handle(context: RequestContext, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let filters = request.filters.iter().map(|it| {
        let texts = [&it.resource_name_filter, &it.principal_filter, &it.host_filter]
            .map(|it| it.as_deref().map(str::to_owned));
        Filter::coded([it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type], texts)
    });
    match create_acls::change(&context, Request::DeleteAcls(filters.collect())).await {
        Ok(Response::DeleteAcls(results)) => {
            DeleteAclsResponse::default().with_filter_results(results.into_iter().map(result).collect())
        }
        other => rejections::delete_acls(&context, request, failure_of(other)),
    }
}

fn result(deleted: Result<Vec<Acl>, ApiError>) -> DeleteAclsFilterResult {
    let matching = |acl: Acl| {
        DeleteAclsMatchingAcl::default()
            .with_error_message(None)
            .with_resource_type(acl.resource_type.code())
            .with_resource_name(text(acl.name))
            .with_pattern_type(acl.pattern_type.code())
            .with_principal(text(acl.principal))
            .with_host(text(acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code())
    };
    let result = DeleteAclsFilterResult::default();
    match deleted {
        Ok(acls) => result.with_error_message(None).with_matching_acls(acls.into_iter().map(matching).collect()),
        Err(error) => result.with_error_code(error.error.code()).with_error_message(error.message.map(text)),
    }
}

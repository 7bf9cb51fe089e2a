//! CreateAcls (key 30), versions 1–3.
//!
//! Behaviour
//! - The controller decides, and this node applies the change before it responds. Without an authorizer, the error is
//!   SECURITY_DISABLED.

use super::{Forwarding, RequestContext, failure_of, rejections, text, typed_api};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_controller::{Request, Response};
use ottla_metadata::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use ottla_protocol::messages::create_acls_response::AclCreationResult;
use ottla_protocol::messages::{CreateAclsRequest, CreateAclsResponse};

typed_api!("CreateAcls", 1..=3, CreateAclsRequest, handle, Forwarding::Within(TIMEOUT_MS); Alter Cluster else create_acls);

/// The requests have no timeout of their own.
pub(super) const TIMEOUT_MS: i32 = 60_000;

/// Asks the controller to change ACLs.
pub(super) async fn change(context: &RequestContext, request: Request) -> Result<Response, ApiError> {
    if context.node().security.authorization.is_none() {
        return Err(ApiError::new(KafkaError::SecurityDisabled, "No Authorizer is configured."));
    }
    context.decide(request, TIMEOUT_MS).await
}

async fn handle(context: RequestContext, request: CreateAclsRequest) -> CreateAclsResponse {
    let acls = request.creations.iter().map(|it| {
        let texts = [&it.resource_name, &it.principal, &it.host].map(|it| it.to_string());
        Acl::coded([it.resource_type, it.resource_pattern_type, it.operation, it.permission_type], texts)
    });
    let acls: Vec<Acl> = acls.collect();
    // Kafka throws an exception for values that are valid only in a filter.
    let is_filter = |acl: &Acl| {
        acl.resource_type == ResourceType::Any
            || [PatternType::Any, PatternType::Match].contains(&acl.pattern_type)
            || acl.operation == Operation::Any
            || acl.permission == Permission::Any
    };
    let changed = match context.node().security.authorization.is_some() && acls.iter().any(is_filter) {
        true => Err(ApiError::bare(KafkaError::UnknownServerError)),
        false => change(&context, Request::CreateAcls(acls)).await,
    };
    let result = |error: ApiError| {
        let message = if error.is_failure() { error.message } else { Some(String::new()) };
        AclCreationResult::default().with_error_code(error.error.code()).with_error_message(message.map(text))
    };
    match changed {
        Ok(Response::CreateAcls(results)) => {
            CreateAclsResponse::default().with_results(results.into_iter().map(result).collect())
        }
        other => rejections::create_acls(&context, request, failure_of(other)),
    }
}

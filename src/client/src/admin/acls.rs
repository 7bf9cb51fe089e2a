//! Describes, creates and deletes ACLs. Types, operations and permissions are given as protocol codes.

use super::check_all;
use crate::{Client, Error, Result, To, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::create_acls_request::AclCreation;
use ottla_protocol::messages::delete_acls_request::DeleteAclsFilter;
use ottla_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
};

/// An ACL binding or a filter. In a filter, `None` matches any value.
#[derive(Clone, Debug)]
pub struct Binding {
    /// The codes of the resource type, pattern type, operation and permission type.
    pub codes: [i8; 4],
    /// The resource name, principal and host.
    pub texts: [Option<String>; 3],
}

/// The values of `AclOperation` that tools check in advance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Read = 3,
    Write = 4,
    Alter = 7,
    Describe = 8,
    DescribeConfigs = 10,
    AlterConfigs = 11,
}

/// The user's authorized operations on a resource, as a bit field (KIP-430).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Authorized(pub i32);

impl Authorized {
    /// Whether the user may perform `operation`. Also true if the broker did not report the authorized operations.
    pub fn allows(self, operation: Operation) -> bool {
        self.0 == i32::MIN || self.0 & (1 << operation as i32) != 0
    }
}

impl Binding {
    fn filter(&self) -> DeleteAclsFilter {
        let mut filter = DeleteAclsFilter::default();
        [filter.resource_type_filter, filter.pattern_type_filter, filter.operation, filter.permission_type] =
            self.codes;
        [filter.resource_name_filter, filter.principal_filter, filter.host_filter] =
            self.texts.each_ref().map(|it| it.as_deref().map(text));
        filter
    }
}

impl Client {
    pub async fn describe_acls(&self, filter: &Binding) -> Result<Vec<Binding>> {
        let mut request = DescribeAclsRequest::default();
        [request.resource_type_filter, request.pattern_type_filter, request.operation, request.permission_type] =
            filter.codes;
        [request.resource_name_filter, request.principal_filter, request.host_filter] =
            filter.texts.each_ref().map(|it| it.as_deref().map(text));
        let response = self.call("describeAcls", To::Any).send(&request).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let found = response.resources.iter().flat_map(|of| {
            of.acls.iter().map(move |it| Binding {
                codes: [of.resource_type, of.pattern_type, it.operation, it.permission_type],
                texts: [&of.resource_name, &it.principal, &it.host].map(|it| Some(it.to_string())),
            })
        });
        Ok(found.collect())
    }

    pub async fn create_acls(&self, acls: &[Binding]) -> Result<()> {
        let creation = |acl: &Binding| {
            let mut it = AclCreation::default();
            [it.resource_type, it.resource_pattern_type, it.operation, it.permission_type] = acl.codes;
            [it.resource_name, it.principal, it.host] =
                acl.texts.each_ref().map(|it| text(it.as_deref().unwrap_or_default()));
            it
        };
        let request = CreateAclsRequest::default().with_creations(acls.iter().map(creation).collect());
        let code = |response: &CreateAclsResponse| response.results.first().map_or(codes::NONE, |it| it.error_code);
        let response = self.call("createAcls", To::Any).send_with(&|_| request.clone(), &code).await?;
        check_all(acls.len(), response.results.iter().map(|it| (it.error_code, &it.error_message)))
    }

    pub async fn delete_acls(&self, filters: &[Binding]) -> Result<()> {
        let request = DeleteAclsRequest::default().with_filters(filters.iter().map(Binding::filter).collect());
        let code =
            |response: &DeleteAclsResponse| response.filter_results.first().map_or(codes::NONE, |it| it.error_code);
        let response = self.call("deleteAcls", To::Any).send_with(&|_| request.clone(), &code).await?;
        check_all(filters.len(), response.filter_results.iter().map(|it| (it.error_code, &it.error_message)))
    }
}

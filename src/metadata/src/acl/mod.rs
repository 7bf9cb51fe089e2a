//! Access control: ACL entries, the filters that match them, their `index`, and the [`authorizer`].
//!
//! Pure. Names and codes are those of Kafka's `org.apache.kafka.common.acl` and `resource`.

pub(crate) mod authorizer;
pub mod host;
pub(crate) mod index;
mod principal;
#[cfg(test)]
mod tests;

pub use authorizer::{Authorizer, Rule};
pub use principal::Principal;

use ottla_record::generated::metadata::AccessControlEntryRecord;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The name of the one resource of the type CLUSTER.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// Matches everything when used as a literal resource name, a host or a user name.
pub const WILDCARD: &str = "*";

/// An enum of Kafka's whose codes count up from UNKNOWN.
macro_rules! coded {
    ($(#[$doc:meta])* $name:ident: $($variant:ident $text:literal,)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum $name {
            Unknown,
            $($variant,)*
        }

        impl $name {
            /// All variants, in the order of their codes.
            pub const VALUES: &[$name] = &[$name::Unknown, $($name::$variant,)*];

            pub fn from_code(code: i8) -> $name {
                usize::try_from(code).ok().and_then(|at| $name::VALUES.get(at)).copied().unwrap_or($name::Unknown)
            }

            pub fn code(self) -> i8 {
                self as i8
            }

            /// Returns the name of the constant in Kafka.
            pub fn name(self) -> &'static str {
                ["UNKNOWN", $($text,)*][self as usize]
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}

coded! {
    /// `AclOperation`.
    Operation: Any "ANY", All "ALL", Read "READ", Write "WRITE", Create "CREATE", Delete "DELETE", Alter "ALTER",
    Describe "DESCRIBE", ClusterAction "CLUSTER_ACTION", DescribeConfigs "DESCRIBE_CONFIGS", AlterConfigs "ALTER_CONFIGS",
    IdempotentWrite "IDEMPOTENT_WRITE", CreateTokens "CREATE_TOKENS", DescribeTokens "DESCRIBE_TOKENS",
    TwoPhaseCommit "TWO_PHASE_COMMIT",
}

coded! {
    /// The kind of resource that an ACL covers.
    ResourceType: Any "ANY", Topic "TOPIC", Group "GROUP", Cluster "CLUSTER", TransactionalId "TRANSACTIONAL_ID",
    DelegationToken "DELEGATION_TOKEN", User "USER",
}

coded! {
    /// How the name of an entry is compared. MATCH is for filters: all entries that apply to a name.
    PatternType: Any "ANY", Match "MATCH", Literal "LITERAL", Prefixed "PREFIXED",
}

coded! {
    /// `AclPermissionType`.
    Permission: Any "ANY", Deny "DENY", Allow "ALLOW",
}

impl ResourceType {
    /// Returns the operations that apply to this type (`AclEntry.supportedOperations`).
    pub fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            ResourceType::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            ResourceType::Cluster => {
                &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
            }
            ResourceType::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            ResourceType::DelegationToken => &[Describe],
            ResourceType::User => &[CreateTokens, DescribeTokens],
            ResourceType::Unknown | ResourceType::Any => &[],
        }
    }

    /// Returns the operations for which `counts` holds, as the protocol's bit field.
    pub fn operation_bits(self, counts: impl Fn(Operation) -> bool) -> i32 {
        self.operations().iter().filter(|operation| counts(**operation)).map(|operation| 1 << operation.code()).sum()
    }
}

/// The resource that an operation is authorized for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    Topic(&'a str),
    Group(&'a str),
    Cluster,
    TransactionalId(&'a str),
    DelegationToken(&'a str),
    /// Identified by the full principal, as in `User:alice`.
    User(&'a str),
}

impl<'a> Resource<'a> {
    pub fn parts(self) -> (ResourceType, &'a str) {
        match self {
            Resource::Topic(name) => (ResourceType::Topic, name),
            Resource::Group(name) => (ResourceType::Group, name),
            Resource::Cluster => (ResourceType::Cluster, CLUSTER_NAME),
            Resource::TransactionalId(name) => (ResourceType::TransactionalId, name),
            Resource::DelegationToken(name) => (ResourceType::DelegationToken, name),
            Resource::User(name) => (ResourceType::User, name),
        }
    }
}

/// An ACL entry. `Text` is the type of its strings, which are optional in a [`Filter`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Acl<Text = String> {
    pub resource_type: ResourceType,
    pub name: Text,
    pub pattern_type: PatternType,
    pub principal: Text,
    pub host: Text,
    pub operation: Operation,
    pub permission: Permission,
}

/// A filter for ACL entries (`AclBindingFilter`). A field of `None` matches any value.
pub type Filter = Acl<Option<String>>;

impl<Text> Acl<Text> {
    /// Builds an entry from its strings and from the codes of resource type, pattern type, operation and permission.
    pub fn coded(codes: [i8; 4], [name, principal, host]: [Text; 3]) -> Acl<Text> {
        let resource_type = ResourceType::from_code(codes[0]);
        let pattern_type = PatternType::from_code(codes[1]);
        let operation = Operation::from_code(codes[2]);
        let permission = Permission::from_code(codes[3]);
        Acl { resource_type, name, pattern_type, principal, host, operation, permission }
    }

    /// Whether the resource type, pattern type, operation or permission is UNKNOWN.
    pub fn has_unknown(&self) -> bool {
        [self.resource_type.code(), self.pattern_type.code(), self.operation.code(), self.permission.code()]
            .contains(&0)
    }

    /// Converts the strings to another representation.
    pub fn map<'a, Other>(&'a self, convert: impl Fn(&'a Text) -> Other) -> Acl<Other> {
        let Acl { resource_type, pattern_type, operation, permission, .. } = *self;
        let name = convert(&self.name);
        let principal = convert(&self.principal);
        let host = convert(&self.host);
        Acl { resource_type, name, pattern_type, principal, host, operation, permission }
    }
}

impl<'a> Acl<&'a str> {
    pub fn of(record: &'a AccessControlEntryRecord) -> Acl<&'a str> {
        let codes = [record.resource_type, record.pattern_type, record.operation, record.permission_type];
        Acl::coded(codes, [&record.resource_name, &record.principal, &record.host])
    }

    pub fn owned(&self) -> Acl {
        self.map(|text| (*text).to_owned())
    }
}

impl Filter {
    /// Matches all entries.
    pub const ANY: Filter = Acl {
        resource_type: ResourceType::Any,
        name: None,
        pattern_type: PatternType::Any,
        principal: None,
        host: None,
        operation: Operation::Any,
        permission: Permission::Any,
    };

    pub fn matches(&self, acl: &Acl<&str>) -> bool {
        let is_named = |name: &str| match (self.pattern_type, acl.pattern_type) {
            (PatternType::Match, PatternType::Prefixed) => name.starts_with(acl.name),
            (PatternType::Match, _) => name == acl.name || acl.name == WILDCARD,
            _ => name == acl.name,
        };
        [ResourceType::Any, acl.resource_type].contains(&self.resource_type)
            && [PatternType::Any, PatternType::Match, acl.pattern_type].contains(&self.pattern_type)
            && [Operation::Any, acl.operation].contains(&self.operation)
            && [Permission::Any, acl.permission].contains(&self.permission)
            && self.name.as_deref().is_none_or(is_named)
            && self.principal.as_deref().is_none_or(|principal| principal == acl.principal)
            && self.host.as_deref().is_none_or(|host| host == acl.host)
    }
}

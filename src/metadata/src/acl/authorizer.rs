//! Kafka's `StandardAuthorizer`, over the ACLs of an image.
//!
//! Invariant: a decision looks at the entries of its own resource and principal only, however many others there are.

use super::host::Hosts;
use super::{Acl, Operation, PatternType, Permission, Principal, Resource, ResourceType, WILDCARD};
use crate::MetadataImage;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use ottla_base::ids::Uuid;
use ottla_record::generated::metadata::AccessControlEntryRecord;
use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

type Record = Arc<AccessControlEntryRecord>;

const EVERY_USER: &str = "User:*";

/// Why something is allowed or denied.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Rule<'a> {
    SuperUser,
    /// The resource has no entry, and `allow.everyone.if.no.acl.found` is set.
    DefaultAllow,
    DefaultDeny,
    Matching(&'a AccessControlEntryRecord),
}

impl Rule<'_> {
    pub fn allows(self) -> bool {
        match self {
            Rule::SuperUser | Rule::DefaultAllow => true,
            Rule::DefaultDeny => false,
            Rule::Matching(record) => record.permission_type == Permission::Allow.code(),
        }
    }
}

/// Formats the rule as Kafka's authorizer logs it.
impl fmt::Display for Rule<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Rule::SuperUser => f.write_str("SuperUser"),
            Rule::DefaultAllow => f.write_str("DefaultAllow"),
            Rule::DefaultDeny => f.write_str("DefaultDeny"),
            Rule::Matching(record) => {
                let Acl { resource_type, name, pattern_type, principal, host, operation, permission } = Acl::of(record);
                write!(
                    f,
                    "MatchingAcl(acl=StandardAcl[resourceType={resource_type}, resourceName={name}, patternType={pattern_type}, \
                     principal={principal}, host={host}, operation={operation}, permissionType={permission}])"
                )
            }
        }
    }
}

/// Authorizes operations against the ACLs of a metadata image.
#[derive(Debug, Default)]
pub struct Authorizer {
    super_users: BTreeSet<String>,
    allows_if_no_acl: bool,
    /// The records from which `patterns` was built.
    records: OrdMap<Uuid, Record>,
    /// The resource patterns, indexed by resource type code.
    patterns: [Patterns; ResourceType::VALUES.len()],
}

#[derive(Debug, Default)]
struct Patterns {
    literal: HashMap<String, Entries>,
    prefixed: HashMap<String, Entries>,
    /// The sorted prefix lengths, each with its number of prefixes. A lookup truncates the name to each length.
    lengths: Vec<(usize, usize)>,
    wildcard: Entries,
}

/// The entries of one pattern, sorted by principal.
#[derive(Debug, Default)]
struct Entries(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    record: Record,
    hosts: Hosts,
}

impl Authorizer {
    /// Returns the settings other than ACLs, as a string for comparison.
    pub fn settings(&self) -> String {
        let super_users: Vec<&str> = self.super_users.iter().map(String::as_str).collect();
        format!("{};{}", self.allows_if_no_acl, super_users.join(";"))
    }

    /// Creates an authorizer without ACLs.
    pub fn new(super_users: impl IntoIterator<Item = Principal>, allows_if_no_acl: bool) -> Authorizer {
        let super_users = super_users.into_iter().map(|user| user.to_string()).collect();
        Authorizer { super_users, allows_if_no_acl, ..Authorizer::default() }
    }

    /// Updates to the ACLs of `image`, in time proportional to the difference.
    pub fn follow(&mut self, image: &MetadataImage) {
        let before = std::mem::replace(&mut self.records, image.acls.clone());
        for difference in before.diff(&image.acls) {
            let (old, new) = match difference {
                DiffItem::Add(_, new) => (None, Some(new)),
                DiffItem::Update { old, new } => (Some(old.1), Some(new.1)),
                DiffItem::Remove(_, old) => (Some(old), None),
            };
            let of = |record: &Record| ResourceType::from_code(record.resource_type) as usize;
            old.into_iter().for_each(|old| self.patterns[of(old)].remove(old));
            new.into_iter().for_each(|new| self.patterns[of(new)].insert(new));
        }
    }

    fn is_super_user(&self, principal: &Principal) -> bool {
        self.super_users.contains(principal.as_str())
    }

    /// Returns the rule that allows or denies the operation. A matching DENY entry overrides any ALLOW entry. `address`
    /// must not be an IPv4-mapped IPv6 address.
    pub fn decide(
        &self,
        principal: &Principal,
        address: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Rule<'_> {
        if self.is_super_user(principal) {
            return Rule::SuperUser;
        }
        let (kind, name) = resource.parts();
        let mut rule = if self.allows_if_no_acl { Rule::DefaultAllow } else { Rule::DefaultDeny };
        for entries in self.patterns[kind as usize].matching(name) {
            if matches!(rule, Rule::DefaultAllow) {
                rule = Rule::DefaultDeny;
            }
            for record in entries.of(principal, address) {
                let own = Operation::from_code(record.operation);
                let is_named = own == Operation::All || own == operation;
                match Rule::Matching(record) {
                    allows if allows.allows() && (is_named || implies(own, operation)) => rule = allows,
                    denies if is_named => return denies,
                    _ => {}
                }
            }
        }
        rule
    }

    /// Whether the principal is a super user, or an ALLOW entry for the operation names it instead of `User:*`. DENY
    /// entries are left to [`Authorizer::decide`].
    pub fn grants_by_name(
        &self,
        principal: &Principal,
        address: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let (kind, name) = resource.parts();
        let grants = |record: &AccessControlEntryRecord| {
            let own = Operation::from_code(record.operation);
            record.principal != EVERY_USER
                && Rule::Matching(record).allows()
                && (own == Operation::All || own == operation || implies(own, operation))
        };
        self.is_super_user(principal)
            || self.patterns[kind as usize].matching(name).any(|entries| entries.of(principal, address).any(grants))
    }

    /// Returns the operations that [`Authorizer::decide`] allows on a resource, as a bit field indexed by operation
    /// code.
    pub fn allowed_operations(&self, principal: &Principal, address: IpAddr, resource: Resource<'_>) -> i32 {
        let (kind, name) = resource.parts();
        let all = kind.operation_bits(|_| true);
        if self.is_super_user(principal) {
            return all;
        }
        let mut has_entries = false;
        let mut allowed = 0;
        let mut denied = 0;
        for entries in self.patterns[kind as usize].matching(name) {
            has_entries = true;
            for record in entries.of(principal, address) {
                let own = Operation::from_code(record.operation);
                let allows = Rule::Matching(record).allows();
                let named =
                    kind.operation_bits(|asked| own == Operation::All || own == asked || allows && implies(own, asked));
                *(if allows { &mut allowed } else { &mut denied }) |= named;
            }
        }
        if self.allows_if_no_acl && !has_entries { all } else { allowed & !denied }
    }

    /// Whether there is any topic on which the principal has `operation` (`Authorizer.authorizeByResourceType`).
    /// As in Kafka, an operation that another one implies does not count.
    pub fn allows_on_some_topic(&self, principal: &Principal, address: IpAddr, operation: Operation) -> bool {
        // As in Kafka, authorize a placeholder topic to detect super users and allow-by-default.
        if self.decide(principal, address, operation, Resource::Topic("hardcode")).allows() {
            return true;
        }
        let topics = &self.patterns[ResourceType::Topic as usize];
        let has = |entries: &Entries, permission: Permission| {
            entries.of(principal, address).any(|record| {
                record.permission_type == permission.code()
                    && [operation, Operation::All].contains(&Operation::from_code(record.operation))
            })
        };
        let is_open = |(name, entries): (&String, &Entries)| {
            has(entries, Permission::Allow)
                && !has(entries, Permission::Deny)
                && !topics.prefixes(name).any(|entries| has(entries, Permission::Deny))
        };
        !has(&topics.wildcard, Permission::Deny)
            && (has(&topics.wildcard, Permission::Allow) || topics.literal.iter().chain(&topics.prefixed).any(is_open))
    }
}

/// Whether an entry that allows `own` allows `asked` too. A DENY entry implies nothing.
fn implies(own: Operation, asked: Operation) -> bool {
    use Operation::*;
    matches!((own, asked), (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs))
}

impl Patterns {
    fn entries(&mut self, record: &Record) -> &mut Entries {
        match PatternType::from_code(record.pattern_type) {
            PatternType::Prefixed => self.prefixed.entry(record.resource_name.clone()).or_default(),
            _ if record.resource_name == WILDCARD => &mut self.wildcard,
            _ => self.literal.entry(record.resource_name.clone()).or_default(),
        }
    }

    fn insert(&mut self, record: &Record) {
        self.count_length(record, 1);
        let Entries(entries) = self.entries(record);
        let at = entries.partition_point(|entry| entry.record.principal <= record.principal);
        if entries.is_empty() {
            // Most patterns have only one entry, so do not allocate for more.
            entries.reserve_exact(1);
        }
        entries.insert(at, Entry { record: Arc::clone(record), hosts: Hosts::of(&record.host) });
    }

    fn count_length(&mut self, record: &Record, change: isize) {
        if PatternType::from_code(record.pattern_type) != PatternType::Prefixed {
            return;
        }
        let length = record.resource_name.len();
        let at = self.lengths.binary_search_by_key(&length, |(length, _)| *length).unwrap_or_else(|at| {
            self.lengths.insert(at, (length, 0));
            at
        });
        self.lengths[at].1 = self.lengths[at].1.saturating_add_signed(change);
        if self.lengths[at].1 == 0 {
            self.lengths.remove(at);
        }
    }

    fn remove(&mut self, record: &Record) {
        self.count_length(record, -1);
        let Entries(entries) = self.entries(record);
        let from = entries.partition_point(|entry| entry.record.principal < record.principal);
        if let Some(at) = entries[from..].iter().position(|entry| entry.record.id == record.id) {
            entries.remove(from + at);
        }
        match PatternType::from_code(record.pattern_type) {
            _ if !entries.is_empty() => {}
            PatternType::Prefixed => drop(self.prefixed.remove(&record.resource_name)),
            _ => drop(self.literal.remove(&record.resource_name)),
        }
    }

    /// Returns the entries of each pattern that matches `name`. No returned list is empty.
    fn matching(&self, name: &str) -> impl Iterator<Item = &Entries> {
        // As in Kafka, the wildcard does not match a longer name that begins with `*`.
        let has_wildcard_prefix = name.starts_with(WILDCARD) && name != WILDCARD;
        let wildcard = Some(&self.wildcard).filter(|entries| !entries.0.is_empty() && !has_wildcard_prefix);
        self.literal.get(name).into_iter().chain(self.prefixes(name)).chain(wildcard)
    }

    /// Returns the entries of each prefixed pattern that matches `name`, longest prefix first.
    fn prefixes(&self, name: &str) -> impl Iterator<Item = &Entries> {
        let short_enough = &self.lengths[..self.lengths.partition_point(|(length, _)| *length <= name.len())];
        short_enough.iter().rev().filter_map(|(length, _)| self.prefixed.get(name.get(..*length)?))
    }
}

impl Entries {
    /// Returns the entries that apply to a caller.
    fn of(&self, principal: &Principal, address: IpAddr) -> impl Iterator<Item = &AccessControlEntryRecord> {
        let named = |name| {
            let from = self.0.partition_point(|entry| entry.record.principal.as_str() < name);
            self.0[from..].iter().take_while(move |entry| entry.record.principal == name)
        };
        let all = named(principal.as_str()).chain(named(EVERY_USER));
        all.filter(move |entry| entry.hosts.contains(address)).map(|entry| &*entry.record)
    }
}

//! The ACLs of an image, ordered by their content, so that those of one resource are found without a scan.

use super::{Acl, Filter, PatternType, ResourceType};
use imbl::OrdSet;
use ottla_base::ids::Uuid;
use ottla_record::generated::metadata::AccessControlEntryRecord;
use std::cmp::Ordering;
use std::sync::Arc;

type Record = Arc<AccessControlEntryRecord>;

/// An ordered index of ACLs. It shares its records with the image, and is as cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct AclIndex(OrdSet<ByContent>);

impl AclIndex {
    pub(crate) fn insert(&mut self, record: Record) {
        self.0.insert(ByContent(record));
    }

    pub(crate) fn remove(&mut self, record: Record) {
        self.0.remove(&ByContent(record));
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Record> {
        self.0.iter().map(|entry| &entry.0)
    }

    /// Returns the entries that agree with the leading fields that `filter` specifies: resource type and name, then
    /// pattern type, principal and host. `None` if the filter does not name one resource.
    pub(crate) fn candidates<'a>(&'a self, filter: &'a Filter) -> Option<impl Iterator<Item = &'a Record>> {
        let is_one_resource = filter.resource_type != ResourceType::Any && filter.pattern_type != PatternType::Match;
        let name = filter.name.as_deref().filter(|_| is_one_resource)?;
        let pattern_type = Some(filter.pattern_type).filter(|it| *it != PatternType::Any);
        let principal = pattern_type.and(filter.principal.as_deref());
        let host = principal.and(filter.host.as_deref());
        let lowest = ByContent(Arc::new(AccessControlEntryRecord {
            id: Uuid::nil(),
            resource_type: filter.resource_type.code(),
            resource_name: name.to_owned(),
            pattern_type: pattern_type.map_or(0, PatternType::code),
            principal: principal.unwrap_or_default().to_owned(),
            host: host.unwrap_or_default().to_owned(),
            operation: 0,
            permission_type: 0,
        }));
        Some(self.0.range(lowest..).map(|entry| &entry.0).take_while(move |record| {
            let acl = Acl::of(record);
            (acl.resource_type, acl.name) == (filter.resource_type, name)
                && pattern_type.is_none_or(|it| it == acl.pattern_type)
                && principal.is_none_or(|it| it == acl.principal)
                && host.is_none_or(|it| it == acl.host)
        }))
    }
}

/// Orders by the fields of [`Acl`], and then by id, because a log may have the same entry under two ids.
#[derive(Clone, Debug)]
struct ByContent(Record);

impl Ord for ByContent {
    fn cmp(&self, other: &ByContent) -> Ordering {
        (Acl::of(&self.0), self.0.id).cmp(&(Acl::of(&other.0), other.0.id))
    }
}

impl PartialOrd for ByContent {
    fn partial_cmp(&self, other: &ByContent) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ByContent {
    fn eq(&self, other: &ByContent) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for ByContent {}

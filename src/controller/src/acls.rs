//! CreateAcls and DeleteAcls (`AclControlManager`).

use super::decision::{Context, Decision, RECORDS_PER_USER_OP_MAX};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::random_uuid;
use ottla_base::rng::Rng;
use ottla_metadata::VersionedRecord;
use ottla_metadata::acl::host::Hosts;
use ottla_metadata::acl::{Acl, CLUSTER_NAME, Filter, Operation, PatternType, Permission, ResourceType};
use ottla_metadata::requests::Response;
use ottla_record::generated::metadata::{AccessControlEntryRecord, MetadataRecord, RemoveAccessControlEntryRecord};
use std::cell::LazyCell;
use std::collections::BTreeSet;

/// The maximum number of comparisons of a filter with an entry in one request. The controller does nothing else
/// meanwhile.
const COMPARISONS_MAX: usize = 100_000_000;

fn invalid(text: impl Into<String>) -> ApiError {
    ApiError::new(KafkaError::InvalidRequest, text)
}

/// Creates ACLs. An entry that already exists counts as a success.
pub(super) fn create(ctx: &Context<'_>, acls: &[Acl], rng: &mut Rng) -> Decision {
    let results: Vec<ApiError> = acls.iter().map(|acl| check(ctx, acl).err().unwrap_or(ApiError::NONE)).collect();
    let valid = acls.iter().zip(&results).filter(|(_, result)| !result.is_failure());
    let mut new: BTreeSet<Acl<&str>> = valid.map(|(acl, _)| acl.map(String::as_str)).collect();
    new.retain(|acl| !ctx.image.has_acl(acl));
    let record = |acl: Acl<&str>| AccessControlEntryRecord {
        id: random_uuid(rng),
        resource_type: acl.resource_type.code(),
        resource_name: acl.name.to_owned(),
        pattern_type: acl.pattern_type.code(),
        principal: acl.principal.to_owned(),
        host: acl.host.to_owned(),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    };
    let records = new.into_iter().map(record).map(|r| VersionedRecord::new(MetadataRecord::AccessControlEntry(r), 0));
    Decision::atomic(records.collect(), Response::CreateAcls(results))
}

fn check(ctx: &Context<'_>, acl: &Acl) -> Result<(), ApiError> {
    let Acl { resource_type, name, pattern_type, principal, host, operation, permission } = acl;
    let why = if *resource_type == ResourceType::Cluster && name != CLUSTER_NAME {
        format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}")
    } else if name.is_empty() {
        "Invalid empty resource name".to_owned()
    } else if *resource_type <= ResourceType::Any {
        format!("Invalid resourceType {resource_type}")
    } else if *pattern_type <= PatternType::Match {
        format!("Invalid patternType {pattern_type}")
    } else if *operation <= Operation::Any {
        format!("Invalid operation {operation}")
    } else if *permission <= Permission::Any {
        format!("Invalid permissionType {permission}")
    } else if !principal.contains(':') {
        format!(
            "Could not parse principal from `{principal}` (no colon is present separating the principal type from the principal name)"
        )
    } else if host.is_empty() {
        "Host pattern cannot be null or empty".to_owned()
    } else if !host.contains('/') {
        return Ok(());
    } else if !ctx.version.is_cidr_acl_supported() {
        let why = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.";
        return Err(ApiError::new(KafkaError::UnsupportedVersion, why));
    } else if let Err(why) = Hosts::range(host) {
        format!("Invalid CIDR notation '{host}': {why}")
    } else {
        return Ok(());
    };
    Err(invalid(why))
}

/// Deletes ACLs. An entry that matches several filters is in the result of each.
pub(super) fn delete(ctx: &Context<'_>, filters: &[Filter]) -> Result<Decision, ApiError> {
    check_comparisons(ctx, filters)?;
    let all = LazyCell::new(|| Vec::from_iter(ctx.image.acls().map(|record| (record.id, Acl::of(record)))));
    let mut ids = BTreeSet::new();
    let mut results = Vec::new();
    let mut count = 0;
    for filter in filters {
        if filter.has_unknown() {
            let is_pattern =
                filter.resource_type == ResourceType::Unknown || filter.pattern_type == PatternType::Unknown;
            results.push(Err(invalid(if is_pattern { "Unknown patternFilter." } else { "Unknown entryFilter." })));
            continue;
        }
        let mut deleted = Vec::new();
        let mut matching: Vec<_> = match ctx.image.acl_candidates(filter) {
            Some(few) => {
                few.map(|record| (record.id, Acl::of(record))).filter(|(_, acl)| filter.matches(acl)).collect()
            }
            None => all.iter().filter(|(_, acl)| filter.matches(acl)).cloned().collect(),
        };
        matching.sort_unstable_by_key(|(id, _)| *id);
        for (id, acl) in matching {
            ids.insert(id);
            count += 1;
            if ids.len() > RECORDS_PER_USER_OP_MAX || count > 10 * RECORDS_PER_USER_OP_MAX {
                let why =
                    format!("Cannot remove more than {RECORDS_PER_USER_OP_MAX} acls in a single delete operation.");
                return Err(invalid(why));
            }
            deleted.push(acl.owned());
        }
        results.push(Ok(deleted));
    }
    let record =
        |id| VersionedRecord::new(MetadataRecord::RemoveAccessControlEntry(RemoveAccessControlEntryRecord { id }), 0);
    Ok(Decision::atomic(ids.into_iter().map(record).collect(), Response::DeleteAcls(results)))
}

fn check_comparisons(ctx: &Context<'_>, filters: &[Filter]) -> Result<(), ApiError> {
    let mut comparisons = 0;
    for filter in filters {
        comparisons += ctx.image.acl_candidates(filter).map_or(ctx.image.acl_count(), Iterator::count);
        if comparisons > COMPARISONS_MAX {
            return Err(invalid(format!(
                "{} filters are too many for so many ACLs: send fewer at a time.",
                filters.len()
            )));
        }
    }
    Ok(())
}

//! Certificate policies (RFC 5280, 6.1). Kafka asks for no policy, so they matter only if an intermediate requires one.
//!
//! The RFC keeps a tree of policies. Only its last level is kept here, because all that matters is whether it is empty.

use super::certificate::{Certificate, INHIBIT_ANY_POLICY, POLICIES, POLICY_CONSTRAINTS, POLICY_MAPPINGS};
use super::path::ChainError;
use std::collections::BTreeSet;

const ANY: &str = "2.5.29.32.0";
const REQUIRE_EXPLICIT: u8 = 0x80;
const INHIBIT_MAPPING: u8 = 0x81;

type Policies = BTreeSet<String>;

/// Checks the certificate policies of `path`, which begins with the peer's certificate.
pub(super) fn check(path: &[&Certificate<'_>]) -> Result<(), ChainError> {
    let mut valid = Policies::from([ANY.to_owned()]);
    // These are the RFC's counters explicit_policy, policy_mapping and inhibit_anyPolicy.
    let (mut until_required, mut until_no_mapping, mut until_no_any) = (u32::MAX, u32::MAX, u32::MAX);
    for (at, certificate) in path.iter().enumerate().rev() {
        let (is_last, step) = (at == 0, u32::from(!certificate.is_self_issued()));
        let mut limits = certificate.extension(POLICY_CONSTRAINTS).unwrap_or_default();
        let (required, no_mapping) = (limits.tagged_number(REQUIRE_EXPLICIT), limits.tagged_number(INHIBIT_MAPPING));
        valid = narrowed(&valid, certificate, until_no_any > 0 || !is_last && step == 0)?;
        if !is_last && !valid.is_empty() {
            valid = mapped(&valid, certificate, until_no_mapping > 0)?;
        }
        let is_required = if is_last { until_required <= 1 || required == Some(0) } else { until_required == 0 };
        if is_required && valid.is_empty() {
            return Err(ChainError::of(certificate, "has none of the certificate policies that its chain requires"));
        }
        let no_any = certificate.value(INHIBIT_ANY_POLICY).and_then(|mut value| value.number());
        for (count, limit) in
            [(&mut until_required, required), (&mut until_no_mapping, no_mapping), (&mut until_no_any, no_any)]
        {
            *count = count.saturating_sub(step).min(limit.unwrap_or(u32::MAX));
        }
    }
    Ok(())
}

/// Intersects the policies that are valid for the issuer with those of the certificate.
fn narrowed(above: &Policies, certificate: &Certificate<'_>, counts_any: bool) -> Result<Policies, ChainError> {
    let mut valid = Policies::new();
    let mut has_any = false;
    for mut policy in certificate.extension(POLICIES).filter(|_| !above.is_empty()).unwrap_or_default().sequences() {
        let Some(id) = policy.oid() else { continue };
        if id == ANY {
            has_any = true;
        } else if !policy.0.is_empty() && certificate.is_critical(POLICIES) {
            return Err(ChainError::of(certificate, "has critical certificate policies with qualifiers"));
        } else if above.contains(&id) || above.contains(ANY) {
            valid.insert(id);
        }
    }
    if has_any && counts_any {
        valid.extend(above.iter().cloned());
    }
    Ok(valid)
}

/// Applies an intermediate's policy mappings.
fn mapped(valid: &Policies, certificate: &Certificate<'_>, may_map: bool) -> Result<Policies, ChainError> {
    let (mut kept, mut added) = (valid.clone(), Policies::new());
    for mut mapping in certificate.extension(POLICY_MAPPINGS).unwrap_or_default().sequences() {
        let pair = mapping.oid().zip(mapping.oid()).filter(|(from, to)| from != ANY && to != ANY);
        let (from, to) = pair.ok_or_else(|| ChainError::of(certificate, "has a policy mapping that is not allowed"))?;
        kept.remove(&from);
        if may_map && (valid.contains(&from) || valid.contains(ANY)) {
            added.insert(to);
        }
    }
    kept.append(&mut added);
    Ok(kept)
}

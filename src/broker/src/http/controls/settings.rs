//! Restores what clients can set besides topics: dynamic configuration, quotas, SCRAM users and ACLs.

use super::support::{ask_controller, rejected};
use crate::http::HttpResult;
use ottla_base::errors::ApiError;
use ottla_metadata::acl::Acl;
use ottla_metadata::notes::NoteKind;
use ottla_metadata::requests::{
    AlterClientQuotas, AlterConfigOp, AlterUserScramCredentials, ClientQuotaAlteration, IncrementalAlterConfigs,
    OpType, Request, Response, ScramUpsertion,
};
use ottla_metadata::{ConfigResource, MetadataImage};
use ottla_server::node::Node;
use std::collections::{BTreeMap, BTreeSet};

/// The controller writes at most 10,000 records for one request.
const ITEMS_PER_REQUEST: usize = 500;

/// Restores the settings of `wanted`. Returns whether any setting had to be changed.
pub(crate) async fn restore(node: &Node, wanted: &MetadataImage) -> HttpResult<bool> {
    const WHAT: &str = "the topics were reset, but the settings cannot be restored";
    let present = node.metadata.image_full();
    let requests = [configs, quotas, users, acls].map(|requests| requests(&present, wanted)).concat();
    let is_different = !requests.is_empty();
    for request in requests {
        let errors: Vec<ApiError> = match ask_controller(node, WHAT, request).await? {
            Response::IncrementalAlterConfigs(all) => all.into_iter().map(|(_, error)| error).collect(),
            Response::AlterClientQuotas(all) => all.into_iter().map(|(_, error)| error).collect(),
            Response::AlterUserScramCredentials(all) => all.into_iter().map(|(_, error)| error).collect(),
            Response::CreateAcls(all) => all,
            Response::DeleteAcls(all) => all.into_iter().filter_map(Result::err).collect(),
            _ => Vec::new(),
        };
        errors.iter().find(|error| error.is_failure()).map_or(Ok(()), |error| Err(rejected(WHAT, error)))?;
    }
    Ok(is_different)
}

/// Returns the keys that differ, with their wanted values, by resource or quota entity.
fn differences<O: Ord + Clone, V: PartialEq + Clone>(
    [present, wanted]: [BTreeMap<(&O, &String), &V>; 2],
) -> Vec<(O, Vec<(String, Option<V>)>)> {
    let mut all = BTreeMap::<O, Vec<_>>::new();
    for key in BTreeSet::from_iter(present.keys().chain(wanted.keys())) {
        if present.get(key) != wanted.get(key) {
            all.entry(key.0.clone()).or_default().push((key.1.clone(), wanted.get(key).copied().cloned()));
        }
    }
    all.into_iter().collect()
}

fn configs(present: &MetadataImage, wanted: &MetadataImage) -> Vec<Request> {
    let values = [present, wanted].map(|image| {
        let is_setting = |it: &ConfigResource| it.resource_type != ConfigResource::TOPIC && NoteKind::of(it).is_none();
        let resources = image.config_resources().filter(|(resource, _)| is_setting(resource));
        resources.flat_map(|(resource, all)| all.iter().map(move |(key, value)| ((resource, key), value))).collect()
    });
    let op = |(name, value): (String, Option<String>)| AlterConfigOp {
        name,
        op: if value.is_some() { OpType::Set } else { OpType::Delete },
        value,
    };
    let changes =
        differences(values).into_iter().map(|(resource, keys)| (resource, keys.into_iter().map(op).collect()));
    let request = |resources: &[_]| IncrementalAlterConfigs { resources: resources.to_vec(), ..Default::default() };
    Vec::from_iter(changes).chunks(ITEMS_PER_REQUEST).map(request).map(Request::IncrementalAlterConfigs).collect()
}

fn quotas(present: &MetadataImage, wanted: &MetadataImage) -> Vec<Request> {
    let values = [present, wanted].map(|image| {
        let entities = image.client_quotas();
        entities.flat_map(|(entity, all)| all.iter().map(move |(key, value)| ((entity, key), value))).collect()
    });
    let changes = differences(values).into_iter();
    let changes = changes.map(|(entity, ops)| ClientQuotaAlteration { entity: entity.into_iter().collect(), ops });
    let request = |chunk: &[_]| AlterClientQuotas {
        alterations: chunk.to_vec(),
        unknown_hosts: BTreeSet::new(),
        validate_only: false,
    };
    Vec::from_iter(changes).chunks(ITEMS_PER_REQUEST).map(request).map(Request::AlterClientQuotas).collect()
}

/// Makes one request per credential, because a request may not name a user twice.
fn users(present: &MetadataImage, wanted: &MetadataImage) -> Vec<Request> {
    let added = present.scram_credentials().filter(|it| wanted.scram_credential(it.mechanism, &it.name).is_none());
    let deletions = added
        .map(|it| AlterUserScramCredentials { deletions: vec![(it.name.clone(), it.mechanism)], ..Default::default() });
    let changed = wanted.scram_credentials().filter(|it| present.scram_credential(it.mechanism, &it.name) != Some(it));
    let upsertions = changed.map(|it| {
        let upsertion = ScramUpsertion {
            user: it.name.clone(),
            mechanism: it.mechanism,
            iterations: it.iterations,
            salt: it.salt.clone(),
            keys: Some((it.stored_key.clone(), it.server_key.clone())),
            ..Default::default()
        };
        AlterUserScramCredentials { upsertions: vec![upsertion], ..Default::default() }
    });
    upsertions.chain(deletions).map(Request::AlterUserScramCredentials).collect()
}

fn acls(present: &MetadataImage, wanted: &MetadataImage) -> Vec<Request> {
    let [present, wanted] = [present, wanted].map(|image| BTreeSet::from_iter(image.acls().map(|it| Acl::of(it))));
    let missing: Vec<_> = wanted.difference(&present).map(Acl::owned).collect();
    let added: Vec<_> = present.difference(&wanted).map(|acl| acl.map(|text| Some((*text).to_owned()))).collect();
    let creations = missing.chunks(ITEMS_PER_REQUEST).map(|chunk| Request::CreateAcls(chunk.to_vec()));
    creations.chain(added.chunks(ITEMS_PER_REQUEST).map(|chunk| Request::DeleteAcls(chunk.to_vec()))).collect()
}

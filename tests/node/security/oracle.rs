//! Compares our authorizer with the decisions of Kafka's own class, which `scripts/compat acl-oracle` writes into a
//! file.

use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_metadata::acl::{Authorizer, Operation, Principal, Resource, ResourceType};
use ottla_metadata::loader::MetadataLoader;
use ottla_record::generated::metadata::{AccessControlEntryRecord, MetadataRecord, RemoveAccessControlEntryRecord};

fn resource<'a>(code: &str, name: &'a str) -> Resource<'a> {
    match ResourceType::from_code(code.parse().unwrap()) {
        ResourceType::Topic => Resource::Topic(name),
        ResourceType::Group => Resource::Group(name),
        ResourceType::Cluster => Resource::Cluster,
        ResourceType::TransactionalId => Resource::TransactionalId(name),
        ResourceType::DelegationToken => Resource::DelegationToken(name),
        ResourceType::User => Resource::User(name),
        other => panic!("{other}"),
    }
}

#[test]
#[ignore = "needs a JVM's cases: scripts/compat acl-oracle runs it"]
fn our_authorizer_decides_as_kafkas() {
    let cases = std::fs::read_to_string(std::env::var("OTTLA_ACL_CASES").unwrap()).unwrap();
    let (mut loader, mut authorizer) = (MetadataLoader::new(MetadataImage::empty()), Authorizer::default());
    let (mut asked, mut wrong) = (0, Vec::new());
    for (number, line) in (1..).zip(cases.lines()) {
        let (who, id) = (|text| Principal::parse(text).unwrap(), |text: &str| Uuid::from_u128(text.parse().unwrap()));
        let from = |text: &str| text.parse::<std::net::IpAddr>().unwrap().to_canonical();
        let mut replay = |record| {
            loader.replay(&record, number, 1, 0).unwrap();
            authorizer.follow(loader.image());
        };
        let (allows, expected) = match line.split('\t').collect::<Vec<_>>()[..] {
            ["world", allows, users] => {
                authorizer = Authorizer::new(users.split(';').filter_map(Principal::parse), allows == "true");
                loader = MetadataLoader::new(MetadataImage::empty());
                continue;
            }
            ["add", own, kind, name, pattern, principal, host, operation, permission] => {
                let [resource_type, pattern_type, operation, permission_type] =
                    [kind, pattern, operation, permission].map(|code| code.parse().unwrap());
                let [resource_name, principal, host] = [name, principal, host].map(str::to_owned);
                let entry = AccessControlEntryRecord {
                    id: id(own),
                    resource_type,
                    resource_name,
                    pattern_type,
                    principal,
                    host,
                    operation,
                    permission_type,
                };
                replay(MetadataRecord::AccessControlEntry(entry));
                continue;
            }
            ["remove", own] => {
                replay(MetadataRecord::RemoveAccessControlEntry(RemoveAccessControlEntryRecord { id: id(own) }));
                continue;
            }
            ["ask", principal, address, operation, kind, name, expected] => {
                let operation = Operation::from_code(operation.parse().unwrap());
                (authorizer.decide(&who(principal), from(address), operation, resource(kind, name)).allows(), expected)
            }
            ["some", principal, address, expected] => {
                (authorizer.allows_on_some_topic(&who(principal), from(address), Operation::Write), expected)
            }
            _ => panic!("line {number}: {line}"),
        };
        asked += 1;
        wrong.extend((allows.to_string() != expected).then_some((number, line)));
    }
    assert!(asked > 0 && wrong.is_empty(), "{} of {asked} differ: {:#?}", wrong.len(), &wrong[..wrong.len().min(10)]);
}

//! `kafka-acls`: adds, removes and lists ACLs.
//!
//! Resources and entries are printed in sorted order. Kafka's order comes from hashes that change from run to run.

use crate::failure::{Exception, Outcome, catch, executed};
use crate::generated::ACLS;
use crate::jopt::{Options, unparsable};
use crate::operations::principals;
use crate::{connect, jdk, properties};
use ottla_client::Client;
use ottla_client::admin::acls::Binding;
use ottla_metadata::acl::{Acl, CLUSTER_NAME, Filter, Operation, PatternType, Permission, ResourceType, WILDCARD};
use std::collections::{BTreeMap, BTreeSet};

type Pattern = (ResourceType, String, PatternType);
/// The principal, host, operation and permission of an ACL.
type Entry = (String, String, Operation, Permission);
type Entries = BTreeMap<Pattern, BTreeSet<Entry>>;

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let options = Options::parse_or_usage(&ACLS, &args)?;
    options.help_or_version()?;
    check(&options)?;
    catch(execute(&options).await, |thrown| {
        outln!("Error while executing ACL command: {}\n{}", thrown.message, thrown.trace())
    })
}

fn check(options: &Options) -> Outcome {
    let has = |name| options.has(name);
    match options.count(&["bootstrap-server", "bootstrap-controller"]) {
        0 => return Err(options.usage("One of --bootstrap-server or --bootstrap-controller must be specified")),
        2 => return Err(options.usage("Only one of --bootstrap-server or --bootstrap-controller must be specified")),
        _ => {}
    }
    if options.count(&["add", "remove", "list"]) != 1 {
        return Err(options.usage("Command must include exactly one action: --list, --add, --remove. "));
    }
    options
        .exclude("list", &["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"])?;
    for role in ["producer", "consumer"] {
        options.exclude(role, &["operation", "deny-principal", "deny-host"])?;
    }
    Err(options.usage(if has("principal") && !has("list") {
        "The --principal option is only available if --list is set"
    } else if has("producer") && !has("topic") {
        "With --producer you must specify a --topic"
    } else if has("idempotent") && !has("producer") {
        "The --idempotent option is only available if --producer is set"
    } else if has("consumer") && (!has("topic") || !has("group") || !has("producer") && (has("cluster") || has("transactional-id"))) {
        "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should be specified."
    } else {
        return Ok(());
    }))
}

async fn execute(options: &Options) -> Outcome {
    let mut properties = properties::load_if(options.value("command-config")?)?;
    connect::bootstrap(&mut properties, options.value("bootstrap-server")?, options.value("bootstrap-controller")?)?;
    let client = connect::admin(properties).await?;
    if options.has("list") {
        list(&client, options).await
    } else if options.has("add") {
        add(&client, options).await
    } else {
        remove(&client, options).await
    }
}

fn pattern_type(options: &Options) -> Result<PatternType, Exception> {
    const OPTION: &str = "resource-pattern-type";
    let text = options.text(OPTION)?;
    PatternType::VALUES[1..].iter().copied().find(|it| it.name().eq_ignore_ascii_case(text)).ok_or_else(|| {
        let message = format!("Value [{text}] is not one of [ANY|MATCH|LITERAL|PREFIXED]");
        unparsable(OPTION, text, Exception::new("joptsimple.ValueConversionException", message))
    })
}

fn cluster() -> Pattern {
    (ResourceType::Cluster, CLUSTER_NAME.to_owned(), PatternType::Literal)
}

fn patterns(options: &Options) -> Result<BTreeSet<Pattern>, Exception> {
    use ResourceType::{DelegationToken, Group, Topic, TransactionalId, User};
    let (pattern_type, mut patterns) = (pattern_type(options)?, BTreeSet::new());
    let kinds = [
        ("topic", Topic),
        ("group", Group),
        ("transactional-id", TransactionalId),
        ("delegation-token", DelegationToken),
        ("user-principal", User),
    ];
    for (option, kind) in kinds {
        let names =
            options.values(option).into_iter().map(|name| if kind == TransactionalId { name } else { name.trim() });
        patterns.extend(names.map(|name| (kind, name.to_owned(), pattern_type)));
    }
    patterns
        .extend((pattern_type == PatternType::Literal && options.count(&["cluster", "idempotent"]) > 0).then(cluster));
    Ok(patterns)
}

/// Returns the ACLs that the options specify.
fn wanted(options: &Options) -> Outcome<Entries> {
    use Operation::{All, Create, Describe, IdempotentWrite, Read, Write};
    let mut patterns = patterns(options)?;
    if patterns.is_empty() {
        return Err(options.usage(
            "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token <Delegation Token ID>",
        ));
    }
    patterns.extend(options.has("idempotent").then(cluster));
    let named = |text: &str| {
        Operation::VALUES.iter().copied().find(|it| it.name().replace('_', "").eq_ignore_ascii_case(text.trim()))
    };
    let roles: [(&str, ResourceType, &[Operation]); 5] = [
        ("producer", ResourceType::Topic, &[Write, Describe, Create]),
        ("producer", ResourceType::TransactionalId, &[Write, Describe]),
        ("idempotent", ResourceType::Cluster, &[IdempotentWrite]),
        ("consumer", ResourceType::Topic, &[Read, Describe]),
        ("consumer", ResourceType::Group, &[Read]),
    ];
    let mut wanted = Entries::new();
    for pattern @ (kind, ..) in &patterns {
        let operations: Vec<Operation> = match options.count(&["producer", "consumer"]) {
            0 => {
                options.values("operation").into_iter().map(|text| named(text).unwrap_or(Operation::Unknown)).collect()
            }
            _ => roles
                .iter()
                .filter(|(role, of, _)| options.has(role) && of == kind)
                .flat_map(|(.., all)| *all)
                .copied()
                .collect(),
        };
        let (entries, possible) = (entries(options, &operations)?, [kind.operations(), &[All]].concat());
        if entries.iter().any(|(_, _, operation, _)| !possible.contains(operation)) {
            return Err(options.usage(format!("ResourceType {kind} only supports operations {}", jdk::list(possible))));
        }
        wanted.extend((!operations.is_empty()).then(|| (pattern.clone(), entries)));
    }
    Ok(wanted)
}

fn entries(options: &Options, operations: &[Operation]) -> Result<BTreeSet<Entry>, Exception> {
    let mut entries = BTreeSet::new();
    for (who, from, permission) in
        [("allow-principal", "allow-host", Permission::Allow), ("deny-principal", "deny-host", Permission::Deny)]
    {
        let hosts = if options.has(from) { options.values(from) } else { vec![WILDCARD] };
        for (kind, name) in principals(options, who)? {
            for host in &hosts {
                entries.extend(
                    operations
                        .iter()
                        .map(|operation| (format!("{kind}:{name}"), host.trim().to_owned(), *operation, permission)),
                );
            }
        }
    }
    Ok(entries)
}

/// Builds an ACL binding. Without an entry, the binding is a filter that matches all ACLs of the pattern.
fn binding((kind, name, pattern_type): &Pattern, entry: Option<&Entry>) -> Binding {
    let (operation, permission) = entry.map_or((Operation::Any, Permission::Any), |it| (it.2, it.3));
    Binding {
        codes: [kind.code(), pattern_type.code(), operation.code(), permission.code()],
        texts: [Some(name.clone()), entry.map(|it| it.0.clone()), entry.map(|it| it.1.clone())],
    }
}

async fn existing(client: &Client, filters: impl Iterator<Item = Binding>) -> Outcome<Entries> {
    let mut found = Entries::new();
    for filter in filters {
        for Binding { codes, texts } in client.describe_acls(&filter).await.map_err(executed)? {
            let acl = Acl::coded(codes, texts.map(Option::unwrap_or_default));
            found.entry((acl.resource_type, acl.name, acl.pattern_type)).or_default().insert((
                acl.principal,
                acl.host,
                acl.operation,
                acl.permission,
            ));
        }
    }
    Ok(found)
}

/// Formats a resource pattern. Kafka prints filters in the same format.
fn format_pattern((kind, name, pattern_type): &Pattern) -> String {
    format!("ResourcePattern(resourceType={kind}, name={name}, patternType={pattern_type})")
}

fn format_entry((principal, host, operation, permission): &Entry) -> String {
    format!("(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
}

fn lines<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> String {
    entries.into_iter().map(|entry| format!("\t{}\n", format_entry(entry))).collect()
}

async fn add(client: &Client, options: &Options) -> Outcome {
    if let unspecific @ (PatternType::Any | PatternType::Match) = pattern_type(options)? {
        return Err(options
            .usage(format!("A '--resource-pattern-type' value of '{unspecific}' is not valid when adding acls.")));
    }
    let wanted = wanted(options)?;
    if wanted.values().any(BTreeSet::is_empty) {
        return Err(
            options.usage("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.")
        );
    }
    for (pattern, entries) in &wanted {
        let present = existing(client, [binding(pattern, None)].into_iter()).await?.remove(pattern).unwrap_or_default();
        for entry in entries.intersection(&present) {
            outln!("Acl (pattern={}, entry={}) already exists.", format_pattern(pattern), format_entry(entry));
        }
        let new: Vec<_> = entries.difference(&present).map(|entry| binding(pattern, Some(entry))).collect();
        if !new.is_empty() {
            outln!(
                "Adding ACLs for resource `{}`: \n {}",
                format_pattern(pattern),
                lines(entries.difference(&present))
            );
            client.create_acls(&new).await.map_err(executed)?;
        }
    }
    Ok(())
}

async fn remove(client: &Client, options: &Options) -> Outcome {
    for (pattern, entries) in &wanted(options)? {
        let (what, filters) = match entries.is_empty() {
            true => ("delete all ACLs for".to_owned(), vec![binding(pattern, None)]),
            false => (
                format!("remove ACLs: \n {} from", lines(entries)),
                entries.iter().map(|entry| binding(pattern, Some(entry))).collect(),
            ),
        };
        if !options.has("force") {
            outln!("Are you sure you want to {what} resource filter `{}`? (y/n)", format_pattern(pattern));
            let Some(Ok(response)) = std::io::stdin().lines().next() else {
                return Err(Exception::illegal_state("Cannot ask for confirmation: use --force").into());
            };
            if !response.eq_ignore_ascii_case("y") {
                continue;
            }
        }
        client.delete_acls(&filters).await.map_err(executed)?;
    }
    Ok(())
}

async fn list(client: &Client, options: &Options) -> Outcome {
    let (patterns, owners) = (patterns(options)?, principals(options, "principal")?);
    let Filter { resource_type, pattern_type, operation, permission, .. } = Filter::ANY;
    let all = Binding {
        codes: [resource_type.code(), pattern_type.code(), operation.code(), permission.code()],
        texts: [None, None, None],
    };
    let found = existing(
        client,
        patterns.iter().map(|pattern| binding(pattern, None)).chain(patterns.is_empty().then_some(all)),
    )
    .await?;
    let print = |owner: Option<&str>| {
        for (pattern, entries) in &found {
            let lines = lines(entries.iter().filter(|entry| owner.is_none_or(|owner| entry.0 == owner)));
            if !lines.is_empty() {
                outln!("Current ACLs for resource `{}`:\n{lines}", format_pattern(pattern));
            }
        }
    };
    if owners.is_empty() {
        print(None);
    }
    for owner in owners.iter().map(|(kind, name)| format!("{kind}:{name}")).collect::<BTreeSet<_>>() {
        outln!("ACLs for principal `{owner}`");
        print(Some(&owner));
    }
    Ok(())
}

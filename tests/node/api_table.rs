//! Compares the table of APIs with Kafka's, and with its page in the manual.

use ottla_broker::apis::{APIS, assert_sorted};
use ottla_metadata::features::KAFKA_VERSION;
use ottla_protocol::api::{APIS as KAFKA, Listener};
use ottla_server::request::context::{Api, Forwarding, Permissions};
use std::fmt::Write;

/// The table of docs/reference/apis.md: every API of Kafka, with its versions and listeners.
fn compatibility_table() -> String {
    let mut page = "| API (key) | versions | on | permissions that it needs |\n|---|---|---|---|\n".to_owned();
    for kafka in KAFKA {
        let api = APIS.iter().find(|api| api.key == kafka.key);
        let served = match api {
            Some(api) if api.advertised_min != api.min => {
                format!("{}–{} (advertised from {})", api.min, api.max, api.advertised_min)
            }
            Some(api) => format!("{}–{}", api.min, api.max),
            None => "not served".to_owned(),
        };
        let listeners = [(Listener::Broker, "B"), (Listener::Controller, "C")];
        let on = Vec::from_iter(listeners.iter().filter(|(it, _)| kafka.is_on(*it)).map(|(_, letter)| *letter));
        let permissions =
            api.into_iter().flat_map(Api::permissions).map(|(operation, on)| format!("{operation:?} {on:?}"));
        let permissions = Vec::from_iter(permissions).join(", ");
        // Writing to a String cannot fail.
        let _ = writeln!(page, "| {} ({}) | {served} | {} | {permissions} |", kafka.name, kafka.key, on.join(" "));
    }
    page
}

/// `OTTLA_REGENERATE=1 cargo test --test ottla-tests api_table` (scripts/configuration-page) regenerates the table.
#[test]
fn the_compatibility_page_is_what_the_registry_says() {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/apis.md");
    let page = std::fs::read_to_string(&path).unwrap();
    assert!(page.contains(&format!("Apache Kafka {KAFKA_VERSION}")), "the page names another version of Kafka");
    let table = &page[page.find("| API (key) |").unwrap()..];
    let table = &table[..=table.find("\n\n").unwrap()];
    if std::env::var_os("OTTLA_REGENERATE").is_some() {
        std::fs::write(&path, page.replace(table, &compatibility_table())).unwrap();
    } else {
        assert!(table == compatibility_table(), "docs/reference/apis.md is stale: run scripts/configuration-page");
    }
}

#[test]
fn the_table_is_sorted_and_its_ranges_are_kafkas() {
    assert_sorted();
    for api in APIS {
        assert!(api.is_served_on(Listener::Broker) || api.is_served_on(Listener::Controller), "{api:?}");
        if let Forwarding::Within(_) = api.forwarding {
            assert!(matches!(api.rights, Permissions::Cluster(..)), "{api:?} cannot answer without a controller");
        }
        let kafka = ottla_protocol::api::Api::of(api.key).expect(api.name);
        assert_eq!((api.name, api.min, api.max), (kafka.name, kafka.min_version, kafka.max_version));
        for listener in [Listener::Broker, Listener::Controller] {
            assert_eq!(api.is_served_on(listener), kafka.is_on(listener), "{api:?}");
        }
    }
}

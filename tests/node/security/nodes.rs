//! Controllers that log in to each other with SCRAM: empty and stale metadata, and a new password.

use super::stored::{certificate, write_store};
use super::*;
use crate::node::admin_listener::get;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use ottla_base::clock::{Clock, SystemClock};
use ottla_base::errors::KafkaError;
use ottla_base::rng::Rng;
use ottla_base::scram::ScramMechanism;
use ottla_broker::boot::{Options, RunningNode, start};
use ottla_controller::storage_tool::Formatter;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_metadata::acl::{Principal, Resource};
use ottla_security::{Credentials, tls};
use ottla_server::access::authorization::{Audit, Caller};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

const MECHANISM: &str = "SCRAM-SHA-256";
const CLUSTER_ID: &str = "b3R0bGEtY29tcGF0LXRlcw";
const ALL: [i32; 3] = [1, 2, 3];
const FIRST_USER: &[&str] = &["SCRAM-SHA-256=[name=node,password=first]"];

/// A static quorum of three controllers, which log in as `node`.
struct Quorum {
    running: BTreeMap<i32, RunningNode>,
    /// The addresses of each node's controller listener and admin listener.
    addresses: BTreeMap<i32, [SocketAddr; 2]>,
    dir: tempfile::TempDir,
}

impl Quorum {
    /// Configures the nodes with the password `first`.
    fn new() -> Quorum {
        let addresses = ALL.map(|id| (id, [reserved_address(), reserved_address()])).into();
        let quorum = Quorum { running: BTreeMap::new(), addresses, dir: tempfile::tempdir().unwrap() };
        ALL.into_iter().for_each(|id| quorum.configure(id, "first", "User:node"));
        quorum
    }

    fn started() -> Quorum {
        let mut quorum = Quorum::new();
        for id in ALL {
            quorum.format(id, FIRST_USER);
            quorum.start(id);
        }
        quorum.wait_for_joins();
        quorum
    }

    fn path(&self, id: i32, extension: &str) -> PathBuf {
        self.dir.path().join(format!("{id}.{extension}"))
    }

    fn configure(&self, id: i32, password: &str, super_user: &str) {
        let voters = ALL.map(|id| format!("{id}@{}", self.addresses[&id][0])).join(",");
        let (address, data) = (self.addresses[&id][0], self.path(id, "data"));
        let settings = format!(
            "process.roles=controller\nnode.id={id}\nlog.dirs={}\nlisteners=CONTROLLER://{address}\n\
             controller.listener.names=CONTROLLER\ncontroller.quorum.voters={voters}\n\
             listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\nsasl.enabled.mechanisms={MECHANISM}\n\
             sasl.mechanism.controller.protocol={MECHANISM}\nconnection.failed.authentication.delay.ms=0\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users={super_user}\n\
             listener.name.controller.scram-sha-256.sasl.jaas.config=\
             org.apache.kafka.common.security.scram.ScramLoginModule required username=node password={password};\n",
            data.display()
        );
        std::fs::write(self.path(id, "properties"), settings).unwrap();
    }

    /// Gives the node an empty disk, with these `--add-scram` options.
    fn format(&self, id: i32, users: &[&str]) {
        let data = self.path(id, "data");
        if data.exists() {
            std::fs::remove_dir_all(&data).unwrap();
        }
        let formatter = Formatter {
            node_id: id,
            is_controller: true,
            cluster_id: CLUSTER_ID.into(),
            directories: vec![data.clone()],
            metadata_log_dir: data,
            release: None,
            levels: BTreeMap::new(),
            unstable_features: false,
            ignore_formatted: false,
            credentials: users.iter().map(|user| (*user).to_owned()).collect(),
            controller_listener: "CONTROLLER".into(),
            initial_controllers: None,
            is_joining: false,
            dynamic_quorum: false,
        };
        let (storage, now) = (DiskStorage::new(SyncMode::Ephemeral), SystemClock::new().now());
        formatter.run(&storage, now, &mut Rng::from_entropy(), &mut String::new(), &mut String::new()).unwrap();
    }

    fn start(&mut self, id: i32) {
        let (properties, admin) = (Some(self.path(id, "properties")), self.addresses[&id][1]);
        let options = Options { properties, admin_listener: Some(admin.to_string()), ..Options::default() };
        self.running.insert(id, start(options).unwrap());
    }

    fn stop(&mut self, id: i32) {
        self.running.remove(&id).unwrap().stop().unwrap();
    }

    /// Waits until every running node has registered since its start, and so has all earlier metadata.
    fn wait_for_joins(&self) {
        let stranger = Caller {
            principal: Principal::user("stranger"),
            address: [127, 0, 0, 1].into(),
            has_delegation_token: false,
        };
        for (id, running) in &self.running {
            let authorization = running.node().security.authorization.as_ref().unwrap();
            let api = ApiKey::DescribeCluster as i16;
            // Until then, the authorizer returns NOT_CONTROLLER to everybody but super users.
            wait_for(&format!("node {id} to join"), || {
                authorization.authorize(&stranger, api, Operation::Describe, Resource::Cluster, Audit::Quiet)
                    == Err(KafkaError::ClusterAuthorizationFailed)
            });
        }
    }

    fn log_in(&self, id: i32, password: &str) -> Option<Client> {
        let mut client = Client::connect(self.addresses[&id][0]);
        let response = log_in(&mut client, MECHANISM, &format!("username=node password={password}"));
        (response.error_code == 0).then_some(client)
    }

    /// Sends a change to each node until the active one takes it. `change` returns the error code.
    fn change(&self, change: impl Fn(&mut Client) -> i16) {
        let mut clients = Vec::from_iter(self.running.keys().map(|id| self.log_in(*id, "first").unwrap()));
        wait_for("an active controller", || clients.iter_mut().any(|client| change(client) == 0));
    }

    /// Changes the password to `second`, and waits until the running nodes know it.
    fn rotate(&self) {
        let upsertion = ScramCredentialUpsertion::default()
            .with_name(s("node"))
            .with_mechanism(ScramMechanism::Sha256.type_id())
            .with_iterations(4096)
            .with_salt(b"salt".to_vec().into())
            .with_salted_password(ScramMechanism::Sha256.salted_password("second", b"salt", 4096).into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]);
        self.change(|client| client.call(&request, 0).results[0].error_code);
        wait_for("the new password", || self.running.keys().all(|id| self.log_in(*id, "second").is_some()));
    }

    /// Whether a node opens a connection to another, and so takes it for a controller.
    fn connects(&self, from: i32, to: i32) -> bool {
        let (dialer, address) = (&self.running[&from].node().security.controllers, self.addresses[&to][0]);
        let (host, timeout) = (address.ip().to_string(), std::time::Duration::from_secs(30));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { dialer.open(&host, address.port(), "test", timeout).await.is_ok() })
    }

    fn wait_until_blamed(&self, id: i32, cause: &str) {
        wait_for_ok(cause, || {
            let ready = get(self.addresses[&id][1], "/ready");
            if ready.contains(cause) && !ready.contains("no leader") { Ok(()) } else { Err(ready) }
        });
    }
}

impl Drop for Quorum {
    fn drop(&mut self) {
        std::mem::take(&mut self.running).into_values().for_each(|node| node.stop().unwrap());
    }
}

#[test]
fn a_controller_with_an_empty_disk_joins_without_knowing_a_user_or_an_acl() {
    let mut quorum = Quorum::started();
    let entry = acl(Permission::Allow, "node", Operation::ClusterAction, ResourceType::Cluster, "kafka-cluster");
    let request = CreateAclsRequest::default().with_creations(vec![entry]);
    quorum.change(|client| client.call(&request, 3).results[0].error_code);
    for super_user in ["User:node", "User:other"] {
        quorum.stop(3);
        quorum.configure(3, "first", super_user);
        quorum.format(3, &[]);
        quorum.start(3);
        quorum.wait_for_joins();
        assert!(quorum.log_in(3, "first").is_some() && quorum.log_in(3, "wrong").is_none());
    }
}

#[test]
fn running_controllers_take_a_new_password_from_their_files() {
    let mut quorum = Quorum::started();
    ALL.into_iter().for_each(|id| quorum.configure(id, "second", "User:node"));
    quorum.rotate();
    assert!(ALL.into_iter().all(|id| quorum.log_in(id, "first").is_none()));
    quorum.stop(1);
    quorum.start(1);
    quorum.wait_for_joins();
}

#[test]
fn a_controller_that_missed_a_new_password_learns_it_from_one_that_does_not_lead() {
    let mut quorum = Quorum::started();
    quorum.stop(3);
    ALL.into_iter().for_each(|id| quorum.configure(id, "second", "User:node"));
    quorum.rotate();
    quorum.stop(1);
    quorum.stop(2);
    quorum.start(1);
    quorum.start(3);
    quorum.wait_for_joins();
    assert!(quorum.log_in(3, "first").is_none() && quorum.log_in(3, "second").is_some());
}

#[test]
fn a_controller_with_a_revoked_password_says_so_and_joins_once_its_file_is_corrected() {
    let mut quorum = Quorum::started();
    quorum.stop(3);
    [1, 2].into_iter().for_each(|id| quorum.configure(id, "second", "User:node"));
    quorum.rotate();
    quorum.start(3);
    quorum.wait_until_blamed(3, "failed authentication");
    assert!(!quorum.connects(1, 3) && !quorum.connects(2, 3), "the revoked password still identifies a node");
    assert!(quorum.connects(1, 2));
    quorum.configure(3, "second", "User:node");
    quorum.wait_for_joins();
}

#[test]
fn the_controllers_of_a_new_cluster_name_the_logins_that_fail_without_add_scram() {
    let mut quorum = Quorum::new();
    for (id, users) in [(1, &[][..]), (2, FIRST_USER)] {
        quorum.format(id, users);
        quorum.start(id);
    }
    quorum.wait_until_blamed(1, "logins from 127.0.0.1 to this controller fail authentication");
    quorum.wait_until_blamed(2, "failed authentication");
}

#[test]
fn only_scram_or_a_certificate_for_its_host_identifies_a_lender_of_users() {
    let keys = |pairs: &[(&str, &str)]| {
        Keys::new(
            pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
            JavaOptions::default(),
        )
    };
    let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required username=node password=first;";
    let by_login = |mechanism| {
        let login =
            sasl::Client::new(&keys(&[("sasl.mechanism", mechanism), ("sasl.jaas.config", jaas)]), "sasl.mechanism");
        Credentials { tls: None, sasl: Some(login.unwrap()) }.authenticates_server()
    };
    let dir = tempfile::tempdir().unwrap();
    let trusted = certificate(&write_store(dir.path(), "store.pem"));
    let by_tls = |algorithm| {
        let settings = [
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.certificates", trusted.as_str()),
            ("ssl.endpoint.identification.algorithm", algorithm),
        ];
        Credentials { tls: Some(Arc::new(tls::Client::new(&keys(&settings)).unwrap())), sasl: None }
            .authenticates_server()
    };
    assert_eq!([by_login(MECHANISM), by_login("PLAIN"), by_tls("https"), by_tls("")], [true, false, true, false]);
}

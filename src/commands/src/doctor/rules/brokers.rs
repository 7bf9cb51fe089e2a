//! Rules for brokers and controllers that are down, and for advertised addresses that do not lead to their broker.

use crate::doctor::finding::{Finding, Kind, Severity, Subject};
use crate::doctor::snapshot::{AddressFault, Broker, Leader, Quorum, Snapshot};
use crate::doctor::text::option;
use crate::words::counted;
use ottla_base::ids::{Uuid, uuid_to_text};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn check(snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::from_iter(snapshot.brokers.iter().filter_map(|(id, broker)| address(*id, broker)));
    findings.extend(snapshot.without_controller.as_deref().map(no_controller));
    let mut replica_counts = BTreeMap::from_iter(snapshot.fenced.iter().map(|id| (*id, 0)));
    let mut in_sync = BTreeSet::new();
    for (_, _, partition) in snapshot.partitions() {
        partition.replicas.iter().for_each(|id| *replica_counts.entry(*id).or_default() += 1);
        if partition.leader != Leader::Offline {
            in_sync.extend(partition.isr.iter().copied());
        }
    }
    // A combined node is reported once, as a broker.
    let is_reported = |id: &i32| match snapshot.brokers.get(id) {
        Some(broker) => broker.fault.is_some(),
        None => replica_counts.get(id).is_some_and(|count| *count > 0),
    };
    let quorum = &snapshot.quorum;
    findings.extend(quorum.silent.iter().filter_map(|id| match quorum.replaced.get(id) {
        Some(directory) => Some(lost_voter(snapshot, *id, *directory)),
        None => (!is_reported(id)).then(|| controller_down(snapshot, *id)),
    }));
    // A broker's listener does not list the controllers, so a dedicated one is recognized by being no broker.
    let is_controller = |id: &i32| match snapshot.brokers.get(id) {
        Some(broker) => broker.settings.as_ref().is_some_and(|it| it.is_controller),
        None => !replica_counts.contains_key(id),
    };
    findings.extend(quorum.observers.iter().filter(|id| is_controller(id)).map(|id| not_a_voter(snapshot, *id)));
    for (id, replica_count) in replica_counts.into_iter().filter(|(id, _)| !snapshot.brokers.contains_key(id)) {
        // A fenced broker leaves every ISR that has a leader, so one that is still there is running.
        let is_running = in_sync.contains(&id) && !snapshot.fenced.contains(&id);
        findings.push(if is_running { missing_listener(id) } else { down(snapshot, id, replica_count) });
    }
    findings
}

fn no_controller(address: &str) -> Finding {
    Finding {
        severity: Severity::Problem,
        kind: Kind::NoController,
        subject: Subject::default(),
        evidence: format!(
            "The broker at {address} gets no response from an active controller. Without one, no leader is elected and \
             no topic is created. The brokers, leaders and ISRs in this report may be out of date."
        ),
        advice: "Check that a majority of the controllers is running, and that this broker can reach them.".to_owned(),
    }
}

fn controller_down(Snapshot { quorum, tool_options, .. }: &Snapshot, id: i32) -> Finding {
    Finding {
        severity: Severity::Problem,
        kind: Kind::ControllerDown,
        subject: Subject::default(),
        evidence: format!("Controller {id} does not follow the active controller. {}", voters_left(quorum)),
        advice: format!(
            "Start controller {id}, or look in its log why it cannot reach the others. `ottla kafka-metadata-quorum \
             {tool_options} describe --replication` shows when it was last seen."
        ),
    }
}

fn lost_voter(Snapshot { quorum, tool_options, .. }: &Snapshot, id: i32, directory: Uuid) -> Finding {
    Finding {
        severity: Severity::Problem,
        kind: Kind::LostVoter,
        subject: Subject::default(),
        evidence: format!(
            "Controller {id} runs with a new metadata directory, but its vote belongs to the former one. {}",
            voters_left(quorum)
        ),
        advice: format!(
            "Remove the former voter with `ottla kafka-metadata-quorum {tool_options} remove-controller \
             --controller-id {id} {}`. Then run `kafka-metadata-quorum add-controller` on the machine of controller {id}.",
            option("--controller-directory-id", &uuid_to_text(directory))
        ),
    }
}

fn voters_left(Quorum { voter_count, silent, .. }: &Quorum) -> String {
    format!(
        "That leaves {} of {voter_count} voters, and the cluster needs {} to elect leaders and to change metadata.",
        voter_count.saturating_sub(silent.len()),
        voter_count / 2 + 1
    )
}

fn not_a_voter(snapshot: &Snapshot, id: i32) -> Finding {
    let role = if snapshot.brokers.contains_key(&id) { "is a controller" } else { "is not a listed broker" };
    Finding {
        severity: Severity::Warning,
        kind: Kind::NotAVoter,
        subject: Subject::default(),
        evidence: format!(
            "Node {id} {role}, and follows the metadata log without a vote. The quorum has {}, and gains nothing from it.",
            counted(snapshot.quorum.voter_count, "voter")
        ),
        advice: format!("If node {id} is meant to vote, run `kafka-metadata-quorum add-controller` on its machine."),
    }
}

fn address(id: i32, Broker { address, fault, responds_at, .. }: &Broker) -> Option<Finding> {
    let fault = fault.as_ref()?;
    let mut evidence = format!("Broker {id} advertises {address}, which {fault}.");
    let setting = format!("advertised.listeners of broker {id}");
    let elsewhere = responds_at.as_ref().filter(|found| *found != address);
    if let Some(found) = elsewhere {
        evidence += &format!(" It responds at {found}, but clients use that only to bootstrap.");
    }
    let mut severity = Severity::Problem;
    let (kind, advice) = match (fault, elsewhere) {
        (AddressFault::OtherBroker(_) | AddressFault::OtherCluster(_) | AddressFault::SharedWith(_), _) => (
            Kind::WrongBrokerAtAddress,
            format!(
                "Each broker needs an address of its own, which no load balancer shares. Check {setting}, and \
                 any port mapping."
            ),
        ),
        (_, None) if responds_at.is_some() => {
            evidence += " A second attempt succeeded.";
            severity = Severity::Warning;
            (Kind::UnresponsiveBroker, format!("If broker {id} was not just starting, check its load and the network."))
        }
        (AddressFault::Rejected(_), _) => (
            Kind::UnreachableAddress,
            format!(
                "Check that the certificate of broker {id} has the advertised host name, and that it accepts \
                 the same logins as the bootstrap address."
            ),
        ),
        (_, Some(found)) => (
            Kind::UnreachableAddress,
            format!(
                "For clients on this machine, set the address in {setting} to {found} (unless that is a load \
                 balancer), or add a listener for them. If your clients run elsewhere, run this check there."
            ),
        ),
        (AddressFault::Silent(_), None) => (
            Kind::UnresponsiveBroker,
            format!(
                "Check whether broker {id} is paused or overloaded, and any proxy in front of it. A slow \
                 network needs a higher --timeout."
            ),
        ),
        (_, None) => (
            Kind::UnreachableAddress,
            format!(
                "If broker {id} is down, start it. Otherwise set {setting} to an address that clients can \
                 reach, and check the firewall."
            ),
        ),
    };
    Some(Finding { severity, kind, subject: Subject::broker(id), evidence, advice })
}

fn missing_listener(id: i32) -> Finding {
    Finding {
        severity: Severity::Problem,
        kind: Kind::MissingListener,
        subject: Subject::broker(id),
        evidence: format!(
            "Broker {id} is in sync, but is not advertised on the listener of the bootstrap address. Clients of \
             that listener cannot use the partitions that it leads."
        ),
        advice: format!("Add a listener of the same name to listeners and advertised.listeners of broker {id}."),
    }
}

fn down(snapshot: &Snapshot, id: i32, replica_count: usize) -> Finding {
    let (options, replicas) = (&snapshot.tool_options, counted(replica_count, "replica"));
    let state = if snapshot.fenced.contains(&id) { "is fenced" } else { "is not among the running brokers" };
    let (severity, removal) = match replica_count {
        0 => (Severity::Warning, format!("run `ottla kafka-cluster unregister {options} --id {id}`")),
        _ => (
            Severity::Problem,
            format!(
                "`ottla balance {options} --drain {id}` shows which replicas can move to other brokers, and --execute \
                 moves them"
            ),
        ),
    };
    // Do not advise unregistering a broker that may have replicas of topics that this user cannot see.
    let (has, advice) = match replica_count > 0 || snapshot.visibility.has_all_topics {
        true => (replicas, format!(" If it is gone for good, {removal}.")),
        false => ("no replicas of the topics that this user can see".to_owned(), String::new()),
    };
    Finding {
        severity,
        kind: Kind::BrokerDown,
        subject: Subject::broker(id),
        evidence: format!("Broker {id} {state}, and has {has}."),
        advice: format!("Start broker {id}, or look in its log why it cannot reach the controller.{advice}"),
    }
}

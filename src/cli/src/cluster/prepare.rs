//! The directories of a development cluster: ports, properties and formatting.

use super::ClusterArguments;
use super::http_ports::HttpPorts;
use super::node::{self, Node, per_node_variables};
use super::ports::{Reservation, consecutive_ports, free_ports};
use super::saved::{Conflict, Saved};
use crate::storage_tool::{format_quietly, new_id};
use ottla_broker::boot::{self, Options};
use ottla_config::properties::escape;
use std::io;
use std::path::Path;

/// Validates `--topic` and the seed file before any directory is created. Returns the warnings.
pub(super) fn check_declared(arguments: &ClusterArguments) -> io::Result<Vec<String>> {
    // No node uses the default directory, so it need not be usable.
    let Options { overrides, environment, .. } = shared_options(arguments, &["log.dirs=data".to_owned()]);
    let options = Options { overrides, environment, ..arguments.node.options().clone() };
    boot::validate_declared(&options, arguments.nodes.cast_signed()).map_err(io::Error::other)
}

/// Returns the settings of this run that all nodes get in addition to their files.
fn shared_options(arguments: &ClusterArguments, first_overrides: &[String]) -> Options {
    let chosen = Vec::from_iter(per_node_variables());
    Options {
        overrides: [first_overrides, &arguments.overrides].concat(),
        environment: crate::environment::variables().into_iter().filter(|(name, _)| !chosen.contains(name)).collect(),
        ..Options::default()
    }
}

/// Writes the properties of new nodes, and formats their directories. Adds their ports to `reserved`.
pub(super) fn prepare(
    arguments: &ClusterArguments,
    cluster_dir: &Path,
    http_ports: &HttpPorts,
    reserved: &mut Vec<Reservation>,
) -> io::Result<Vec<Node>> {
    if cluster_dir.to_str().is_none_or(|text| text.contains(',')) {
        let why = "a path in log.dirs must be UTF-8 and must have no comma";
        return Err(io::Error::other(format!("{} cannot be used: {why}", cluster_dir.display())));
    }
    let dir_of = |id: u16| node::dir_of(cluster_dir, id);
    // Overrides are never saved, because they would apply to later runs that do not ask for them.
    let overrides: Vec<_> = arguments.overrides.iter().map(|text| format!("--override={text}")).collect();
    let saved = Saved::read(cluster_dir);
    let moves = saved
        .as_ref()
        .map_or(Ok(Vec::new()), |saved| reuse(saved, arguments, cluster_dir))
        .map_err(io::Error::other)?;
    let node = |id| {
        Node::new(
            id,
            arguments.nodes,
            dir_of(id),
            [
                moves.iter().filter(|(moved, _)| *moved == id).map(|(_, port)| format!("--port={port}")).collect(),
                http_ports.arguments(id),
                arguments.node.arguments(arguments.node.options().chaos),
                overrides.clone(),
            ]
            .concat(),
        )
    };
    let nodes = || (1..=arguments.nodes).map(node);
    if saved.is_some() {
        (1..=arguments.nodes).try_for_each(|id| update_properties(&dir_of(id), id))?;
        return Ok(nodes().collect());
    }
    if let Some(node) = nodes().find(|node| node.dir.exists()) {
        let text = format!("{} contains another cluster; choose another --dir, or use --ephemeral", node.dir.display());
        return Err(io::Error::other(text));
    }
    let ports = ports(arguments, reserved)?;
    let (clients, controllers) = ports.split_at(usize::from(arguments.nodes));
    let cluster_id = new_id();
    let voters = Vec::from_iter((1..).zip(controllers).map(|(id, port)| format!("{id}@localhost:{port}:{}", new_id())));
    for (id, (port, controller)) in (1..).zip(clients.iter().zip(controllers)) {
        let dir = dir_of(id);
        std::fs::create_dir_all(&dir)?;
        let path = dir.join("server.properties");
        std::fs::write(&path, properties(id, *port, *controller, controllers, &dir))?;
        let options = Options { properties: Some(path), ..shared_options(arguments, &[]) };
        if let Err(rejected) = format_quietly(&["-t", &cluster_id, "-I", &voters.join(",")], &options) {
            // The next run would take the nodes that are already formatted for a complete, smaller cluster.
            (1..=id).map(dir_of).try_for_each(std::fs::remove_dir_all)?;
            return Err(io::Error::other(rejected.to_string()));
        }
    }
    Ok(nodes().collect())
}

/// Checks that the saved cluster can run with these options, and announces it. Returns the result of [`Saved::moves`].
fn reuse(saved: &Saved, arguments: &ClusterArguments, dir: &Path) -> Result<Vec<(u16, u16)>, Conflict> {
    saved.check_nodes(arguments.nodes)?;
    // As for a new cluster, an override of the listeners takes precedence over --port.
    let has_listeners = arguments.overrides.iter().any(|text| text.starts_with("listeners="));
    let first = arguments.port.filter(|port| *port != 0 && !has_listeners);
    let moves = first.map_or(Ok(Vec::new()), |first| saved.moves(first, arguments.nodes))?;
    eprintln!(
        "ottla: reusing the {} in {}; for a new cluster, choose another --dir or use --ephemeral",
        if moves.is_empty() { "data and ports" } else { "data" },
        dir.display()
    );
    Ok(moves)
}

/// Updates a saved node's file, so that the node uses the data beside it after the cluster's directory was moved or
/// copied, and the initial rebalance delay of a development node, which depends on `--strict`.
fn update_properties(dir: &Path, id: u16) -> io::Result<()> {
    let path = dir.join("server.properties");
    // A node reports a file that it cannot read.
    let Ok(saved) = std::fs::read_to_string(&path) else { return Ok(()) };
    let usual_end = escape(&node::dir_of(Path::new(""), id).join("data").to_string_lossy());
    let lines = saved.lines().filter(|line| *line != "group.initial.rebalance.delay.ms=0").map(|line| {
        let is_usual = line.starts_with("log.dirs=") && line.ends_with(&usual_end) && !line.contains(',');
        if is_usual { log_dirs_line(dir) + "\n" } else { format!("{line}\n") }
    });
    let updated = String::from_iter(lines);
    if updated == saved {
        return Ok(());
    }
    let temporary = path.with_extension("tmp");
    let _ = ottla_os::file::remove(&temporary);
    let mut file = ottla_os::file::create_private(&temporary)?;
    io::Write::write_all(&mut file, updated.as_bytes())?;
    file.set_permissions(path.metadata()?.permissions())?;
    ottla_os::file::sync_all(&file)?;
    drop(file);
    ottla_os::file::rename(&temporary, &path)
}

fn log_dirs_line(dir: &Path) -> String {
    format!("log.dirs={}", escape(&dir.join("data").to_string_lossy()))
}

fn properties(id: u16, port: u16, controller: u16, controllers: &[u16], dir: &Path) -> String {
    let replicas = controllers.len().min(3);
    let bootstrap: Vec<String> = controllers.iter().map(|port| format!("localhost:{port}")).collect();
    format!(
        "process.roles=broker,controller\n\
         node.id={id}\n\
         listeners=PLAINTEXT://localhost:{port},CONTROLLER://localhost:{controller}\n\
         controller.listener.names=CONTROLLER\n\
         controller.quorum.bootstrap.servers={}\n\
         {}\n\
         default.replication.factor={replicas}\n\
         min.insync.replicas={min_isr}\n\
         transaction.state.log.replication.factor={replicas}\n\
         transaction.state.log.min.isr={min_isr}\n\
         offsets.topic.replication.factor={replicas}\n\
         share.coordinator.state.topic.replication.factor={replicas}\n\
         share.coordinator.state.topic.min.isr={min_isr}\n\
         initial.broker.registration.timeout.ms=86400000\n",
        bootstrap.join(","),
        log_dirs_line(dir),
        min_isr = replicas.div_ceil(2),
    )
}

/// Returns two ports per node: first all client ports, then all controller ports.
fn ports(arguments: &ClusterArguments, reserved: &mut Vec<Reservation>) -> io::Result<Vec<u16>> {
    let count = 2 * arguments.nodes;
    match arguments.port.filter(|port| *port != 0) {
        Some(first) if first.checked_add(count).is_some() => consecutive_ports(first..first + count),
        Some(first) => Err(io::Error::other(Conflict::PortTooHigh { first, count })),
        None => {
            let free = free_ports("127.0.0.1", count)?;
            let ports = free.iter().map(|it| it.port).collect();
            reserved.extend(free);
            Ok(ports)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backslashes_in_the_directory_are_escaped() {
        let text = properties(1, 2, 3, &[3], Path::new(r"C:\temp"));
        assert!(text.contains(r"log.dirs=C:\\temp"), "{text}");
    }

    #[test]
    fn a_saved_file_follows_its_directory_and_keeps_the_users_lines() {
        let root = tempfile::tempdir().unwrap();
        let (dir, file) = (node::dir_of(root.path(), 2), node::dir_of(root.path(), 2).join("server.properties"));
        std::fs::create_dir(&dir).unwrap();
        let updated = |saved: String| {
            std::fs::write(&file, saved).unwrap();
            update_properties(&dir, 2).unwrap();
            std::fs::read_to_string(&file).unwrap()
        };
        let at = |dir: &Path| properties(2, 1, 2, &[2], dir) + "num.partitions=3\n";
        let elsewhere = node::dir_of(Path::new("elsewhere"), 2);
        assert_eq!(updated(at(&elsewhere) + "group.initial.rebalance.delay.ms=0\n"), at(&dir));
        assert_eq!(updated(at(Path::new("chosen"))), at(Path::new("chosen")));
    }
}

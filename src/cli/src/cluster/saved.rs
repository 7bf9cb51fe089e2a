//! Reconciles `--nodes` and `--port` with the cluster that an earlier run has left in the directory.
//!
//! Each is either applied or rejected. The controllers' number and ports are fixed, because the metadata log has them
//! as its voters. Brokers register their client ports at every startup, so those can move. Like `--override`, such a
//! move applies to one run, and leaves the nodes' files unchanged.

use super::{NODES_MAX, node};
use ottla_config::properties;
use std::path::{Path, PathBuf};

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Conflict {
    #[error(
        "{} contains a cluster of {saved} nodes, and --nodes {nodes} is too few for a majority; use --nodes {saved}, \
         or choose another --dir",
        dir.display()
    )]
    TooFewNodes { dir: PathBuf, saved: u16, nodes: u16 },
    #[error(
        "{} contains another cluster, with --nodes {saved}, which cannot grow to --nodes {nodes}; use --nodes {saved}, \
         choose another --dir, or use --ephemeral",
        dir.display()
    )]
    TooManyNodes { dir: PathBuf, saved: u16, nodes: u16 },
    #[error(
        "--port {first} gives node {id} the port {port}, which a controller of the cluster in {} keeps; choose another \
         --port, choose another --dir, or use --ephemeral",
        dir.display()
    )]
    ControllerPort { dir: PathBuf, first: u16, id: u16, port: u16 },
    #[error("--port {first} is too high: the cluster needs {count} consecutive ports")]
    PortTooHigh { first: u16, count: u16 },
}

/// The cluster in a directory. It has at least one node.
#[derive(Debug)]
pub(super) struct Saved {
    dir: PathBuf,
    /// Ordered by node id.
    nodes: Vec<Ports>,
}

#[derive(Debug, Default)]
struct Ports {
    clients: Vec<u16>,
    controller: Option<u16>,
}

impl Saved {
    pub(super) fn read(dir: &Path) -> Option<Saved> {
        let files = (1..=NODES_MAX).map(|id| node::dir_of(dir, id).join("server.properties"));
        // A node reports a file that it cannot read.
        let read = |file| Ports::parse(&std::fs::read(file).unwrap_or_default());
        let nodes = Vec::from_iter(files.take_while(|file| file.exists()).map(read));
        (!nodes.is_empty()).then(|| Saved { dir: dir.to_owned(), nodes })
    }

    /// Accepts any majority of the saved nodes.
    pub(super) fn check_nodes(&self, nodes: u16) -> Result<(), Conflict> {
        let (dir, saved) = (self.dir.clone(), u16::try_from(self.nodes.len()).unwrap_or(NODES_MAX));
        if nodes <= saved / 2 {
            Err(Conflict::TooFewNodes { dir, saved, nodes })
        } else if nodes > saved {
            Err(Conflict::TooManyNodes { dir, saved, nodes })
        } else {
            Ok(())
        }
    }

    /// Returns the id and the new client port of each node that `--port first` moves.
    pub(super) fn moves(&self, first: u16, nodes: u16) -> Result<Vec<(u16, u16)>, Conflict> {
        let last = first.checked_add(nodes - 1).ok_or(Conflict::PortTooHigh { first, count: nodes })?;
        let wanted = (1..).zip(first..=last).zip(&self.nodes);
        let moves = Vec::from_iter(wanted.filter(|((_, port), saved)| !saved.clients.contains(port)).map(|(it, _)| it));
        match moves.iter().find(|(_, port)| self.nodes.iter().any(|saved| saved.controller == Some(*port))) {
            Some(&(id, port)) => Err(Conflict::ControllerPort { dir: self.dir.clone(), first, id, port }),
            None => Ok(moves),
        }
    }
}

impl Ports {
    fn parse(file: &[u8]) -> Ports {
        let listeners = properties::parse(file).unwrap_or_default().into_iter().rfind(|it| it.key == "listeners");
        let mut ports = Ports::default();
        for listener in listeners.iter().flat_map(|it| it.value.split(',')).map(str::trim) {
            let port = listener.rsplit(':').next().and_then(|port| port.parse().ok());
            if listener.starts_with("CONTROLLER:") {
                ports.controller = port;
            } else {
                ports.clients.extend(port);
            }
        }
        ports
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved(files: &[&str]) -> Saved {
        Saved { dir: "nodes".into(), nodes: files.iter().map(|file| Ports::parse(file.as_bytes())).collect() }
    }

    fn three_nodes() -> Saved {
        saved(&[
            "listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9095",
            "listeners=PLAINTEXT://localhost:9093,CONTROLLER://localhost:9096",
            "listeners=PLAINTEXT://localhost:9094,CONTROLLER://localhost:9097",
        ])
    }

    #[test]
    fn another_port_moves_the_client_ports() {
        assert_eq!(three_nodes().moves(7000, 3), Ok(vec![(1, 7000), (2, 7001), (3, 7002)]));
        assert_eq!(three_nodes().moves(9093, 2), Ok(vec![(1, 9093), (2, 9094)]));
    }

    #[test]
    fn a_port_that_the_node_already_has_moves_nothing() {
        assert_eq!(three_nodes().moves(9092, 3), Ok(Vec::new()));
        let edited = saved(&["listeners = INTERNAL://:19092, EXTERNAL://[::1]:9092, CONTROLLER://:9093"]);
        assert_eq!(edited.moves(9092, 1), Ok(Vec::new()));
    }

    #[test]
    fn the_port_of_a_controller_is_rejected() {
        let text = three_nodes().moves(9093, 3).unwrap_err().to_string();
        assert!(text.starts_with("--port 9093 gives node 3 the port 9095") && text.contains("--dir"), "{text}");
    }

    #[test]
    fn the_last_port_must_exist() {
        assert_eq!(three_nodes().moves(65_533, 3).unwrap().last(), Some(&(3, 65_535)));
        assert_eq!(three_nodes().moves(65_534, 3), Err(Conflict::PortTooHigh { first: 65_534, count: 3 }));
    }

    #[test]
    fn only_a_majority_of_the_saved_nodes_can_run() {
        assert_eq!((three_nodes().check_nodes(2), three_nodes().check_nodes(3)), (Ok(()), Ok(())));
        for nodes in [1, 4] {
            let text = three_nodes().check_nodes(nodes).unwrap_err().to_string();
            assert!(text.contains(&format!("--nodes {nodes}")) && text.contains("use --nodes 3"), "{text}");
        }
    }
}

//! Assigns the admin listener and schema registry ports of a development cluster. With the test controls, each node
//! also gets the admin addresses of the others.

use super::ports::{Reservation, free_ports};
use super::{ClusterArguments, NODES_MAX, say};
use crate::chaos_flags::REPORT_PATH;
use crate::environment::path_in;
use ottla_broker::boot::write_ready_file;
use ottla_broker::seed;
use ottla_config::address::port_with_optional_host;
use ottla_config::host_and_port;
use std::io;
use std::path::PathBuf;

/// The highest first port that leaves a port for every node.
const FIRST_PORT_MAX: u16 = u16::MAX - NODES_MAX;

#[derive(Debug, thiserror::Error)]
#[error("expected PORT or HOST:PORT, with a port from 0 to {FIRST_PORT_MAX}")]
pub(super) struct InvalidPort;

/// The first node's address, as given on the command line.
#[derive(Clone, Debug)]
pub(super) struct FirstPort {
    /// `None` stands for both loopback addresses.
    host: Option<String>,
    port: u16,
}

impl FirstPort {
    pub(super) fn parse(text: &str) -> Result<FirstPort, InvalidPort> {
        let (host, port) = port_with_optional_host(text).filter(|it| it.1 <= FIRST_PORT_MAX).ok_or(InvalidPort)?;
        Ok(FirstPort { host, port })
    }
}

/// One port per node, ordered by node id. It is empty if the service is disabled.
#[derive(Debug, Default)]
struct Row {
    host: Option<String>,
    ports: Vec<u16>,
    /// The reservations that keep automatically chosen ports from being chosen for another listener.
    held: Vec<Reservation>,
}

impl Row {
    fn from(first: Option<FirstPort>, nodes: u16) -> io::Result<Row> {
        let Some(FirstPort { host, port }) = first else { return Ok(Row::default()) };
        let reserved_on = host.as_deref().unwrap_or("127.0.0.1");
        let held = free_ports(reserved_on, if port == 0 { nodes } else { 0 })?;
        let ports = match port {
            0 => held.iter().map(|it| it.port).collect(),
            first => (first..first + nodes).collect(),
        };
        Ok(Row { host, ports, held })
    }

    fn argument(&self, option: &str, id: u16) -> Option<String> {
        let host = self.host.as_deref().unwrap_or("localhost");
        self.ports.get(usize::from(id) - 1).map(|port| format!("{option}={}", host_and_port(host, port)))
    }

    /// Returns the `HOST:PORT` at which this machine reaches each node.
    fn addresses(&self) -> impl Iterator<Item = String> {
        let host = match self.host.as_deref().unwrap_or("127.0.0.1") {
            "0.0.0.0" => "127.0.0.1",
            "::" => "::1",
            host => host,
        };
        self.ports.iter().map(move |port| host_and_port(host, port))
    }

    fn urls(&self, between: &str) -> String {
        Vec::from_iter(self.addresses().map(|address| format!("http://{address}"))).join(between)
    }

    fn write(&self, path: Option<&PathBuf>) -> io::Result<()> {
        let path = path.filter(|_| !self.ports.is_empty());
        path.map_or(Ok(()), |path| write_ready_file(path, &self.urls(",")).map_err(io::Error::other))
    }
}

#[derive(Debug)]
pub(super) struct HttpPorts {
    /// Whether each node gets the admin addresses of the others.
    has_peers: bool,
    admin: Row,
    registry: Row,
}

impl HttpPorts {
    pub(super) fn choose(arguments: &ClusterArguments) -> io::Result<HttpPorts> {
        let options = arguments.node.options();
        let is_needed = options.needs_admin_listener() || arguments.admin_file.is_some();
        let admin = arguments.admin_listener.clone().or_else(|| FirstPort::parse("0").ok().filter(|_| is_needed));
        let parse = |text: String| {
            FirstPort::parse(&text).map_err(|why| io::Error::other(format!("--schema-registry is {text:?}: {why}")))
        };
        let of_seed = || {
            let is_enabled = seed::enables_registry(&options.seed.clone().or_else(|| path_in(seed::VARIABLE))?);
            is_enabled.then(|| seed::registry_port(arguments.port.is_none() || arguments.ephemeral_id.is_some()))
        };
        let registry = options.schema_registry.clone().or_else(of_seed).map(parse).transpose()?;
        Ok(HttpPorts {
            has_peers: options.test_controls,
            admin: Row::from(admin, arguments.nodes)?,
            registry: Row::from(registry, arguments.nodes)?,
        })
    }

    pub(super) fn take_reservations(&mut self) -> Vec<Reservation> {
        self.admin.held.drain(..).chain(self.registry.held.drain(..)).collect()
    }

    /// Returns the command-line options for node `id`.
    pub(super) fn arguments(&self, id: u16) -> Vec<String> {
        let own = [self.admin.argument("--admin-listener", id), self.registry.argument("--schema-registry", id)];
        let peers = (1..).zip(self.admin.addresses()).filter(|_| self.has_peers);
        own.into_iter().flatten().chain(peers.map(|(id, address)| format!("--admin-peer={id}@{address}"))).collect()
    }

    /// Prints the URLs and writes them to their files. Call it once all nodes are ready.
    pub(super) fn announce(&self, arguments: &ClusterArguments) -> io::Result<()> {
        let options = arguments.node.options();
        let all = self.admin.urls(", ");
        if options.test_controls {
            say(&format!("the test controls are enabled at /control/ on {all}; never use them in production"));
        }
        if let Some((chaos, address)) = options.chaos.zip(self.admin.addresses().next()) {
            say(&format!("chaos is on with seed {}; the report is at http://{address}{REPORT_PATH}", chaos.seed));
        }
        if options.ui {
            say(&format!("the web UI is at {all}"));
        }
        if options.ui_write {
            say("the web UI can change and delete data, with its user's permissions");
        }
        if !self.registry.ports.is_empty() {
            say(&format!("schema.registry.url={}", self.registry.urls(",")));
        }
        self.admin.write(arguments.admin_file.as_ref())?;
        self.registry.write(arguments.schema_registry_file.as_ref())
    }
}

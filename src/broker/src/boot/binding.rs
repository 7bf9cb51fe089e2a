//! Binds the ports of the listeners, and finds the endpoints that the node advertises.

use super::config::is_sole_controller;
use super::error::{StartError, failed};
use ottla_config::Endpoint;
use ottla_metadata::registration::Endpoint as MetadataEndpoint;
use ottla_os::host;
use ottla_os::socket::SocketOptions;
use ottla_server::network::listeners::{ADDRESS_IN_USE, Bound};
use ottla_server::node::config::NodeConfig;

/// Binds all listeners. With `any_port` (`--port 0`), several nodes may be started side by side from one file: a node
/// whose controller port is taken chooses a free one, unless other controllers would look for it there.
pub(super) fn bind(config: &mut NodeConfig, options: SocketOptions, any_port: bool) -> Result<Vec<Bound>, StartError> {
    let is_alone = is_sole_controller(config);
    let mut all = Vec::new();
    for endpoint in config.listeners.clone() {
        let may_move = any_port && is_alone && config.is_controller_listener(&endpoint.listener);
        let elsewhere = Endpoint { port: 0, ..endpoint.clone() };
        let bound = match Bound::bind(&endpoint, options) {
            Err(error) if may_move => Bound::bind(&elsewhere, options).map_err(|_| error),
            bound => bound,
        };
        let bound = bound.map_err(|error| failed(with_remedy(error, &endpoint.listener, config)))?;
        let advertised = config.broker.advertised_controller_listeners.iter_mut();
        advertised.filter(|e| e.listener == endpoint.listener && bound.endpoint.port == 0).for_each(|e| e.port = 0);
        all.push(bound);
    }
    Ok(all)
}

/// Adds to the error about a port in use how to change that port.
fn with_remedy(error: String, listener: &str, config: &NodeConfig) -> String {
    if !error.contains(ADDRESS_IN_USE) {
        return error;
    }
    // `--port` moves only the first listener for clients.
    let first = config.listeners.iter().find(|it| !config.is_controller_listener(&it.listener));
    let option = if first.is_some_and(|it| it.listener == listener) { "with --port, or " } else { "" };
    format!("{error} Stop the program that uses the port, or choose another {option}for {listener} in `listeners`.")
}

/// Converts the endpoints for registration. An endpoint without a host gets this machine's name.
pub(super) fn advertise(endpoints: Vec<Endpoint>) -> Vec<(String, MetadataEndpoint)> {
    endpoints
        .into_iter()
        .map(|endpoint| {
            let host = endpoint.host.filter(|h| !h.is_empty()).unwrap_or_else(host::own_name);
            (
                endpoint.listener,
                MetadataEndpoint { host, port: endpoint.port, security_protocol: endpoint.protocol as i16 },
            )
        })
        .collect()
}

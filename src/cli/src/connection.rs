//! The options by which Ottla's own commands find a cluster. Kafka's tools keep Kafka's rules.

use crate::address_names::{self, Mention};
use crate::environment::{self, BOOTSTRAP_SERVERS_VARIABLE};
use crate::help::{self, USAGE_ERROR};
use clap::Args;
use ottla_config::secrets::shown_address;
use ottla_kafka_tools::{errln, properties};

const DEFAULT_ADDRESS: &str = "localhost:9092";
/// The second is librdkafka's name for the first.
const ADDRESS_PROPERTIES: [&str; 2] = ["bootstrap.servers", "metadata.broker.list"];

#[derive(Debug, Args)]
pub(crate) struct Connection {
    /// Connect to these brokers.
    ///
    /// Separate the addresses with commas. The default is bootstrap.servers in the --command-config file, then
    /// KAFKA_BOOTSTRAP_SERVERS, and then localhost:9092.
    #[arg(long, value_name = "HOST:PORT", help_heading = help::CONNECTION)]
    bootstrap_server: Option<String>,

    /// Read client properties from this file.
    ///
    /// Use it for TLS and SASL, as with Kafka's tools.
    #[arg(long, value_name = "FILE", help_heading = help::CONNECTION)]
    pub command_config: Option<String>,
}

impl Connection {
    /// Returns the bootstrap servers for `ottla NAME`. An address that the user did not type is printed with its source,
    /// because it may belong to another cluster than they think, for example under `ottla run`.
    ///
    /// Like clap, this exits the process if the options are invalid.
    pub(crate) fn bootstrap_server(&self, name: &str) -> String {
        if let Some(given) = &self.bootstrap_server {
            return given.clone();
        }
        let file = self.command_config.as_deref();
        // The command reads the file again, and would find a pipe empty.
        if file.is_some_and(|path| std::fs::metadata(path).is_ok_and(|it| !it.is_file())) {
            errln!("ottla {name}: --bootstrap-server is required if --command-config is not a regular file");
            std::process::exit(USAGE_ERROR.into());
        }
        // The command reports an unreadable file before it connects.
        let given = properties::load_if(file).ok();
        let in_file =
            ADDRESS_PROPERTIES.iter().filter_map(|name| given.as_ref()?.get(*name)).find(|it| !it.trim().is_empty());
        let in_variable = environment::variable(BOOTSTRAP_SERVERS_VARIABLE);
        let (address, source) = choose(in_file.map(String::as_str), in_variable.as_deref());
        if let Some(path) = file.filter(|_| given.is_some() && in_file.is_none())
            && let Some(Mention { line, setting }) =
                address_names::find(&properties::text_of(path).unwrap_or_default(), &address, in_variable.as_deref())
        {
            errln!(
                "ottla {name}: {path} seems to name a cluster in {setting} (line {line}), which this command does not \
                 read. It would connect to {} ({source}), which may be another cluster. Add a line \
                 bootstrap.servers=HOST:PORT to the file, or use --bootstrap-server",
                shown_address(&address)
            );
            std::process::exit(USAGE_ERROR.into());
        }
        errln!("Connecting to {} ({source}). Use --bootstrap-server for another cluster.", shown_address(&address));
        address
    }
}

/// The file's address comes first, so that its credentials are not sent to another cluster.
fn choose(in_file: Option<&str>, in_variable: Option<&str>) -> (String, &'static str) {
    let (list, source) = [(in_file, "--command-config"), (in_variable, BOOTSTRAP_SERVERS_VARIABLE)]
        .into_iter()
        .find_map(|(list, source)| Some((list.filter(|it| !it.trim().is_empty())?, source)))
        .unwrap_or((DEFAULT_ADDRESS, "default"));
    // Clients accept spaces around the commas, but the tools' validation does not.
    (Vec::from_iter(list.split(',').map(str::trim)).join(","), source)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;
    use clap::CommandFactory;

    #[test]
    fn the_address_comes_from_the_file_then_the_variable_then_the_default() {
        assert_eq!(choose(Some("a:1, b:2 "), Some("c:3")).0, "a:1,b:2");
        assert_eq!(choose(None, Some("c:3")).0, "c:3");
        assert_eq!(choose(Some(""), Some(" ")).0, "localhost:9092");
        assert_eq!(choose(None, None).0, "localhost:9092");
    }

    #[test]
    fn no_command_requires_an_address() {
        for command in Arguments::command().get_subcommands() {
            let mut addresses = command.get_arguments().filter(|it| it.get_long() == Some("bootstrap-server"));
            assert!(addresses.all(|it| !it.is_required_set()), "{command}");
        }
    }
}

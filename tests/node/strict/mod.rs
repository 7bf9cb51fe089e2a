//! `--strict`: each lenient response is replaced by Kafka's, and stays without the option.

mod initial_delay;
mod input;

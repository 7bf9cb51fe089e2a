//! `--strict`: each lenient response is replaced by Kafka's, and stays without the option.

mod first_use;
mod input;
mod order;
mod topic_rules;

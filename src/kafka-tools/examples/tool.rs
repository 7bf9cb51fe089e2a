//! Runs one tool without building the broker, which is slow: `tool kafka-topics --list …`. `tool tools` lists the
//! tools.

use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = std::env::args().skip(1);
    match args.next().filter(|name| name != "tools") {
        Some(name) => ottla_kafka_tools::run(&name, args.collect()),
        None => {
            ottla_kafka_tools::names().for_each(|name| println!("{name}"));
            ExitCode::SUCCESS
        }
    }
}

//! Holds a broker: see compat/holders.py.

use ottla_test::{Broker, Cluster, Options, Result};
use std::{env, io, mem, thread};

fn main() -> Result {
    let arguments = Vec::from_iter(env::args().skip(1));
    let mut options = arguments.chunks(2).fold(Options::new(), |options, pair| options.set(&pair[0], &pair[1]));
    if let Ok(release) = env::var("AS_VERSION") {
        options = options.as_version(&release);
    }
    if env::var("SCHEMA_REGISTRY").is_ok() {
        options = options.schema_registry();
    }
    if let Ok(strict) = env::var("STRICT") {
        options = if strict == "true" { options.strict() } else { options.without_strict() };
    }
    if let Ok(nodes) = env::var("NODES") {
        let cluster = thread::spawn(move || options.start_cluster(nodes.parse().unwrap())).join().unwrap()?;
        obey(cluster.bootstrap_servers(), |action, node| of_cluster(&cluster, action, node));
        mem::forget(cluster);
    } else {
        let broker = thread::spawn(move || options.start()).join().unwrap()?;
        obey(broker.bootstrap_servers(), |action, _| of_broker(&broker, action));
        mem::forget(broker);
    }
    Ok(())
}

fn obey(bootstrap_servers: &str, act: impl Fn(&str, u16) -> Result) {
    println!("{bootstrap_servers}");
    for line in io::stdin().lines().map(Result::unwrap).take_while(|line| line != "end") {
        let (action, node) = line.split_once(' ').unwrap_or((&line, "0"));
        if let Err(error) = act(action, node.parse().unwrap()) {
            println!("error: {error}");
        }
        println!("idle");
    }
}

fn of_broker(broker: &Broker, action: &str) -> Result {
    match action {
        "kill" => broker.kill()?,
        "restart" => broker.restart()?,
        "clear" => broker.clear_faults()?,
        "stop" => broker.stop(),
        "log" => println!("{}", broker.log()),
        "registry" => println!("{}", broker.schema_registry_url()),
        _ => panic!("there is no action {action}"),
    }
    Ok(())
}

fn of_cluster(cluster: &Cluster, action: &str, node: u16) -> Result {
    match action {
        "kill" => cluster.kill(node)?,
        "pause" => cluster.pause(node)?,
        "resume" => cluster.resume(node)?,
        "restart" => cluster.restart(node)?,
        "clear" => cluster.clear_faults()?,
        "stop" => cluster.stop(),
        "log" => println!("{}", cluster.log(node)?),
        "registry" => println!("{}", cluster.schema_registry_url()),
        _ => panic!("there is no action {action}"),
    }
    Ok(())
}

//! `kafka-metadata-quorum`: the state of the controllers' quorum, and changes of its voters.

mod describe;
mod node_login;
mod voters;

use crate::argparse::{self, Given};
use crate::failure::{Failure, Outcome};
use crate::generated::METADATA_QUORUM;
use crate::operations::{traced, with_bootstrap};
use crate::{connect, properties};
use std::path::Path;

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    traced(execute(&argparse::parse_or_fail(&METADATA_QUORUM, &args)?).await)
}

async fn execute(given: &Given) -> Outcome {
    let file = given.value("--command-config");
    if let Some(missing) = file.filter(|file| !Path::new(file).exists()) {
        return Err(Failure::said(format!("Properties file {missing} does not exist.")));
    }
    let mut properties = with_bootstrap(properties::load_if(file)?, given)?;
    if given.command() == "add-controller" {
        node_login::add_to(&mut properties);
    }
    let client = connect::admin(properties.clone()).await?;
    match given.command() {
        "describe" => describe::run(&client, given).await,
        "add-controller" if file.is_none() => Err(Failure::said(
            "You must supply the configuration file of the controller you are adding when using add-controller.",
        )),
        "add-controller" => voters::add(&client, given, &properties).await,
        "remove-controller" => voters::remove(&client, given).await,
        other => Err(Failure::said(format!("Unknown command: {other}"))),
    }
}

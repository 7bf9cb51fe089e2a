//! Uses the Rust API that `docs/reference/rust-api.md` shows. If a change breaks this code, it breaks users' programs.

use ottla_broker::boot::{Options, StartError, run_until_signal};
use std::path::PathBuf;

/// The function is not called, because its signal handlers would stay in the test process. The binary calls it.
const _: fn(Options) -> Result<(), StartError> = run_until_signal;

#[test]
fn the_documented_options_and_the_start_error_keep_their_types() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options {
        properties: Some(dir.path().join("missing.properties")),
        overrides: vec![String::from("num.partitions=3")],
        environment: Vec::<(String, String)>::new(),
        port: Some(0_u16),
        ephemeral: false,
        ready_file: None::<PathBuf>,
        topics: vec![String::from("orders:3")],
        seed: None::<PathBuf>,
        admin_listener: None::<String>,
        schema_registry: None::<String>,
        test_controls: false,
        ui: false,
        ..Options::default()
    };
    let Err(error) = ottla_broker::boot::start(options) else { panic!("the node started without its properties") };
    assert!(!error.while_serving);
    assert!(error.message.contains("missing.properties"), "{error}");
    let _: Box<dyn std::error::Error + Send + Sync> = error.into();
}

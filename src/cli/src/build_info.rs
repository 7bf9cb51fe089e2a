//! What the build script has recorded about this binary.

pub(crate) const COMMIT: &str = env!("OTTLA_BUILT_FROM");
pub(crate) const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("OTTLA_BUILT_FROM"), ")");

/// The line that a node or a cluster prints at startup, so that nobody benchmarks or deploys a quick build by mistake.
pub(crate) const UNOPTIMISED_NOTICE: Option<&str> = match env!("OTTLA_OPT_LEVEL").as_bytes() {
    b"0" => Some("This is an unoptimised build. Use `cargo run --release` for the fast one."),
    _ => None,
};

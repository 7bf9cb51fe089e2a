//! The files that a schema imports without a reference. Clients have their own copies, so only the declarations are
//! here.

use std::sync::OnceLock;

use prost_types::FileDescriptorProto;

use super::pool::Pool;
use super::{imports, text};

/// Each file begins with a line that has `// file ` and its path.
const FILES: &str = include_str!("well_known.txt");

pub(super) fn texts() -> impl Iterator<Item = (&'static str, &'static str)> {
    FILES.split("// file ").skip(1).filter_map(|file| file.split_once('\n'))
}

pub(super) fn file(path: &str) -> Option<FileDescriptorProto> {
    // Confluent's client for Python has had its decimal under both paths.
    let path = if path == "confluent/types/decimal.proto" { "confluent/type/decimal.proto" } else { path };
    texts().find(|(known, _)| *known == path).and_then(|(_, file)| text::parse(file).ok())
}

/// Returns the pool of descriptor.proto, which declares the standard options.
pub(crate) fn descriptors() -> &'static Pool {
    static POOL: OnceLock<Pool> = OnceLock::new();
    POOL.get_or_init(|| {
        let mut file = file("google/protobuf/descriptor.proto").expect("descriptor.proto is built in");
        imports::link(&mut file, &[]).expect("descriptor.proto is valid")
    })
}

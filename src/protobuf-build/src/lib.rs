//! Generates raft's message types without `protoc`, for the build script of `raft-proto`.
//!
//! The published crate of this name runs a `protoc` of major version 3, and brings none for Apple Silicon. This one has
//! only the calls that `raft-proto` makes.

use std::path::PathBuf;
use std::{env, fs};

#[derive(Debug, Default)]
pub struct Builder {
    files: Vec<PathBuf>,
    includes: Vec<String>,
}

impl Builder {
    pub fn new() -> Builder {
        Builder::default()
    }

    pub fn search_dir_for_protos(&mut self, dir: &str) -> &mut Builder {
        let files = fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        self.files = files.unwrap_or_else(|error| panic!("cannot list {dir}: {error}"));
        self.files.retain(|file| file.extension().is_some_and(|extension| extension == "proto"));
        self.files.sort();
        self
    }

    pub fn includes(&mut self, dirs: &[String]) -> &mut Builder {
        self.includes = dirs.to_vec();
        self
    }

    /// The generator has Google's files and `rustproto.proto` built in.
    pub fn include_google_protos(&mut self) -> &mut Builder {
        self
    }

    /// Writes a module for each file, and their `mod.rs`, into `$OUT_DIR/protos`.
    pub fn generate(&self) {
        let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR for build scripts")).join("protos");
        fs::create_dir_all(&out).unwrap_or_else(|error| panic!("cannot create {}: {error}", out.display()));
        protobuf_codegen_pure::Codegen::new()
            .out_dir(&out)
            .includes(&self.includes)
            .inputs(&self.files)
            .customize(protobuf_codegen_pure::Customize { gen_mod_rs: Some(true), ..Default::default() })
            .run()
            .unwrap_or_else(|error| panic!("cannot generate code from {:?}: {error}", self.files));
    }
}

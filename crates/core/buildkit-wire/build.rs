//! Compiles the files under `proto/buildkit`, in the same way as `wire` compiles its own.

use std::path::Path;

const DIRECTORY: &str = "../../../proto/buildkit";
const FILES: [&str; 7] = ["types", "control", "gateway", "files", "secrets", "ssh", "upload"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let root = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join(DIRECTORY);
    for file in FILES {
        println!("cargo:rerun-if-changed={DIRECTORY}/{file}.proto");
    }
    let descriptors = protox::compile(FILES.map(|file| root.join(format!("{file}.proto"))), [&root])?;
    tonic_prost_build::configure()
        .bytes(".")
        .btree_map(".")
        .build_transport(false)
        .extern_path(".types.Encoded", "crate::Encoded")
        .include_file("packages.rs")
        .compile_fds(descriptors)?;
    Ok(())
}

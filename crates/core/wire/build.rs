//! Compiles the files under `proto/` in pure Rust, without `protoc`.

use std::path::Path;

use tonic_prost_build::FileDescriptorSet;

/// The files of `proto/drover/v1`.
const FILES: [&str; 9] = [
    "attachment.proto",
    "ca.proto",
    "content.proto",
    "dispatcher.proto",
    "log.proto",
    "objects.proto",
    "raft.proto",
    "registry.proto",
    "snapshot.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Read at run time, since two clones of the repository may share a build directory, and with it this program as
    // compiled in the first clone.
    let manifest_dir = std::env::var("CARGO_MANIFEST_DIR")?;
    let root = Path::new(&manifest_dir).join("../../../proto");
    // Individual files, relative to the crate: a directory or an absolute path would differ in each clone and rebuild
    // this crate and its dependents.
    for file in FILES {
        println!("cargo:rerun-if-changed=../../../proto/drover/v1/{file}");
    }
    let files = FILES.map(|file| root.join("drover/v1").join(file));
    let descriptors = protox::compile(files, [&root])?;
    std::fs::write(
        Path::new(&std::env::var("OUT_DIR")?).join("declarations.txt"),
        declarations(&descriptors),
    )?;
    tonic_prost_build::configure()
        .bytes(".")
        .codec_path("crate::codec::SmallBufferCodec")
        // Ordered maps, so that equal objects have equal encodings.
        .btree_map(".")
        // Boxed, so that a batch of tasks does not need the memory of as many services.
        .boxed(".drover.v1.Object.kind.cluster")
        .boxed(".drover.v1.Object.kind.release")
        .boxed(".drover.v1.Object.kind.revision")
        .boxed(".drover.v1.Object.kind.service")
        .boxed(".drover.v1.Object.kind.task_template")
        .boxed(".drover.v1.Service.previous")
        .boxed(".drover.v1.Service.fallback")
        .boxed(".drover.v1.Service.pending")
        .boxed(".drover.v1.TaskStatus.error_detail")
        .boxed(".drover.v1.TaskStatus.mounts")
        .boxed(".drover.v1.Task.inheritance")
        // These messages contain secrets; `redaction.rs` has their `Debug` implementations.
        .skip_debug([
            "drover.v1.RootCa",
            "drover.v1.JoinTokens",
            "drover.v1.RegistryAuth",
            "drover.v1.BackupSecret",
            "drover.v1.Secret",
            "drover.v1.SnapshotEnvelope",
            "drover.v1.StackVariables",
        ])
        .compile_fds(descriptors)?;
    Ok(())
}

/// Returns a line for each field, enum value and call, which `tests/formats` compares with `proto/formats/`.
fn declarations(descriptors: &FileDescriptorSet) -> String {
    let short = |name: &str| name.trim_start_matches(".drover.v1.").to_owned();
    let mut lines = Vec::new();
    let files = || descriptors.file.iter();
    let mut enums: Vec<_> = files().flat_map(|file| &file.enum_type).collect();
    let messages = files().flat_map(|file| &file.message_type);
    let mut messages: Vec<_> = messages.map(|message| (message.name().to_owned(), message)).collect();
    while let Some((name, message)) = messages.pop() {
        messages.extend(message.nested_type.iter().map(|inner| (format!("{name}.{}", inner.name()), inner)));
        enums.extend(&message.enum_type);
        for field in &message.field {
            let scalar = field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase();
            let kind = field.type_name.as_deref().map_or(scalar, short);
            let list = if field.label().as_str_name() == "LABEL_REPEATED" { "[]" } else { "" };
            lines.push(format!("{name}.{} = {} {kind}{list}", field.name(), field.number()));
        }
    }
    for choice in enums {
        let values = choice.value.iter();
        lines.extend(values.map(|value| format!("{}.{} = {}", choice.name(), value.name(), value.number())));
    }
    for service in files().flat_map(|file| &file.service) {
        for call in &service.method {
            let (input, output) = (short(call.input_type()), short(call.output_type()));
            lines.push(format!("{}.{}({input}) {output}", service.name(), call.name()));
        }
    }
    lines.join("\n")
}

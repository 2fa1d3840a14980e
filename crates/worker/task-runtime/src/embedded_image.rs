//! The embedded image, which every node has without a registry: this binary as `whoami`.

pub const REPOSITORY: &str = image::EMBEDDED_REPOSITORY;
pub const NAME: &str = "drover/whoami:latest";

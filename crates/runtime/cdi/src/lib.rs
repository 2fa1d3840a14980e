//! The Container Device Interface (CDI): files in which vendors describe what a container needs to use a device.
//!
//! [`Registry`] reads the specifications of a host, chooses GPUs, and returns the [`ContainerEdits`] for devices with names such
//! as `nvidia.com/gpu=0`. [`run_hooks`] executes their hooks while the container is created.
//!
//! The crate applies no other edits itself.

mod hook;
mod registry;
mod specification;

pub use hook::{HookError, run_hooks};
pub use registry::{Error, GpuSelection, Registry};
pub use specification::{ContainerEdits, DeviceNode, Hook, Mount};

/// The default directories of specifications: static ones, and generated ones, which take precedence.
pub const DEFAULT_SPEC_DIRS: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];

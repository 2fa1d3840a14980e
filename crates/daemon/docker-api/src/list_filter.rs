//! The filters of lists in the Engine API. Nothing here does I/O.

mod container;
mod name_pattern;

pub use container::{CONTAINER_FILTERS, ContainerFilter};
pub use name_pattern::NamePatterns;

//! The tasks of this repository, run as `cargo xtask COMMAND`: checks of its rules, release builds, packages, the demo, test
//! images, tests and benchmarks.
//!
//! It has few dependencies, so that it is built in seconds, and links no crate that it checks: it runs the `drover`
//! binary as a user would. The crate `bench` uses its builds, images and labs.

pub mod bench;
pub mod demo;
pub mod dist;
pub mod http;
pub mod image;
pub mod open_loop;
pub mod package;
pub mod program;
pub mod release;
pub mod sim;
pub mod sudo;
pub mod test;
pub mod tidy;
pub mod vm;
pub mod workspace;

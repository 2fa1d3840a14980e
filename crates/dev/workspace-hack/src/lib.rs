//! Unifies the features of dependencies, like the crate of this name that cargo-hakari generates. It has no code.
//!
//! Cargo enables only the features that the selected crates need, so `cargo test -p CRATE` would compile up to a hundred
//! external crates again. This crate depends on all of them, and is a dev-dependency of the other crates. The optimized
//! binary is built with `-p drover`, and does not get these features.

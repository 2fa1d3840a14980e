//! YAML, with the location of each value.
//!
//! `saphyr-parser` does the parsing. The tree is built here, because libraries for `serde` lose the locations. The writer
//! is our own because it escapes dollar signs, and quotes what parsers of YAML 1.1 would not read as a string.

mod indentation;
mod node;
mod parse;
mod write;

pub use node::{Entry, Map, Node, Tag, Text, Value};
pub use parse::parse;
pub use write::{DollarEscaping, write};

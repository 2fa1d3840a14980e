//! Diagnostic messages of the shim and its log forwarder.

use std::fmt::Arguments;
use std::io::{self, Write};

/// Writes a line to standard error and ignores errors.
///
/// Standard error is a file in the container's directory. On a full disk the standard macros would panic, which would
/// end the shim and its container.
pub fn warn(message: Arguments<'_>) {
    let _ = writeln!(io::stderr(), "{message}");
}

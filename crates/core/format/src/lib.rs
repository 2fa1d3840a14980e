//! The text formats in which commands write output and read input, exactly as the docker CLI does.
//!
//! * [`Listing`]: rows as a table, as JSON, or with a Go template; [`object`] formats a single object.
//! * [`expand`]: expands the placeholders in a text, with custom values and functions, within a [`Budget`].
//! * [`error_chain`]: an error with its causes, on one line.
//! * [`log_excerpt()`]: the last lines of a log, without outer stack frames.
//! * [`SecretMask`]: quoted output without the secrets of its program.
//! * [`escape`]: control characters in a visible form.
//! * [`boolean`], [`duration`], [`size`] and [`json`]: the formats of single values.
//! * [`natural`]: the natural sort order of names.
//!
//! It converts values to text and text to values: it prints nothing, reads no clock, and depends neither on commands
//! nor on the daemon.

pub mod boolean;
pub mod duration;
pub mod escape;
pub mod json;
pub mod natural;
pub mod size;

mod error_chain;
mod listing;
mod log_excerpt;
mod secret_mask;
mod table;
mod template;
mod truncate;

pub use error_chain::error_chain;
pub use listing::{Listing, object};
pub use log_excerpt::{EXCERPT_INPUT_LINES, log_excerpt, plain_log_line};
pub use secret_mask::{SecretMask, is_secret_name};
pub use table::align_columns;
pub use template::{Budget, Error, Functions, expand};
pub use truncate::{SHORT_ID_LENGTH, abridged, capitalized, ellipsize, short_id, truncate};

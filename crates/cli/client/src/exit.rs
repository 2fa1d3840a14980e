//! The results of commands.

use std::error::Error;
use std::io;

use format::error_chain;

use crate::{Console, Context};

/// An error with an exit code of its own.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct ExitError {
    pub code: u8,
    /// The message; if it is empty, nothing is printed.
    pub message: String,
}

impl ExitError {
    /// The exit code after SIGINT, as shells report it.
    pub const INTERRUPTED: u8 = 130;

    /// Returns an error without a message, if it has already been printed, or if the exit code is that of a program.
    pub fn silent(code: u8) -> Self {
        Self { code, message: String::new() }
    }
}

/// The messages of the operations of a command that failed, one per line.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub struct Failures(Vec<String>);

/// The type in which a command returns errors of any type, such as a boxed [`Error`].
pub trait CommandError: AsRef<dyn Error + Send + Sync> + From<Failures> {}

impl<E: AsRef<dyn Error + Send + Sync> + From<Failures>> CommandError for E {}

/// Prints the error of a command, if there is one, and returns the exit code.
pub fn finish(result: Result<(), impl CommandError>, console: &mut Console) -> u8 {
    let Err(error) = result else { return 0 };
    let error: &dyn Error = error.as_ref();
    let is_closed = |error: &io::Error| error.kind() == io::ErrorKind::BrokenPipe;
    let text = error_chain(error);
    // EPIPE: the reader, such as `head`, needs no more output.
    if !text.is_empty() && !error.downcast_ref::<io::Error>().is_some_and(is_closed) {
        console.write_error_line(&if console.is_error_terminal() { without_rpc_status(&text) } else { text });
    }
    let mut causes = std::iter::successors(Some(error), |&error| error.source());
    causes.find_map(|error| error.downcast_ref::<ExitError>()).map_or(1, |exit| exit.code)
}

/// Removes the prefixes such as `rpc error: code = NotFound desc = `. The API has them for scripts that know Docker's.
fn without_rpc_status(text: &str) -> String {
    let mut parts = text.split("rpc error: code = ");
    let first = parts.next().unwrap_or_default();
    let messages = parts.map(|part| part.split_once(" desc = ").map_or(part, |(_code, message)| message));
    std::iter::once(first).chain(messages).collect()
}

/// Performs an action on each of several names. A failure does not stop the others; all failures are returned at the
/// end.
pub async fn for_each_name<T, E: CommandError>(
    context: &mut Context,
    names: &[T],
    mut operation: impl AsyncFnMut(&mut Context, &T) -> Result<(), E>,
) -> Result<(), E> {
    let mut failures = Vec::new();
    for name in names {
        if let Err(error) = operation(context, name).await {
            failures.push(error_chain(error.as_ref()));
        }
    }
    combine_failures(&failures)
}

/// Returns all failures as one error, if there are any.
pub fn combine_failures<E: From<Failures>>(failures: &[String]) -> Result<(), E> {
    if failures.is_empty() { Ok(()) } else { Err(Failures(failures.to_vec()).into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_of_grpc_is_left_out() {
        let text = "a: rpc error: code = InvalidArgument desc = bad name\nrpc error: code = Unknown desc = b";

        assert_eq!(without_rpc_status(text), "a: bad name\nb");
    }
}

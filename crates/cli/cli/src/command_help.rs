//! The help of the command line, beyond what clap derives from the arguments.
//!
//! * [`add_to`] sorts the commands of the first page into [`GROUPS`], and adds the [`examples()`].
//! * [`reference`] writes the whole help as Markdown.
//!
//! It knows commands by name only. The tests of `drover` compare these names and the examples with the real commands.

mod examples;
mod groups;
mod reference;
mod service_flags;

pub use examples::examples;
pub use groups::GROUPS;
pub use reference::reference;

/// Adds the first page, the headings of flags and the examples to the definition of the program.
pub fn add_to(program: clap::Command) -> clap::Command {
    let template = groups::help_template(&program);
    examples::add_below(service_flags::add_headings(program), "").help_template(template)
}

//! Shell completion of commands, flags and the names of objects.
//!
//! * [`script`] returns the script of a shell. It calls `drover __complete -- WORD...`, which prints a candidate per
//!   line, or fails if the shell should complete files.
//! * [`Request`] finds what the last word stands for, and returns its candidates.
//!
//! It knows few commands by name: the kind of an object follows from the value name of its argument, such as `SERVICE`.
//! The dynamic completion of `clap_complete` is not used, since it is unstable, and its completers do not see `--host`.

mod kind;
mod names;
mod request;

pub use clap_complete::Shell;
pub use request::Request;

/// Returns the completion script of a shell. Those of bash, zsh and fish complete the names of objects.
pub fn script(shell: Shell, program: impl FnOnce() -> clap::Command) -> Vec<u8> {
    match shell {
        Shell::Bash => include_bytes!("../scripts/drover.bash").to_vec(),
        Shell::Zsh => include_bytes!("../scripts/drover.zsh").to_vec(),
        Shell::Fish => include_bytes!("../scripts/drover.fish").to_vec(),
        _ => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut program(), "drover", &mut script);
            script
        }
    }
}

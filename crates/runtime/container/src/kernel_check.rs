//! Checks the kernel of the host when the daemon starts, so that a missing feature is reported by name, and not by the
//! error of a system call.
//!
//! [`Kernel::read`] reads the state of the kernel, and [`Kernel::check`] decides. Nothing is loaded or changed.

mod features;
mod kernel;

pub use kernel::Kernel;

/// `mount_setattr(2)`, by which the mounts of every container get their flags, is the newest system call that has no
/// fallback.
const VERSION_MIN: (u32, u32) = (5, 12);

/// The kernel is too old to run any container.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "Linux {release} is too old: containers need {}.{} or newer, for mount_setattr(2); install a newer kernel",
    VERSION_MIN.0,
    VERSION_MIN.1
)]
pub struct TooOld {
    release: String,
}

impl Kernel {
    /// Returns a warning for each missing feature, with its consequence.
    pub fn check(&self) -> Result<Vec<String>, TooOld> {
        if version(&self.release).is_some_and(|version| version < VERSION_MIN) {
            return Err(TooOld { release: self.release.clone() });
        }
        Ok(features::missing(self))
    }
}

/// Returns the major and minor version of a release such as `6.1.0-37-amd64`.
fn version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernels_before_the_minimum_are_refused() {
        for (release, is_refused) in [
            ("4.18.0-553.el8_10.x86_64", true),
            ("5.4.0-216-generic", true),
            ("5.10.0-35-amd64", true),
            ("5.12.0", false),
            ("5.14.0-503.el9.x86_64", false),
            ("6.1.141-165.249.amzn2023.x86_64", false),
            ("7.0-rc1", false),
            ("", false),
        ] {
            let kernel = Kernel { release: release.to_owned(), ..Kernel::default() };

            assert_eq!(kernel.check().is_err(), is_refused, "{release}");
        }
    }
}

//! Optimistic concurrency control of specs.

use model::{Meta, Version};

use crate::{Error, error::ErrorKind};

/// Refuses the replacement of a spec that was changed after the version that the user has read. Changes of other
/// fields by the cluster itself do not conflict. In Swarm they do, so that an update right after another one fails.
pub(crate) fn check(read_version: Version, meta: &Meta, spec_based_on: Version) -> Result<(), Error> {
    if spec_based_on < read_version && read_version <= meta.version {
        Ok(())
    } else {
        Err(Error::new(ErrorKind::OutOfSequence, "update out of sequence"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_spec_change_outdates_a_version() {
        // Each case: the version the spec was based on, the object's version, and the accepted versions.
        let cases = [(0, 5, 1..=5), (7, 8, 8..=8), (7, 12, 8..=12)];

        for (based_on, latest, accepted_versions) in cases {
            let meta = Meta { version: Version(latest), ..Meta::default() };
            for read_version in 0..15 {
                let outcome = check(Version(read_version), &meta, Version(based_on));

                assert_eq!(
                    outcome.is_ok(),
                    accepted_versions.contains(&read_version),
                    "{read_version} of {latest}, based on {based_on}"
                );
            }
        }
    }
}

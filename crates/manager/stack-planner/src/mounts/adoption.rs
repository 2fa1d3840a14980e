//! The adoption of data that a node has at the source of a project volume.

use super::conversion::{Converter, VolumeRoot};

impl Converter<'_, '_> {
    pub(super) fn adopt(&mut self, _roots: &[VolumeRoot<'_>]) {}
}

//! Backups: their target, the policies of volumes, and the status of each subject.

pub(crate) mod policy;
pub(crate) mod record;
pub(crate) mod target;

#[cfg(test)]
mod tests;

//! The features that are stored in labels.

pub(crate) mod cluster;
pub(crate) mod container;
pub(crate) mod dependency;
pub(crate) mod fencing;
pub(crate) mod port;
pub(crate) mod routes;

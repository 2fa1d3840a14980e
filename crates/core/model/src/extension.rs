//! Extensions: the features that are stored in `drover.*` labels, as typed values. The crate `label` lists them.

pub(crate) mod acme;
pub(crate) mod autoscale;
pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod container;
mod cronjob;
pub(crate) mod definitions;
pub(crate) mod dependency;
pub(crate) mod error;
pub(crate) mod fencing;
pub(crate) mod host_directories;
pub(crate) mod host_ip;
pub(crate) mod job_schedule;
pub(crate) mod port;
mod reader;
pub(crate) mod routes;
pub(crate) mod service;
pub(crate) mod silence;
pub(crate) mod task;
pub(crate) mod traffic;
pub(crate) mod webhook;

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use crate::{LabelError, Labels};
use reader::Reader;

/// The typed values of the labels of one kind of object.
pub trait Extensions {
    const OBJECT: label::Object;

    fn read(reader: &mut Reader<'_>) -> Self;
}

/// Labels together with their extensions `E`. Each change parses them again, so that the two cannot disagree.
///
/// Parsing never fails, since an earlier release may have stored any text: an invalid label counts as absent, and
/// [`Self::validate`] returns its error.
pub struct ParsedLabels<E>(Arc<Parsed<E>>);

struct Parsed<E> {
    labels: Labels,
    extensions: E,
    error: Option<LabelError>,
}

impl<E: Extensions> ParsedLabels<E> {
    pub fn extensions(&self) -> &E {
        &self.0.extensions
    }

    /// Returns the error of the first invalid label.
    pub fn validate(&self) -> Result<(), LabelError> {
        self.0.error.clone().map_or(Ok(()), Err)
    }

    /// Returns a copy of the names and texts.
    pub fn to_map(&self) -> Labels {
        self.0.labels.clone()
    }

    /// Changes the labels, and parses them again.
    pub fn edit<T>(&mut self, edit: impl FnOnce(&mut Labels) -> T) -> T {
        let mut labels = self.to_map();
        let result = edit(&mut labels);
        *self = labels.into();
        result
    }

    /// Sets a label, and returns its previous text.
    pub fn insert(&mut self, name: String, text: String) -> Option<String> {
        self.edit(|labels| labels.insert(name, text))
    }
}

impl<E: Extensions> From<Labels> for ParsedLabels<E> {
    fn from(labels: Labels) -> Self {
        let mut reader = Reader { labels: &labels, error: None };
        let extensions = E::read(&mut reader);
        Self(Arc::new(Parsed { error: reader.error, labels, extensions }))
    }
}

impl<E: Extensions> FromIterator<(String, String)> for ParsedLabels<E> {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(labels: I) -> Self {
        Labels::from_iter(labels).into()
    }
}

impl<E: Extensions> Default for ParsedLabels<E> {
    fn default() -> Self {
        Labels::new().into()
    }
}

impl<E> Deref for ParsedLabels<E> {
    type Target = Labels;

    fn deref(&self) -> &Labels {
        &self.0.labels
    }
}

impl<E> Clone for ParsedLabels<E> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<E> PartialEq for ParsedLabels<E> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.labels == other.0.labels
    }
}

impl<E> Eq for ParsedLabels<E> {}

impl<E> fmt::Debug for ParsedLabels<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.labels.fmt(f)
    }
}

#[cfg(test)]
mod tests;

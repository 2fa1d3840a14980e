//! Reading of labels that continues after errors.

use label::Label;

use crate::{LabelError, Labels};

/// The labels of an object while they are parsed, and the first error in them.
pub struct Reader<'l> {
    pub(super) labels: &'l Labels,
    pub(super) error: Option<LabelError>,
}

impl Reader<'_> {
    /// Returns the value of a label, unless it is absent or invalid. The error names its type in the catalogue.
    pub(super) fn value<T>(&mut self, label: &'static Label, parse: fn(&str) -> Option<T>) -> Option<T> {
        self.parse(label, |text| parse(text).ok_or_else(|| LabelError::value(label, label.name, text)))
    }

    /// Returns a boolean, which is `false` by default.
    pub(super) fn boolean(&mut self, label: &'static Label) -> bool {
        self.value(label, label::value::boolean).unwrap_or(false)
    }

    /// Returns the value of a label whose parser has errors of its own.
    pub(super) fn parse<T>(
        &mut self,
        label: &Label,
        parse: impl FnOnce(&str) -> Result<T, LabelError>,
    ) -> Option<T> {
        self.record(parse(label.text_in(self.labels)?))
    }

    /// Returns the value of a result, or records its error.
    pub(super) fn record<T>(&mut self, result: Result<T, LabelError>) -> Option<T> {
        result.map_err(|error| self.error.get_or_insert(error)).ok()
    }
}

//! Reads the labels of routers, services and middlewares, and collects their errors.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use super::{TraefikError, support};
use crate::{Error, ROUTES_BYTES_MAX, Reason, values};

/// The limit of labels that one error names.
const ERRORS_MAX: usize = 100;

/// The memory that rules and chains may still expand to.
pub(super) struct MemoryBudget(Cell<usize>);

/// What all labels of one service share.
pub(super) struct Reader {
    pub(super) memory_budget: MemoryBudget,
    errors: RefCell<Vec<Error>>,
}

/// The labels of one router, service or middleware. Each is removed when it is read, and the rest is refused.
pub(super) struct Object<'r> {
    pub(super) reader: &'r Reader,
    /// The common beginning of the labels.
    prefix: String,
    /// The labels and their values, by what follows the prefix, in lower case.
    options: BTreeMap<String, (&'r str, &'r str)>,
}

impl MemoryBudget {
    pub(super) fn deduct(&self, size_bytes: usize) -> Result<(), Reason> {
        let before = self.0.replace(self.0.get().saturating_sub(size_bytes));
        if size_bytes > before { Err(Reason::OptionsTooLarge) } else { Ok(()) }
    }
}

impl Reader {
    pub(super) fn new() -> Self {
        // A middleware counts for its definition, and again for its routers.
        Self { memory_budget: MemoryBudget(Cell::new(2 * ROUTES_BYTES_MAX)), errors: RefCell::default() }
    }

    pub(super) fn refuse(&self, label: &str, reason: impl Into<Reason>) {
        if !self.has_given_up() {
            self.errors.borrow_mut().push(Error::new(label, reason));
        }
    }

    pub(super) fn check<T>(&self, label: &str, result: Result<T, Reason>) -> Option<T> {
        result.map_err(|reason| self.refuse(label, reason)).ok()
    }

    /// Returns `true` if further errors would be too many, or follow from the last one.
    fn has_given_up(&self) -> bool {
        let errors = self.errors.borrow();
        errors.len() == ERRORS_MAX || errors.last().is_some_and(|last| last.reason == Reason::OptionsTooLarge)
    }

    pub(super) fn finish(self) -> Result<(), Error> {
        let mut errors = self.errors.into_inner().into_iter();
        errors.next().map_or(Ok(()), |first| Err(Error { further: errors.collect(), ..first }))
    }
}

impl<'r> Object<'r> {
    pub(super) fn new(reader: &'r Reader, prefix: &str) -> Self {
        Self { reader, prefix: prefix.to_owned(), options: BTreeMap::new() }
    }

    pub(super) fn insert(&mut self, option: &str, label: &'r str, value: &'r str) {
        // Of two spellings, the one that is dropped may be the one that restricts access.
        let other = self.options.insert(option.to_owned(), (label, value));
        if other.is_some_and(|(_, other)| other != value) {
            self.reader.refuse(label, TraefikError::RepeatedLabel);
        }
    }

    /// Returns the name as the first label spells it.
    pub(super) fn name(&self) -> &str {
        self.prefix.rsplit('.').nth(1).unwrap_or_default()
    }

    pub(super) fn label(&self, option: &str) -> String {
        format!("{}{option}", self.prefix)
    }

    /// Returns the value of an option as it is, and leaves it to be read.
    pub(super) fn peek(&self, option: &str) -> Option<&'r str> {
        self.options.get(option).map(|(_, value)| *value)
    }

    pub(super) fn has_section(&self, section: &str) -> bool {
        self.options.keys().any(|option| option.split('.').next() == Some(section))
    }

    /// Returns the value of an option; `None` if it is absent or invalid.
    pub(super) fn take<T>(
        &mut self,
        option: &str,
        parse: impl FnOnce(&'r str) -> Result<T, Reason>,
    ) -> Option<T> {
        let (label, value) = self.options.remove(option).filter(|_| !self.reader.has_given_up())?;
        self.reader.check(label, parse(value.trim()))
    }

    pub(super) fn require<T>(
        &mut self,
        option: &str,
        parse: impl FnOnce(&'r str) -> Result<T, Reason>,
    ) -> Option<T> {
        if self.peek(option).is_none() {
            self.reader.refuse(&self.label(option), TraefikError::Missing);
        }
        self.take(option, parse)
    }

    pub(super) fn flag(&mut self, option: &str) -> bool {
        self.take(option, values::go_boolean).unwrap_or(false)
    }

    /// Accepts an option with the values that describe what the proxy does anyway. Returns `true` if it has one.
    pub(super) fn accept(&mut self, option: &str, supported: &'static [&'static str]) -> bool {
        let accepted = self.take(option, |text| {
            let boolean = values::go_boolean(text).ok().map(|it| it.to_string());
            let is_supported = supported.contains(&boolean.as_deref().unwrap_or(text));
            if is_supported { Ok(()) } else { Err(TraefikError::OtherValue { supported }.into()) }
        });
        accepted.is_some()
    }

    /// Reads the options that begin with a text. `parse` gets the rest of each label as it was written, and its value.
    pub(super) fn take_all<T>(
        &mut self,
        start: &str,
        parse: impl Fn(&str, &str) -> Result<T, Reason>,
    ) -> Vec<T> {
        let mut items = Vec::new();
        self.options.retain(|option, (label, value)| {
            let Some(name) = option.strip_prefix(start) else { return true };
            items.extend(self.reader.check(label, parse(&label[label.len() - name.len()..], value)));
            false
        });
        items
    }

    /// Refuses the options that were not read.
    pub(super) fn finish(self) {
        for (option, (label, _)) in self.options {
            self.reader.refuse(label, support::refusal(&option));
        }
    }
}

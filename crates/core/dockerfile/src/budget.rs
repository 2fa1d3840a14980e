//! The limits of one build: eight lines of `ENV A=$A$A…` expand to more than a machine has memory.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::error::ErrorKind;

/// The maximum number of instructions in a file, and of those that a build executes, including `ONBUILD` triggers.
pub(crate) const INSTRUCTIONS_MAX: usize = 10_000;

/// Something that a build uses up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    Instructions,
    /// The arguments of instructions, except for commands.
    Arguments,
    /// The bytes that variables are replaced with.
    VariableBytes,
    /// The comparisons of characters for patterns such as `${name#pattern}`.
    PatternSteps,
    /// The bytes of the patterns of `--exclude`, whose compiled form is a hundred times as large.
    ExcludeBytes,
    /// The ports of `EXPOSE`, after the expansion of ranges.
    Ports,
}

impl Resource {
    const COUNT: usize = Self::Ports as usize + 1;

    /// Returns the limit for one build.
    pub fn limit(self) -> usize {
        match self {
            Self::Instructions => INSTRUCTIONS_MAX,
            Self::Arguments => 50_000,
            Self::VariableBytes => 8 << 20,
            Self::PatternSteps => 50_000_000,
            Self::ExcludeBytes => 256 << 10,
            // All ports of TCP, UDP and SCTP.
            Self::Ports => 200_000,
        }
    }

    /// Returns the unit of the limit with a remedy, for messages.
    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::Instructions => "instructions; join them, or move them into a script",
            Self::Arguments => "arguments of instructions; use wildcards or a script",
            Self::VariableBytes => "bytes of variables; keep long texts in files",
            Self::PatternSteps => "steps for patterns in variables; use shorter patterns or values",
            Self::ExcludeBytes => "bytes of --exclude; use .dockerignore",
            Self::Ports => "exposed ports; name each range once",
        }
    }
}

/// The amounts that a build has used.
#[derive(Debug, Default)]
pub(crate) struct Budget([AtomicUsize; Resource::COUNT]);

impl Budget {
    /// Deducts an amount, or returns an error if the limit is exceeded.
    pub(crate) fn deduct(&self, resource: Resource, amount: usize) -> Result<(), ErrorKind> {
        // An amount above the limit has the same effect at any size, and the sum cannot overflow.
        let amount = amount.min(resource.limit() + 1);
        let used = self.0[resource as usize].fetch_add(amount, Ordering::Relaxed) + amount;
        if used > resource.limit() { Err(ErrorKind::Limit(resource)) } else { Ok(()) }
    }
}

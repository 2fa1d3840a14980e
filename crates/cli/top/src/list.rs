//! The lists and their columns.

use Content::{Name, Number, Text, Word};

/// A list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, strum::IntoStaticStr)]
pub(crate) enum List {
    Problems,
    Nodes,
    #[default]
    Services,
    Tasks,
    Stacks,
    Routes,
}

/// The content of a column, which determines what happens if it does not fit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    /// Shortened in the middle, since names tend to differ at their ends.
    Name,
    /// Shortened at the end.
    Text,
    /// Never shortened.
    Word,
    /// Never shortened, and aligned to the right.
    Number,
}

/// The heading of a column, its content, and its rank. A narrow terminal omits the highest ranks.
pub(crate) type Column = (&'static str, Content, u8);

const STATE: Column = ("STATE", Word, 1);
const REPLICAS: Column = ("REPLICAS", Number, 2);
const RESTARTS: Column = ("RESTARTS", Number, 3);
const MEMORY: Column = ("MEMORY", Number, 4);
const CPU: Column = ("CPU", Number, 5);
const REQUEST_RATE: Column = ("REQ/S", Number, 6);
const P99: Column = ("P99", Number, 6);
const STATUSES: Column = ("STATUSES", Text, 6);
const NET_IN: Column = ("NET IN", Number, 8);
const NET_OUT: Column = ("NET OUT", Number, 8);

impl List {
    /// All lists. The index of each is its key.
    pub const ALL: [Self; 6] =
        [Self::Problems, Self::Nodes, Self::Services, Self::Tasks, Self::Stacks, Self::Routes];

    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the columns. The first has the name of the object, and the second its state.
    pub fn columns(self) -> &'static [Column] {
        match self {
            Self::Problems => {
                &[("OBJECT", Name, 0), ("SEVERITY", Word, 1), ("AGE", Number, 3), ("CAUSE", Text, 2)]
            }
            Self::Nodes => &[
                ("NODE", Name, 0),
                STATE,
                ("ROLE", Word, 2),
                ("TASKS", Number, 3),
                CPU,
                MEMORY,
                NET_IN,
                NET_OUT,
            ],
            Self::Services => &[
                ("SERVICE", Name, 0),
                STATE,
                REPLICAS,
                RESTARTS,
                CPU,
                MEMORY,
                NET_IN,
                NET_OUT,
                REQUEST_RATE,
                P99,
                STATUSES,
                ("IMAGE", Name, 7),
            ],
            Self::Tasks => &[
                ("TASK", Name, 0),
                STATE,
                ("NODE", Name, 2),
                RESTARTS,
                CPU,
                MEMORY,
                NET_IN,
                NET_OUT,
                ("ERROR", Text, 4),
            ],
            Self::Stacks => {
                &[("STACK", Name, 0), STATE, ("SERVICES", Number, 2), RESTARTS, CPU, MEMORY, NET_IN, NET_OUT]
            }
            Self::Routes => &[
                ("URL", Name, 0),
                ("STATUS", Text, 1),
                ("SERVICE", Name, 2),
                ("PORT", Number, 3),
                ("EXPIRES", Word, 4),
                REQUEST_RATE,
                P99,
                STATUSES,
            ],
        }
    }

    /// Returns the keys that concern a row.
    pub fn keys(self) -> &'static str {
        match self {
            Self::Problems => "Enter evidence and remedy",
            Self::Nodes => "Enter tasks · w why · i inspect · D drain · A activate",
            Self::Services => {
                "Enter tasks · w why · l log · e shell · i inspect · c scale · R restart · B roll back · X remove"
            }
            Self::Tasks => "w why · l log · e shell · i inspect · c scale",
            Self::Stacks => "Enter services · w why · i revisions",
            Self::Routes => "Enter tasks · w why · l log",
        }
    }
}

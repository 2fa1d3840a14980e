//! The ways in which a step can fail.

use std::collections::BTreeSet;
use std::time::Duration;

use super::visitors::Store;

/// A breach of the contract.
#[derive(Debug)]
pub enum Violation {
    NotServed(String),
    MissingReplicas { expected: usize, serving: usize },
    BadReleaseSucceeded,
    CommandDidNotEnd,
    WrongHistory { outcomes: String },
    WrongVersion { file: &'static str, expected: u32, served: Option<u32> },
    WrongPages { expected: BTreeSet<u32>, served: BTreeSet<u32> },
    NotRefused { cause: &'static str },
    LostData { view: String, ids: Vec<u32> },
    NotRestored(Store),
    KeptImageUnreported,
    SecondDatabase,
    CommandFailed { stderr: String },
    LostRequests { count: usize, first: String },
    LongGap(Duration),
    Unreported,
    FalseAlarm(String),
    NoCommand(String),
}

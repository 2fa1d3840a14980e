//! The optional last entry of an archive. It has one letter for each other entry, in the order of their paths.

use engine_json::GitStatus;

pub(crate) const NAME: &str = "git-status";

pub(crate) fn encode(status: GitStatus) -> u8 {
    match status {
        GitStatus::Tracked => b't',
        GitStatus::Untracked => b'u',
        GitStatus::Ignored => b'i',
    }
}

pub(crate) fn decode(letter: u8) -> Option<GitStatus> {
    [GitStatus::Tracked, GitStatus::Untracked, GitStatus::Ignored]
        .into_iter()
        .find(|it| encode(*it) == letter)
}

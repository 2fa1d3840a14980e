//! Merges the appends of one round. Raft creates one per follower for each group of proposals and each commit; its own
//! `batch_append` has no limit of size.

use raft::eraftpb::{Message, MessageType};

/// Merges each append into the previous message to its member, if it continues that one and their entries have at most
/// `bytes_max` together.
pub(super) fn coalesce_appends(messages: Vec<Message>, bytes_max: usize) -> Vec<Message> {
    let mut merged: Vec<(Message, usize)> = Vec::new();
    for mut message in messages {
        let bytes: usize = message.entries.iter().map(|entry| entry.data.len()).sum();
        match merged.iter_mut().rfind(|(previous, _)| previous.to == message.to) {
            Some((previous, total)) if continues(previous, &message) && *total + bytes <= bytes_max => {
                *total += bytes;
                previous.commit = message.commit;
                message.take_entries().into_iter().for_each(|entry| previous.entries.push(entry));
            }
            Some(_) | None => merged.push((message, bytes)),
        }
    }
    merged.into_iter().map(|(message, _)| message).collect()
}

fn continues(previous: &Message, next: &Message) -> bool {
    previous.msg_type == MessageType::MsgAppend
        && next.msg_type == MessageType::MsgAppend
        && previous.term == next.term
        && previous.index + previous.entries.len() as u64 == next.index
}

#[cfg(test)]
mod tests {
    use raft::eraftpb::Entry;

    use super::*;

    /// Returns an append of `count` entries of ten bytes that follow the entry `index`.
    fn append(to: u64, index: u64, count: u64, commit: u64) -> Message {
        let entry = |index| Entry { index, data: vec![0; 10].into(), ..Entry::default() };
        let entries = (index + 1..=index + count).map(entry).collect();
        Message { msg_type: MessageType::MsgAppend, to, index, entries, commit, ..Message::default() }
    }

    #[test]
    fn consecutive_appends_become_one_for_each_member() {
        let messages = vec![append(2, 5, 0, 4), append(3, 5, 1, 4), append(2, 5, 2, 4), append(3, 6, 1, 5)];

        assert_eq!(coalesce_appends(messages, 100), [append(2, 5, 2, 4), append(3, 5, 2, 5)]);
    }

    #[test]
    fn other_appends_stay_apart() {
        let heartbeat = Message { msg_type: MessageType::MsgHeartbeat, to: 2, ..Message::default() };
        for (case, messages) in [
            ("gap", vec![append(2, 5, 1, 0), append(2, 7, 1, 0)]),
            ("repetition", vec![append(2, 5, 1, 0), append(2, 5, 1, 0)]),
            ("size", vec![append(2, 5, 6, 0), append(2, 11, 5, 0)]),
            ("term", vec![append(2, 5, 1, 0), Message { term: 2, ..append(2, 6, 1, 0) }]),
            ("order", vec![append(2, 5, 1, 0), heartbeat, append(2, 6, 1, 0)]),
        ] {
            assert_eq!(coalesce_appends(messages.clone(), 100), messages, "{case}");
        }
    }
}

//! The encoding of Raft log entries: a batch of changes, with the time at which it was proposed.

use std::collections::BTreeMap;
use std::sync::Arc;

use format_version::NewerFormat;
use model::{FormatVersion, Revision, ServiceSpec, Timestamp};
use prost::Message;
use store::{Change, Object, View};

use crate::field::{convert_list, convert_message, to_messages};
use crate::{Error, pb, spec_reference};

/// A batch of changes, which every manager applies deterministically.
#[derive(Debug, Clone, PartialEq)]
pub struct LogEntry {
    /// The proposer's clock, which every manager uses as the time of the changes.
    pub at: Timestamp,
    /// The active format that the proposer knew. A manager of a lower version stops before the entry.
    pub format: FormatVersion,
    /// Applied atomically.
    pub changes: Vec<Change>,
}

/// Encodes an entry. Its services refer to the revisions of the entry, and to those of the view.
pub fn encode(entry: &LogEntry, view: &View) -> Vec<u8> {
    let mut message = pb::LogEntry::from(entry);
    let mut written = BTreeMap::new();
    for change in &entry.changes {
        if let Change::Put(Object::Revision(revision)) = change {
            written.insert(revision.id, &**revision);
        }
    }
    for object in written_objects(&mut message) {
        spec_reference::insert(object, |id| written.get(&id).copied().or(view.revision(id).map(Arc::as_ref)));
    }
    message.encode_to_vec()
}

/// Returns the maximum encoded size of a change within an entry, in bytes.
pub fn size_of(change: &Change) -> usize {
    // Includes the field's tag and length prefix.
    pb::Change::from(change).encoded_len() + 8
}

/// Returns the encoded size of a spec, in bytes.
pub fn size_of_spec(spec: &ServiceSpec) -> usize {
    pb::ServiceSpec::from(spec).encoded_len()
}

/// Returns an error if an entry requires a later release, without decoding its changes.
pub fn check_format(bytes: &[u8]) -> Result<(), NewerFormat> {
    let header = pb::LogEntryHeader::decode(bytes).unwrap_or_default();
    FormatVersion::new(header.format_version).check().map(drop)
}

/// Returns `true` if an entry deletes an object, or has a task removed.
pub fn has_removal(bytes: &[u8]) -> bool {
    let is_removal = |kind: pb::change::Kind| match kind {
        pb::change::Kind::Delete(_) => true,
        pb::change::Kind::Put(object) => {
            matches!(object.kind, Some(pb::object::Kind::Task(task)) if task.desired_state() == pb::TaskState::Remove)
        }
    };
    pb::LogEntry::decode(bytes)
        .is_ok_and(|entry| entry.changes.into_iter().filter_map(|it| it.kind).any(is_removal))
}

/// Decodes an entry that is to be applied to this view.
pub fn decode(bytes: &[u8], view: &View) -> Result<LogEntry, Error> {
    let mut entry =
        pb::LogEntry::decode(bytes).map_err(|source| Error::Decode { what: "log entry", source })?;
    FormatVersion::new(entry.format_version).check()?;
    let mut written = BTreeMap::new();
    for object in written_objects(&mut entry) {
        if let Some(pb::object::Kind::Revision(revision)) = &object.kind {
            let revision: Revision = convert_message(pb::Revision::clone(revision), "revision")?;
            written.insert(revision.id, revision);
        }
    }
    for object in written_objects(&mut entry) {
        spec_reference::resolve(object, |id| written.get(&id).or(view.revision(id).map(Arc::as_ref)))?;
    }
    entry.try_into()
}

fn written_objects(entry: &mut pb::LogEntry) -> impl Iterator<Item = &mut pb::Object> {
    entry.changes.iter_mut().filter_map(|change| match change.kind.as_mut()? {
        pb::change::Kind::Put(object) => Some(object),
        pb::change::Kind::Delete(_) => None,
    })
}

impl From<&LogEntry> for pb::LogEntry {
    fn from(entry: &LogEntry) -> Self {
        let LogEntry { at, format, changes } = entry;
        Self { at: at.0, changes: to_messages(changes), format_version: format.number() }
    }
}

impl TryFrom<pb::LogEntry> for LogEntry {
    type Error = Error;

    fn try_from(entry: pb::LogEntry) -> Result<Self, Error> {
        let pb::LogEntry { at, changes, format_version } = entry;
        let format = FormatVersion::new(format_version).check()?;
        Ok(Self { at: Timestamp(at), format, changes: convert_list(changes, "changes")? })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;

    use super::*;
    use crate::samples;

    /// Field 1000 with the value 1, which no message has.
    const UNKNOWN_FIELD: [u8; 3] = [0xc0, 0x3e, 0x01];

    fn encode(entry: &LogEntry) -> Vec<u8> {
        super::encode(entry, &View::default())
    }

    fn decode(bytes: &[u8]) -> Result<LogEntry, Error> {
        super::decode(bytes, &View::default())
    }

    fn one_task() -> pb::Task {
        let task = samples::task().new_tree(&mut TestRunner::deterministic()).unwrap().current();
        pb::Task::from(&task)
    }

    /// Decodes an entry that puts this task, and expects this error message.
    fn check_refused(task: pb::Task, expected_error: &str) {
        let object = pb::Object { kind: Some(pb::object::Kind::Task(task)) };
        let change = pb::Change { kind: Some(pb::change::Kind::Put(object)) };
        let entry = pb::LogEntry { at: 1, changes: vec![change], format_version: 1 };

        let refused = decode(&entry.encode_to_vec()).unwrap_err();

        assert_eq!(refused.to_string(), expected_error);
    }

    #[test]
    fn unknown_values_are_named_in_the_error() {
        let at = "changes[0].put.task";
        check_refused(
            pb::Task { desired_state: 7, ..one_task() },
            &format!("{at}.desired_state: the value 7 is unknown"),
        );
        let port = pb::PortSpec { target: 70_000, protocol: 1, mode: 1, ..pb::PortSpec::default() };
        let status = |ports| Some(pb::TaskStatus { ports, ..one_task().status.unwrap() });
        check_refused(
            pb::Task { status: status(vec![port.clone()]), ..one_task() },
            &format!("{at}.status.ports[0].target: 70000 is too large"),
        );
        check_refused(
            pb::Task { status: status(vec![pb::PortSpec { protocol: 0, ..port }]), ..one_task() },
            &format!("{at}.status.ports[0].protocol: the value 0 is unknown"),
        );
        let missing = "is missing, or is of a kind that this version does not know";
        check_refused(pb::Task { service: None, ..one_task() }, &format!("{at}.service: {missing}"));
        let entry = pb::LogEntry { at: 1, changes: vec![pb::Change { kind: None }], format_version: 1 };
        assert_eq!(
            decode(&entry.encode_to_vec()).unwrap_err().to_string(),
            format!("changes[0].kind: {missing}")
        );
    }

    #[test]
    fn entry_of_a_later_release_names_its_version_whatever_its_changes_are() {
        let mut bytes = pb::LogEntry { at: 1, changes: Vec::new(), format_version: 99 }.encode_to_vec();
        assert!(matches!(decode(&bytes), Err(Error::Format(_))));
        // A change that is no valid message.
        bytes.extend([0x12, 0x01, 0xff]);

        assert_eq!(check_format(&bytes), Err(NewerFormat { required: FormatVersion::new(99) }));
    }

    #[test]
    fn durations_and_subnets_are_validated() {
        let invalid_duration =
            std::time::Duration::try_from(pb::Duration { seconds: 1, nanoseconds: 1_000_000_000 });
        let subnet = model::Subnet::try_from(pb::Subnet { base: 0, prefix: 33 });
        let address = model::NodeStatus::try_from(pb::NodeStatus {
            state: 1,
            message: String::new(),
            address: vec![1, 2, 3].into(),
            restart_deadline: None,
        });

        assert_eq!(invalid_duration.unwrap_err().to_string(), "nanoseconds: 1000000000 is a second or more");
        assert_eq!(subnet.unwrap_err().to_string(), "prefix: 33 is more than 32");
        assert_eq!(address.unwrap_err().to_string(), "address: 3 bytes are not an address");
    }

    #[test]
    fn secrets_are_not_printed() {
        let root = pb::RootCa { certificate_pem: "public".into(), key_pem: "hidden".into() };
        let tokens = pb::JoinTokens { worker: "hidden".into(), manager: "hidden".into() };
        let secret = pb::Secret { content: "hidden".into(), ..pb::Secret::default() };

        let output = format!("{root:?} {tokens:?} {secret:?}");

        assert!(output.contains("public") && !output.contains("hidden"), "{output}");
    }

    proptest! {
        #[test]
        fn every_entry_round_trips(entry in samples::entry()) {
            let bytes = encode(&entry);

            prop_assert_eq!(encode(&decode(&bytes).unwrap()), bytes.clone());
            prop_assert_eq!(decode(&bytes).unwrap(), entry);
        }

        #[test]
        fn fields_of_later_versions_are_skipped(task in samples::task()) {
            let mut object = pb::Object::from(&store::Object::from(task.clone())).encode_to_vec();
            object.extend(UNKNOWN_FIELD);
            let mut inner = pb::Task::from(&task).encode_to_vec();
            inner.extend(UNKNOWN_FIELD);

            let decoded = pb::Object::decode(object.as_slice()).unwrap();
            let decoded_inner = pb::Task::decode(inner.as_slice()).unwrap();

            prop_assert_eq!(store::Object::try_from(decoded).unwrap(), task.clone().into());
            prop_assert_eq!(model::Task::try_from(decoded_inner).unwrap(), task);
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in any::<Vec<u8>>()) {
            let _ = decode(&bytes);
        }

        #[test]
        fn decoding_corrupt_bytes_does_not_panic(
            entry in samples::entry(), index in any::<prop::sample::Index>(), damage in any::<u8>(),
        ) {
            let mut bytes = encode(&entry);
            if !bytes.is_empty() {
                let index = index.index(bytes.len());
                bytes[index] ^= damage;
                let _ = decode(&bytes);
                let _ = decode(&bytes[..index]);
            }
        }
    }
}

//! The encoding of snapshots: a header, then one object after the other, so that neither side needs a second copy of
//! all objects.

pub mod envelope;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{FormatVersion, Revision, RevisionId};
use prost::Message;
use store::{Object, View};

use crate::{Error, pb, spec_reference};

/// The estimated encoded size of an object; most are tasks of about 200 bytes.
const BYTES_PER_OBJECT: usize = 224;

/// Encodes all objects of the view.
pub fn encode(view: &View) -> Vec<u8> {
    let count = view.object_count();
    let mut bytes = Vec::with_capacity(BYTES_PER_OBJECT.saturating_mul(count));
    let version = view.format();
    let header = pb::SnapshotHeader {
        format: version.number(),
        index: view.index(),
        object_count: count as u64,
        format_version: version.number(),
    };
    append(&header, &mut bytes);
    // Revisions precede the services that refer to them.
    let others = view.objects().filter(|object| !matches!(object, Object::Revision(_)));
    for object in view.revisions().cloned().map(Object::Revision).chain(others) {
        let mut message = pb::Object::from(&object);
        spec_reference::insert(&mut message, |id| view.revision(id).map(Arc::as_ref));
        append(&message, &mut bytes);
    }
    bytes
}

/// Decodes a view, whose objects keep their version and timestamps.
pub fn decode(bytes: &[u8]) -> Result<View, Error> {
    let mut rest = bytes;
    let header = pb::SnapshotHeader::decode_length_delimited(&mut rest)
        .map_err(|source| Error::Decode { what: "snapshot header", source })?;
    let pb::SnapshotHeader { format, index, object_count, format_version } = header;
    if format == 0 {
        return Err(Error::field("format", "is missing"));
    }
    FormatVersion::new(format.max(format_version)).check()?;
    let mut objects = Objects { rest, read: 0, failure: None, revisions: BTreeMap::new() };
    let view = View::restore(index, &mut objects);
    let Objects { rest: _, read, failure, revisions: _ } = objects;
    if let Some(failure) = failure {
        return Err(failure);
    }
    let view = view.map_err(Error::Inconsistent)?;
    if read != object_count {
        return Err(Error::Length { what: "snapshot", found: read, expected: object_count });
    }
    Ok(view)
}

fn append(message: &impl Message, bytes: &mut Vec<u8>) {
    message.encode_length_delimited(bytes).expect("a vector grows as needed");
}

/// Iterates over the objects after the header, and stops at the first decoding error.
struct Objects<'a> {
    rest: &'a [u8],
    read: u64,
    failure: Option<Error>,
    revisions: BTreeMap<RevisionId, Arc<Revision>>,
}

impl Objects<'_> {
    fn read(&mut self) -> Result<Object, Error> {
        let mut object = pb::Object::decode_length_delimited(&mut self.rest)
            .map_err(|source| Error::Decode { what: "object of a snapshot", source })?;
        spec_reference::resolve(&mut object, |id| self.revisions.get(&id).map(Arc::as_ref))?;
        object.try_into().map_err(|error: Error| error.within(&format!("objects[{}]", self.read)))
    }
}

impl Iterator for Objects<'_> {
    type Item = Object;

    fn next(&mut self) -> Option<Object> {
        if self.rest.is_empty() || self.failure.is_some() {
            return None;
        }
        match self.read() {
            Ok(object) => {
                self.read += 1;
                if let Object::Revision(revision) = &object {
                    self.revisions.insert(revision.id, Arc::clone(revision));
                }
                Some(object)
            }
            Err(failure) => {
                self.failure = Some(failure);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;

    use super::*;
    use crate::samples;

    /// Returns a view of the objects, without those that conflict with an earlier one.
    fn view_of(index: u64, objects: Vec<Object>) -> View {
        let mut accepted: Vec<Object> = Vec::new();
        for object in objects {
            accepted.push(object);
            if View::restore(index, accepted.iter().cloned()).is_err() {
                accepted.pop();
            }
        }
        View::restore(index, accepted).unwrap()
    }

    fn any_view() -> impl Strategy<Value = View> {
        let objects = proptest::collection::vec(samples::object(), 0..12);
        (any::<u64>(), objects).prop_map(|(index, objects)| view_of(index, objects))
    }

    fn framed(messages: &[pb::Object], header: pb::SnapshotHeader) -> Vec<u8> {
        let mut bytes = Vec::new();
        append(&header, &mut bytes);
        for message in messages {
            append(message, &mut bytes);
        }
        bytes
    }

    #[test]
    fn newer_format_is_refused_with_a_remedy() {
        let header = pb::SnapshotHeader { format: 99, index: 1, object_count: 0, format_version: 99 };

        let refused = decode(&framed(&[], header)).unwrap_err().to_string();

        assert!(refused.contains("requires format version 99") && refused.contains("upgrade"), "{refused}");
    }

    #[test]
    fn header_states_the_active_format() {
        let sample = samples::cluster().new_tree(&mut TestRunner::deterministic()).unwrap().current();

        for format in [FormatVersion::V4, FormatVersion::PREVIOUS, FormatVersion::CURRENT] {
            let bytes =
                encode(&View::restore(1, [model::Cluster { format, ..sample.clone() }.into()]).unwrap());

            let header = pb::SnapshotHeader::decode_length_delimited(bytes.as_slice()).unwrap();
            assert_eq!([header.format, header.format_version], [format.number(); 2]);
            assert_eq!(decode(&bytes).unwrap().format(), format);
        }
    }

    #[test]
    fn snapshot_is_read_from_either_field_of_an_envelope_and_without_one() {
        let sample = samples::cluster().new_tree(&mut TestRunner::deterministic()).unwrap().current();
        let view = View::restore(1, [sample.into()]).unwrap();
        let empty = pb::SnapshotEnvelope::default();
        let first = pb::SnapshotEnvelope { snapshot: encode(&view).into(), ..empty.clone() };
        let second = pb::SnapshotEnvelope { later_snapshot: encode(&view).into(), ..empty };

        for bytes in
            [first.encode_length_delimited_to_vec(), second.encode_length_delimited_to_vec(), encode(&view)]
        {
            assert_eq!(envelope::decode(&bytes).unwrap(), view);
        }
    }

    #[test]
    fn invalid_object_is_named_in_the_error() {
        let header = pb::SnapshotHeader { format: 1, index: 1, object_count: 1, format_version: 1 };
        let task = pb::Object { kind: Some(pb::object::Kind::Task(pb::Task::default())) };

        let refused = decode(&framed(&[task], header)).unwrap_err();

        assert_eq!(
            refused.to_string(),
            "objects[0].task.id: is missing, or is of a kind that this version does not know"
        );
    }

    #[test]
    fn empty_input_is_not_a_snapshot() {
        assert!(matches!(decode(&[]), Err(Error::Decode { what: "snapshot header", .. })));
        assert!(matches!(decode(&[0]), Err(Error::Field { .. })));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn every_view_round_trips(view in any_view()) {
            let bytes = encode(&view);

            let decoded = decode(&bytes).unwrap();

            prop_assert_eq!(encode(&decoded), bytes);
            prop_assert_eq!(decoded, view);
        }

        #[test]
        fn truncated_or_duplicated_snapshot_is_refused(view in any_view(), index in any::<prop::sample::Index>()) {
            let bytes = encode(&view);
            let objects: Vec<pb::Object> = view.objects().map(|object| (&object).into()).collect();
            let header = |object_count| pb::SnapshotHeader { format: 1, index: 1, object_count, format_version: 1 };

            let less = framed(&objects, header(objects.len() as u64 + 1));
            let repeated = [objects.clone(), objects.clone()].concat();

            prop_assert!(decode(&bytes[..index.index(bytes.len())]).is_err());
            let is_length = matches!(decode(&less), Err(Error::Length { .. }));
            prop_assert!(is_length);
            if !objects.is_empty() {
                let repeated_bytes = framed(&repeated, header(repeated.len() as u64));
                prop_assert!(matches!(decode(&repeated_bytes), Err(Error::Inconsistent(_))));
            }
        }

        #[test]
        fn decoding_corrupt_bytes_does_not_panic(
            view in any_view(), index in any::<prop::sample::Index>(), damage in any::<u8>(),
        ) {
            let mut bytes = encode(&view);
            let index = index.index(bytes.len());
            bytes[index] ^= damage;
            let _ = decode(&bytes);
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in any::<Vec<u8>>()) {
            let _ = decode(&bytes);
        }
    }
}

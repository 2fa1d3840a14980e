//! Finds the few items of an assignment that a simulated node needs, and skips the others without decoding them.
//!
//! 5,000 nodes receive tens of millions of items, on the same cores as the managers that are measured.

use anyhow::{Context, Result};
use model::ServiceId;
use wire::assignment::Assignment;
use wire::framing::decode;
use wire::pb;

// Field numbers of `dispatcher.proto`.
const MESSAGE_ASSIGNMENT: u64 = 2;
const ASSIGNMENT_SEQUENCE: u64 = 1;
const ASSIGNMENT_LOG_INDEX: u64 = 2;
const ASSIGNMENT_PUT: u64 = 3;
const ASSIGNMENT_REMOVED: u64 = 4;
const ITEM_TASK: u64 = 1;
const ITEM_TEMPLATE: u64 = 2;
const ITEM_ENDPOINT: u64 = 4;
const ITEM_SECRET: u64 = 8;
const ITEM_IMAGE: u64 = 13;
const ENDPOINT_SERVICE: u64 = 3;

/// The result of scanning an assignment.
#[derive(Debug, Default, PartialEq)]
pub struct Scan {
    /// The tasks, the images, the endpoints of the watched service, and all removed keys.
    pub relevant: Assignment,
    /// The number of all items and removed keys.
    pub items: usize,
    /// [`Assignment::affects_networks`] of the whole assignment.
    pub affects_networks: bool,
}

enum Field<'a> {
    Varint(u64),
    Bytes(&'a [u8]),
}

/// Returns the encoded assignment in a `ManagerMessage`, if it is one.
pub fn find_assignment(message: &[u8]) -> Option<&[u8]> {
    find_field(message, MESSAGE_ASSIGNMENT)
}

pub fn scan(mut assignment: &[u8], watched: Option<ServiceId>) -> Result<Scan> {
    let mut scan = Scan::default();
    while !assignment.is_empty() {
        match next_field(&mut assignment).context("an assignment is truncated")? {
            (ASSIGNMENT_SEQUENCE, Field::Varint(sequence)) => scan.relevant.sequence = sequence,
            (ASSIGNMENT_LOG_INDEX, Field::Varint(log_index)) => scan.relevant.log_index = log_index,
            (ASSIGNMENT_PUT, Field::Bytes(item)) => {
                let (kind, content) = next_field(&mut &*item).context("an item is truncated")?;
                scan.items += 1;
                scan.affects_networks |=
                    !matches!(kind, ITEM_TASK | ITEM_TEMPLATE | ITEM_SECRET | ITEM_IMAGE);
                let is_watched =
                    kind == ITEM_ENDPOINT && watched.is_some() && service_of(&content) == watched;
                if matches!(kind, ITEM_TASK | ITEM_IMAGE) || is_watched {
                    scan.relevant.put.push(decode::<pb::Item>(item)?.try_into()?);
                }
            }
            (ASSIGNMENT_REMOVED, Field::Bytes(key)) => {
                scan.items += 1;
                scan.relevant.removed.push(decode::<pb::ItemKey>(key)?.try_into()?);
            }
            _unknown => {}
        }
    }
    scan.affects_networks |= scan.relevant.affects_networks();
    Ok(scan)
}

fn service_of(endpoint: &Field<'_>) -> Option<ServiceId> {
    let Field::Bytes(endpoint) = endpoint else { return None };
    decode::<pb::Id>(find_field(endpoint, ENDPOINT_SERVICE)?).ok().map(Into::into)
}

fn find_field(mut message: &[u8], wanted: u64) -> Option<&[u8]> {
    loop {
        if let (number, Field::Bytes(content)) = next_field(&mut message)?
            && number == wanted
        {
            return Some(content);
        }
    }
}

/// Takes the first field of a message, and returns its number and value.
fn next_field<'a>(message: &mut &'a [u8]) -> Option<(u64, Field<'a>)> {
    let tag = next_varint(message)?;
    let (number, wire_type) = (tag >> 3, tag & 7);
    let length = match wire_type {
        0 => return Some((number, Field::Varint(next_varint(message)?))),
        1 => 8,
        2 => usize::try_from(next_varint(message)?).ok()?,
        5 => 4,
        _ => return None,
    };
    Some((number, Field::Bytes(message.split_off(..length)?)))
}

fn next_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for position in 0..10 {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << (7 * position);
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use model::{NetworkId, NodeId, TaskId};
    use wire::assignment::{AssignedEndpoint, AssignmentItem, ItemKey};
    use wire::framing::{PREFIX_BYTES, frame};

    use super::*;
    use crate::tasks::tests::task;

    const WATCHED: ServiceId = ServiceId::from_bits(u128::MAX);

    fn endpoint(service: ServiceId) -> AssignmentItem {
        AssignmentItem::Endpoint(AssignedEndpoint {
            network: NetworkId::from_bits(1),
            task: TaskId::from_bits(2),
            service,
            address: [10, 0, 0, 2].into(),
            node: NodeId::from_bits(3),
            serving: true,
            name: "web".repeat(50),
            hostname: String::new(),
            is_node_down: false,
            accepts_client_address: false,
            spec_version: model::SpecVersion(1),
            is_waiting: false,
            is_fallback: false,
        })
    }

    #[test]
    fn scan_agrees_with_the_real_encoding() {
        let task = AssignmentItem::Task(task(model::TaskState::Running).into());
        let (watched, other) = (endpoint(WATCHED), endpoint(ServiceId::from_bits(4)));

        for (sequence, put, removed) in [
            (0, vec![], vec![]),
            (1, vec![task.clone()], vec![ItemKey::Task(TaskId::from_bits(5))]),
            (2, vec![other.clone()], vec![]),
            (3, vec![], vec![other.key()]),
            (300, vec![other.clone(), task, watched], vec![]),
        ] {
            let mut relevant = Assignment { sequence, log_index: u64::MAX, put, removed };
            let kind = Some(pb::manager_message::Kind::Assignment((&relevant).into()));
            let frame = frame(&pb::ManagerMessage { kind });
            let items = relevant.put.len() + relevant.removed.len();
            let affects_networks = relevant.affects_networks();
            relevant.put.retain(|item| *item != other);

            let encoded = find_assignment(&frame[PREFIX_BYTES..]).unwrap();

            assert_eq!(scan(encoded, Some(WATCHED)).unwrap(), Scan { relevant, items, affects_networks });
            assert!(scan(&encoded[..encoded.len() - 1], None).is_err());
        }
    }
}

//! Tests of the rounds that a standby receives.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use archive::Root;
use archive::mirror::{Pass, Sender, Writers};
use engine_json::standby::FilesPosition;
use volume::standby::{Member, Record, RoundWriter};
use volume::{CreateOptions, TransferPass, VolumeId};

use crate::support::Host;

const ID: VolumeId = VolumeId::from_bits(7);

/// Writes the same text to two files, and returns the round that has this change, with the text as its token.
fn round(sender: &mut Sender, source: &Path, beginning: &Record, text: &str) -> Vec<u8> {
    for name in ["a", "b"] {
        fs::write(source.join(name), text).expect("the source is writable");
    }
    let (mut bytes, root) = (Vec::new(), Root::open_volume(source).expect("the source exists"));
    let mut out = RoundWriter::new(&mut bytes);
    let pass = Pass { writers: Writers::Suspended, settle_time: Duration::ZERO, progress: &|_| Ok(()) };
    out.bytes(beginning, &[]).expect("memory is writable");
    let sent = out.section(&Record::Changes { volume: 0 }, |out| sender.clone().send(&root, pass, out));
    *sender = sent.expect("the source is readable");
    let files = FilesPosition { token: text.to_owned(), ..FilesPosition::default() };
    out.bytes(&Record::Commit { files, images: Vec::new() }, &[]).expect("memory is writable");
    bytes
}

#[test]
fn standby_applies_only_whole_rounds_in_order_and_none_after_its_promotion() {
    let (host, source, mut sender) = (Host::new(), tempfile::tempdir().unwrap(), Sender::default());
    let members = vec![Member { name: "data".to_owned(), id: ID.to_string(), labels: BTreeMap::new() }];
    let after = |token: &str| Record::Update { token: token.to_owned() };
    let beginnings = [(Record::Seed { members, server: None }, "1"), (after("1"), "2"), (after("2"), "3")];
    let [first, second, third] =
        beginnings.map(|(record, text)| round(&mut sender, source.path(), &record, text));
    let volumes = host.open();
    let standby = volumes.standby("s1").unwrap();
    let tokens = || Vec::from_iter(volumes.standbys().into_iter().map(|status| status.files.token));

    assert!(standby.receive(&mut &first[..first.len() / 2]).is_err());
    assert_eq!(tokens(), [""; 0]);
    standby.receive(&mut &first[..]).unwrap();
    for length in (1..second.len() - 4).step_by(17) {
        assert!(standby.receive(&mut &second[..length]).is_err(), "{length}");
    }
    assert!(standby.receive(&mut &third[..]).is_err());
    assert_eq!(tokens(), ["1"]);
    standby.receive(&mut &second[..]).unwrap();
    standby.stop_following().unwrap();
    assert!(standby.receive(&mut &third[..]).is_err());
    for _ in 0..2 {
        standby.promote().unwrap();
    }
    standby.remove().unwrap();

    let copy = volumes.get(&model::inactive_name("data", ID)).unwrap();
    assert_eq!(["a", "b"].map(|name| fs::read_to_string(copy.mount_point.join(name)).unwrap()), ["2", "2"]);
    assert_eq!((copy.id, tokens().len()), (Some(ID), 0));
    assert_eq!(host.temporary_directories(), [""; 0]);
}

#[test]
fn transfer_from_a_standby_sends_only_differences_and_needs_the_index_at_both_ends() {
    let (hosts, former) = ([Host::new(), Host::new()], tempfile::tempdir().unwrap());
    let [source, target] = hosts.each_ref().map(Host::open);
    let members = vec![Member { name: "data".to_owned(), id: ID.to_string(), labels: BTreeMap::new() }];
    let (standby, text) = (target.standby("s1").unwrap(), "x".repeat(300_000));
    let seed = round(&mut Sender::default(), former.path(), &Record::Seed { members, server: None }, &text);
    standby.receive(&mut &seed[..]).unwrap();
    let original = source.create(CreateOptions::named("data")).unwrap().mount_point;
    fs::write(original.join("a"), &text).unwrap();
    fs::write(original.join("new"), "new").unwrap();
    let last =
        TransferPass { name: "data".to_owned(), id: VolumeId::from_bits(8), writers: Writers::Suspended };
    let transfer = |has_index: bool| {
        let (mut index, mut changes) = (Vec::new(), Vec::new());
        target.seed_transfer("data", last.id, &standby, &mut index).unwrap();
        if has_index {
            source.load_transfer_index("data", last.id, &mut &index[..]).unwrap();
        }
        let pass = Pass { writers: last.writers, settle_time: Duration::ZERO, progress: &|_| Ok(()) };
        source.read("data", None).unwrap().send(last.id, pass, &mut changes).unwrap();
        target.receive(&last, BTreeMap::new(), &mut &changes[..]).map(|()| changes.len())
    };

    // Without the index, nothing would remove the file `b`.
    assert!(transfer(false).is_err());
    assert!(transfer(true).unwrap() < 1000);

    let copy = target.get("data").unwrap().mount_point;
    let read = |name| fs::read_to_string(copy.join(name)).ok();
    assert!(["a", "b", "new"].map(read) == [Some(text.clone()), None, Some("new".to_owned())]);
    assert!(standby.status().unwrap().files.token == text, "the standby stays");
}

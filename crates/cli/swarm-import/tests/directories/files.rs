//! Keys, snapshots and the log.

use std::collections::BTreeSet;
use std::fs;

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};
use proptest::prelude::*;

use crate::manager::{CREATE, Manager, REMOVE, SECRET, bytes, number, object, resize, seal};

#[test]
fn entries_beyond_the_commit_index_are_applied_and_named() {
    let mut manager = Manager::new();
    manager.create_secret("a");
    manager.commit();
    manager.create_secret("b");
    manager.append(REMOVE, SECRET, &object("a", &[]));

    assert_eq!(manager.secrets(), ["b"]);
    assert_eq!(manager.read().unwrap().unconfirmed, ["create secret b", "remove secret a"]);
}

#[test]
fn snapshot_of_a_new_leader_discards_conflicting_entries() {
    let mut manager = Manager::new();
    for name in ["a", "lost", "also-lost"] {
        manager.create_secret(name);
    }
    (manager.term, manager.index) = (2, 2);

    manager.snapshot(&["a", "b"]);
    assert_eq!(manager.secrets(), ["a", "b"]);

    manager.create_secret("c");
    assert_eq!(manager.secrets(), ["a", "b", "c"]);
}

#[test]
fn each_phase_of_a_key_rotation_is_readable() {
    let mut manager = Manager::new();
    manager.create_secret("a");
    let keys = [bytes(2, &[1; 32]), bytes(2, &[2; 32])];

    manager.write_keys(&keys);
    manager.key = 2;
    manager.create_secret("b");
    assert_eq!(manager.secrets(), ["a", "b"]);

    manager.write_keys(&keys[1..]);
    manager.assert_fails(None, "no key of certificates/swarm-node.key decrypts it");

    manager.snapshot(&["a", "b"]);
    assert_eq!(manager.secrets(), ["a", "b"]);
}

#[test]
fn unusable_keys_are_explained() {
    let manager = Manager::new();

    manager.write_keys(&[seal(&[1; 32], 9)]);
    manager.assert_fails(None, "--unlock-key-file");
    manager.assert_fails(Some("SWMTKN-1-abc"), "the unlock key is malformed");
    manager.assert_fails(
        Some(&format!("SWMKEY-1-{}\n", BASE64_STANDARD_NO_PAD.encode([8; 32]))),
        "the unlock key is wrong",
    );

    manager.write_keys(&[number(1, 2)]);
    manager.assert_fails(None, "FIPS");

    manager.write_keys(&[]);
    manager.assert_fails(None, "directory of a worker");

    let path = manager.write("certificates/swarm-node.key", b"");
    manager.assert_fails(None, "swarm-node.key is corrupt");

    fs::remove_file(&path).unwrap();
    manager.assert_fails(None, "holds no swarm");

    fs::create_dir(&path).unwrap();
    manager.assert_fails(None, "not a regular file");
}

#[test]
fn incomplete_snapshot_is_skipped_only_if_the_log_has_its_entries() {
    let mut manager = Manager::new();
    manager.create_secret("a");

    resize(&manager.snapshot(&["a"]), 0);
    assert_eq!(manager.secrets(), ["a"]);

    manager.index += 1;
    resize(&manager.snapshot(&["a", "b"]), 20);
    manager.assert_fails(None, "0002.snap is corrupt");
}

#[test]
fn missing_files_are_noticed() {
    for missing in 0..3 {
        let mut manager = Manager::new();
        manager.index = 5;
        let snapshot = manager.snapshot(&["a"]);
        for name in ["b", "c"] {
            manager.start_file();
            manager.create_secret(name);
        }
        assert_eq!(manager.secrets(), ["a", "b", "c"]);

        fs::remove_file([&snapshot, &manager.files[0], &manager.files[1]][missing]).unwrap();

        manager.assert_fails(None, "is missing");
    }
}

#[test]
fn only_the_last_write_may_be_torn() {
    let mut manager = Manager::new();
    manager.create_secret("a");
    manager.append(CREATE, SECRET, &object("b", &bytes(2, &[1; 2000])));

    for written in (512..manager.frames.len()).step_by(512) {
        manager.write_log(&manager.frames[..written]);
        assert_eq!(manager.secrets(), ["a"]);
    }

    resize(&manager.files[0], 1024);
    manager.assert_fails(None, "the file ends within the record");

    manager.frames[512..1024].fill(0);
    manager.create_secret("c");
    manager.assert_fails(None, ".wal is corrupt: the record at byte");
}

#[test]
fn no_flipped_bit_of_the_log_changes_the_state() {
    let mut manager = Manager::new();
    manager.create_secret("a");
    manager.commit();
    manager.create_secret("b");
    let expected = manager.read().unwrap().secrets;

    for bit in 0..manager.frames.len() * 8 {
        let mut frames = manager.frames.clone();
        frames[bit / 8] ^= 1 << (bit % 8);
        manager.write_log(&frames);

        assert!(manager.read().ok().is_none_or(|state| state.secrets == expected), "bit {bit}");
    }
}

#[test]
fn oversized_input_is_refused_before_it_is_read() {
    let mut manager = Manager::new();

    manager.write_log(&[&manager.frames[..], &((16u64 << 20) + 8).to_le_bytes()].concat());
    manager.assert_fails(None, "the record at byte 16 is invalid");

    resize(&manager.snapshot(&[]), 8 << 30);
    manager.assert_fails(None, "more than 2 GiB of memory");
}

proptest! {
    #[test]
    fn any_history_gives_its_last_state(steps in prop::collection::vec((0..7, prop::sample::select(&["a", "b", "c", "d"])), 0..30)) {
        let mut manager = Manager::new();
        manager.create_secret("a");
        let mut expected = BTreeSet::from(["a"]);

        for (step, name) in steps {
            match step {
                0 => manager.commit(),
                1 => manager.start_file(),
                2 => drop(manager.snapshot(&Vec::from_iter(expected.clone()))),
                3 => {
                    manager.append(REMOVE, SECRET, &object(name, &[]));
                    expected.remove(name);
                }
                _ => {
                    if step == 4 {
                        manager.create_secret("replaced");
                        manager.start_file();
                        manager.create_secret("truncated");
                        (manager.term, manager.index) = (manager.term + 1, manager.index - 2);
                    }
                    manager.create_secret(name);
                    expected.insert(name);
                }
            }
        }

        prop_assert_eq!(manager.secrets(), Vec::from_iter(expected));
    }
}

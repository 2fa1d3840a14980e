//! Backup files, and the state in them. No mutation passes the cipher, so that other input is taken as a decrypted state.

#![no_main]

use backup::{Backup, EncryptedBackup, Passphrase};
use ring::digest::{SHA256, digest};
use serde_json::Value;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let _file = EncryptedBackup::read(input);
    if input.starts_with(b"drover-backup") { file(input) } else { state(input) }
});

fn file(content: &[u8]) {
    let Ok(file) = EncryptedBackup::parse([content, digest(&SHA256, content).as_ref()].concat()) else {
        return;
    };
    let header = content.split(|byte| *byte == b'\n').nth(1).unwrap();
    let header: Value = serde_json::from_slice(header).unwrap_or_default();
    // The permitted parameters of the key derivation take seconds.
    if header["argon2id"]["memory_kib"].as_u64().is_some_and(|memory| !(33..=256 << 10).contains(&memory)) {
        assert!(file.open(&Passphrase::parse(b"correct horse").unwrap()).is_err());
    }
}

/// A state that is accepted can be described, saved and restored.
fn state(input: &[u8]) {
    let Ok(state) = wire::snapshot::decode(input) else { return };
    let encoded = wire::snapshot::encode(&state);
    assert_eq!(wire::snapshot::encode(&wire::snapshot::decode(&encoded).unwrap()), encoded);
    let _summary = Backup::new(state, Default::default()).summary();
}

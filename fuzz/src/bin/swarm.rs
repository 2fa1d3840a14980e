//! The directory of a Swarm manager. Mutations rarely pass a checksum, so the input is read as a log file, and also as
//! the content of an unencrypted log entry and of a snapshot.

#![no_main]

use std::fs;

const KEY: &str = "raft-dek: EiAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA==\n-----END KEY-----";
const KEY_FILE: &str = "certificates/swarm-node.key";
const LOG: &str = "raft/wal-v3-encrypted/0-0.wal";
const SNAPSHOT: &str = "raft/snap-v3-encrypted/1-1.snap";

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let directory = std::env::temp_dir().join(format!("drover-fuzz-swarm-{}", std::process::id()));
    let sealed = bytes(2, input);
    let log = [frame(4, &[]), frame(2, &[number(3, 1), bytes(4, &sealed)].concat())].concat();
    let snapshot = [bytes(1, &sealed), bytes(2, &number(2, 1))].concat();
    let snapshot = [number(1, crc32c::crc32c(&snapshot)), bytes(2, &snapshot)].concat();

    for (name, content) in
        [(KEY_FILE, input), (KEY_FILE, KEY.as_bytes()), (LOG, input), (LOG, &log), (SNAPSHOT, &snapshot)]
    {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        // Truncating a file would make ext4 flush it.
        let _absent = fs::remove_file(&path);
        fs::write(path, content).unwrap();
        if let Ok(state) = swarm_import::swarm_state::read_once(&directory, None, 64 << 20) {
            assert!(state.services.iter().all(|service| service.json["ID"] == service.id));
        }
    }
    fs::remove_dir_all(directory).unwrap();
});

fn frame(kind: u32, content: &[u8]) -> Vec<u8> {
    let record = [number(1, kind), number(2, crc32c::crc32c(content)), bytes(3, content)].concat();
    let padding = record.len().wrapping_neg() % 8;
    [&(record.len() | (0x80 | padding) << 56).to_le_bytes(), &record[..], &[0; 8][..padding]].concat()
}

fn varint(value: u32) -> Vec<u8> {
    if value < 0x80 { vec![value as u8] } else { [vec![value as u8 | 0x80], varint(value >> 7)].concat() }
}

fn number(field: u32, value: u32) -> Vec<u8> {
    [varint(field << 3), varint(value)].concat()
}

fn bytes(field: u32, value: &[u8]) -> Vec<u8> {
    [&varint(field << 3 | 2), &varint(value.len() as u32), value].concat()
}

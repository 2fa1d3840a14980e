//! Writes the files of a manager.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine};
use poly1305::universal_hash::KeyInit;
use salsa20::cipher::{KeyIvInit, StreamCipher};
use swarm_import::swarm_state::{Error, State};
use tempfile::TempDir;

pub const CREATE: u64 = 1;
pub const REMOVE: u64 = 3;
pub const SERVICE: u64 = 3;
pub const SECRET: u64 = 7;

fn varint(value: u64) -> Vec<u8> {
    if value < 0x80 { vec![value as u8] } else { [vec![value as u8 | 0x80], varint(value >> 7)].concat() }
}

pub fn number(field: u64, value: u64) -> Vec<u8> {
    [varint(field << 3), varint(value)].concat()
}

pub fn bytes(field: u64, value: &[u8]) -> Vec<u8> {
    [&varint(field << 3 | 2), &varint(value.len() as u64), value].concat()
}

pub fn message(field: u64, fields: &[Vec<u8>]) -> Vec<u8> {
    bytes(field, &fields.concat())
}

/// Returns an object whose id is its name.
pub fn object(name: &str, spec: &[u8]) -> Vec<u8> {
    let name = bytes(1, name.as_bytes());
    [name.clone(), message(3, &[bytes(1, &name), spec.to_vec()])].concat()
}

/// Encrypts with the key that repeats a byte.
pub fn seal(content: &[u8], key: u8) -> Vec<u8> {
    let nonce = [7; 24];
    let mut stream = [&[0; 32], content].concat();
    salsa20::XSalsa20::new(&[key; 32].into(), &nonce.into()).apply_keystream(&mut stream);
    let (tag_key, ciphertext) = stream.split_at(32);
    let tag = poly1305::Poly1305::new(tag_key.into()).compute_unpadded(ciphertext);
    [number(1, 1), bytes(2, &[&tag, ciphertext].concat()), bytes(3, &nonce)].concat()
}

pub struct Manager {
    pub directory: TempDir,
    pub key: u8,
    pub term: u64,
    pub index: u64,
    pub files: Vec<PathBuf>,
    /// The frames of the last file.
    pub frames: Vec<u8>,
    crc: u32,
}

impl Manager {
    pub fn new() -> Self {
        let directory = TempDir::new().unwrap();
        let mut manager =
            Self { directory, key: 1, term: 1, index: 0, files: Vec::new(), frames: Vec::new(), crc: 0 };
        manager.write_keys(&[bytes(2, &[1; 32])]);
        manager.start_file();
        manager
    }

    pub fn write(&self, name: &str, content: &[u8]) -> PathBuf {
        let path = self.directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        path
    }

    pub fn write_keys(&self, records: &[Vec<u8>]) {
        let headers = ["raft-dek", "raft-dek-pending"].iter().zip(records);
        let headers: String =
            headers.map(|(name, record)| format!("{name}: {}\n", BASE64_STANDARD.encode(record))).collect();
        self.write(
            "certificates/swarm-node.key",
            format!("-----BEGIN KEY-----\n{headers}\n-----END KEY-----\n").as_bytes(),
        );
    }

    pub fn start_file(&mut self) {
        let index = if self.files.is_empty() { 0 } else { self.index + 1 };
        self.files.push(
            self.write(&format!("raft/wal-v3-encrypted/{:016x}-{index:016x}.wal", self.files.len()), &[]),
        );
        self.frames.clear();
        self.record(4, &[]);
    }

    /// Overwrites the last file, and appends zeros.
    pub fn write_log(&self, frames: &[u8]) {
        let file = File::options().write(true).open(self.files.last().unwrap()).unwrap();
        file.write_all_at(&[frames, &[0; 8192]].concat(), 0).unwrap();
    }

    fn record(&mut self, kind: u64, content: &[u8]) {
        self.crc = crc32c::crc32c_append(self.crc, content);
        let content = if content.is_empty() { Vec::new() } else { bytes(3, content) };
        let record = [number(1, kind), number(2, self.crc.into()), content].concat();
        let padding = record.len().wrapping_neg() % 8;
        let header = record.len() | if padding == 0 { 0 } else { (0x80 | padding) << 56 };
        self.frames.extend([&header.to_le_bytes(), &record[..], &[0; 8][..padding]].concat());
        self.write_log(&self.frames);
    }

    pub fn append(&mut self, action: u64, table: u64, object: &[u8]) {
        self.index += 1;
        let sealed = seal(&message(2, &[number(1, action), bytes(table, object)]), self.key);
        self.record(
            2,
            &[number(1, 0), number(2, self.term), number(3, self.index), bytes(4, &sealed)].concat(),
        );
    }

    pub fn create_secret(&mut self, name: &str) {
        self.append(CREATE, SECRET, &object(name, &[]));
    }

    pub fn commit(&mut self) {
        self.record(3, &[number(1, self.term), number(2, 1), number(3, self.index)].concat());
    }

    pub fn snapshot(&mut self, secrets: &[&str]) -> PathBuf {
        self.record(5, &[number(1, self.index), number(2, self.term)].concat());
        let secrets: Vec<_> = secrets.iter().map(|name| bytes(6, &object(name, &[]))).collect();
        let position = message(2, &[number(2, self.index), number(3, self.term)]);
        let snapshot = [bytes(1, &seal(&message(3, &secrets), self.key)), position].concat();
        let file = [number(1, crc32c::crc32c(&snapshot).into()), bytes(2, &snapshot)].concat();
        self.write(&format!("raft/snap-v3-encrypted/{:016x}-{:016x}.snap", self.term, self.index), &file)
    }

    pub fn read(&self) -> Result<State, Error> {
        swarm_import::swarm_state::read_once(self.directory.path(), None, 16 << 20)
    }

    pub fn secrets(&self) -> Vec<String> {
        self.read().unwrap().secrets.into_iter().map(|secret| secret.id).collect()
    }

    #[track_caller]
    pub fn assert_fails(&self, unlock_key: Option<&str>, expected: &str) {
        let error =
            swarm_import::swarm_state::read(self.directory.path(), unlock_key).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

pub fn resize(path: &PathBuf, size_bytes: u64) {
    File::options().write(true).open(path).unwrap().set_len(size_bytes).unwrap();
}

//! The data encryption keys, and the sealed records that they open.

use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD, Engine};
use poly1305::Poly1305;
use poly1305::universal_hash::KeyInit;
use salsa20::XSalsa20;
use salsa20::cipher::{KeyIvInit, StreamCipher};
use subtle::ConstantTimeEq;

use crate::swarm_state::protobuf::first_fields;
use crate::swarm_state::{Corruption, Error};

pub type Key = [u8; 32];

const PLAIN: u64 = 0;
const SECRETBOX: u64 = 1;
const FERNET: u64 = 2;

/// Returns the keys in the PEM headers of a node's key: none on a worker, two during a rotation.
pub fn parse(pem: &[u8], unlock_key: Option<&str>) -> Result<Vec<Key>, Error> {
    let pem =
        str::from_utf8(pem).ok().filter(|pem| pem.contains("-----END ")).ok_or(Corruption::Malformed)?;
    let unlock_key = unlock_key.map(parse_unlock_key).transpose()?;
    let mut keys = Vec::new();
    for header in ["raft-dek:", "raft-dek-pending:"] {
        let Some(value) = pem.lines().find_map(|line| line.strip_prefix(header)) else { continue };
        let record = BASE64_STANDARD.decode(value.trim()).map_err(|_| Corruption::Malformed)?;
        let key = match open(&record, unlock_key.as_slice()) {
            Err(Error::Corrupt(Corruption::NoKey)) if unlock_key.is_none() => Err(Error::Locked),
            Err(Error::Corrupt(Corruption::NoKey)) => Err(Error::WrongUnlockKey),
            result => result,
        }?;
        keys.push(key.try_into().map_err(|_| Corruption::Malformed)?);
    }
    Ok(keys)
}

fn parse_unlock_key(text: &str) -> Result<Key, Error> {
    let key = text.trim().strip_prefix("SWMKEY-1-").and_then(|key| BASE64_STANDARD_NO_PAD.decode(key).ok());
    key.and_then(|key| key.try_into().ok()).ok_or(Error::MalformedUnlockKey)
}

/// Returns the content of a sealed record.
pub fn open(record: &[u8], keys: &[Key]) -> Result<Vec<u8>, Error> {
    let [algorithm, content, nonce, _] = first_fields(record)?;
    let content = content.bytes()?;
    match algorithm.number()? {
        PLAIN => Ok(content.to_vec()),
        SECRETBOX => {
            let nonce = nonce.bytes()?.try_into().map_err(|_| Corruption::Malformed)?;
            Ok(keys.iter().find_map(|key| open_secretbox(content, key, nonce)).ok_or(Corruption::NoKey)?)
        }
        FERNET => Err(Error::Fips),
        number => Err(Error::Unsupported { what: "encryption algorithm", number }),
    }
}

/// NaCl's secretbox: the key stream starts with the key of the tag, which precedes the ciphertext.
fn open_secretbox(sealed: &[u8], key: &Key, nonce: &[u8; 24]) -> Option<Vec<u8>> {
    let (tag, ciphertext) = sealed.split_at_checked(poly1305::BLOCK_SIZE)?;
    let mut cipher = XSalsa20::new(key.into(), nonce.into());
    let mut tag_key = poly1305::Key::default();
    cipher.apply_keystream(&mut tag_key);
    bool::from(Poly1305::new(&tag_key).compute_unpadded(ciphertext).ct_eq(tag)).then(|| {
        let mut content = ciphertext.to_vec();
        cipher.apply_keystream(&mut content);
        content
    })
}

//! The names and the validity of a certificate. Managers check them every few seconds, and reading a key is slow.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use ring::digest::{Context, SHA256};

use crate::{Error, ServerCertificate};

/// The cache is emptied at this size, which drops the certificates that were replaced.
const CACHED_MAX: usize = 16_384;

/// By the digest of the files, so that no key stays in memory.
static CACHE: Mutex<BTreeMap<Vec<u8>, Arc<Summary>>> = Mutex::new(BTreeMap::new());

/// A [`ServerCertificate`] without its chain and key.
#[derive(Debug)]
pub struct Summary {
    pub names: Vec<String>,
    pub not_before: i64,
    pub not_after: i64,
}

impl Summary {
    /// Reads and checks files as [`ServerCertificate::from_pem`] does, unless the result is cached.
    pub fn from_pem<'f>(files: impl IntoIterator<Item = &'f [u8]>) -> Result<Arc<Self>, Error> {
        let files: Vec<&[u8]> = files.into_iter().collect();
        let mut digest = Context::new(&SHA256);
        files.iter().flat_map(|file| [*file, b"\n"]).for_each(|bytes| digest.update(bytes));
        let digest = digest.finish();
        let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(summary) = cache.get(digest.as_ref()) {
            return Ok(summary.clone());
        }
        let ServerCertificate { names, not_before, not_after, .. } = ServerCertificate::from_pem(files)?;
        if cache.len() >= CACHED_MAX {
            cache.clear();
        }
        let summary = Arc::new(Self { names, not_before, not_after });
        cache.insert(digest.as_ref().to_vec(), summary.clone());
        Ok(summary)
    }

    /// Returns `true` if the certificate is for a host, or has the same wildcard.
    pub fn covers(&self, host: &str) -> bool {
        covers(&self.names, host)
    }
}

pub(crate) fn covers(names: &[String], host: &str) -> bool {
    let parent = host.split_once('.').map(|(_, parent)| parent);
    names.iter().any(|name| name == host || parent.is_some() && name.strip_prefix("*.") == parent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_files_are_read_once_and_another_key_is_still_checked() {
        let [own, other] =
            ["a.test", "b.test"].map(|name| rcgen::generate_simple_self_signed([name.to_owned()]).unwrap());
        let read = |key: &rcgen::KeyPair| {
            Summary::from_pem([own.cert.pem().as_bytes(), key.serialize_pem().as_bytes()])
        };

        assert!(Arc::ptr_eq(&read(&own.signing_key).unwrap(), &read(&own.signing_key).unwrap()));
        assert!(matches!(read(&other.signing_key), Err(Error::KeyMismatch)));
    }
}

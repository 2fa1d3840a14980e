//! Limits against decompression bombs, and the readers that enforce them.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::Error;

/// Limits for unpacking, so that a small malicious archive cannot fill the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Size of an uncompressed layer, including headers.
    pub layer_bytes_max: u64,
    /// Size of an uncompressed image archive, before its layers are unpacked.
    pub archive_bytes_max: u64,
    pub entries_max: u64,
    /// Compression ratio, which is checked for layers larger than `ratio_free_bytes`.
    pub ratio_max: u64,
    /// Size up to which any compression ratio is allowed. Runs of zeros in valid layers have ratios of 1000.
    pub ratio_free_bytes: u64,
    /// Layers per image. Overlayfs supports a few hundred.
    pub layers_max: usize,
}

impl Default for Limits {
    /// The largest images in common use have tens of gigabytes and about a million files.
    fn default() -> Self {
        Self {
            layer_bytes_max: 64 << 30,
            archive_bytes_max: 128 << 30,
            entries_max: 4_000_000,
            ratio_max: 200,
            ratio_free_bytes: 1 << 30,
            layers_max: 127,
        }
    }
}

impl Limits {
    /// Returns the limits for layers up to a size, whatever their compression ratio. Those for archives and entries
    /// grow with it.
    pub fn for_layer_size(bytes_max: u64) -> Self {
        let default = Self::default();
        let factor = bytes_max.div_ceil(default.layer_bytes_max).max(1);
        Self {
            layer_bytes_max: bytes_max,
            archive_bytes_max: default.archive_bytes_max.saturating_mul(factor),
            entries_max: default.entries_max.saturating_mul(factor),
            ratio_free_bytes: bytes_max.max(default.ratio_free_bytes),
            ..default
        }
    }
}

/// A reader that counts bytes, with a shared counter.
pub(crate) struct CountingReader<R> {
    inner: R,
    count: Arc<AtomicU64>,
}

impl<R: Read> CountingReader<R> {
    pub(crate) fn new(inner: R) -> (Self, Arc<AtomicU64>) {
        let count = Arc::new(AtomicU64::new(0));
        (Self { inner, count: Arc::clone(&count) }, count)
    }
}

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.count.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }
}

/// A reader that fails when an uncompressed stream exceeds its limits.
pub(crate) struct LimitedReader<R> {
    inner: R,
    compressed_bytes: Arc<AtomicU64>,
    unpacked: u64,
    bytes_max: u64,
    limits: Limits,
}

impl<R: Read> LimitedReader<R> {
    pub(crate) fn new(inner: R, compressed_bytes: Arc<AtomicU64>, bytes_max: u64, limits: Limits) -> Self {
        Self { inner, compressed_bytes, unpacked: 0, bytes_max, limits }
    }
}

impl<R: Read> Read for LimitedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.unpacked += count as u64;
        if self.unpacked > self.bytes_max {
            return Err(io::Error::other(Error::TooManyBytes { bytes_max: self.bytes_max }));
        }
        let ratio_max = self.limits.ratio_max;
        if self.unpacked > self.limits.ratio_free_bytes
            && self.unpacked / ratio_max.max(1) > self.compressed_bytes.load(Ordering::Relaxed).max(1)
        {
            return Err(io::Error::other(Error::CompressionRatio { ratio_max }));
        }
        Ok(count)
    }
}

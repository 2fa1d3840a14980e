//! The stream of a round, which consists of sections.
//!
//! A section has a frame with its [`Record`] as JSON, frames with its data, and an empty frame. A frame begins with its length
//! in 32 bits, big-endian.

use std::io::{self, BufWriter, Read, Write};

use archive::Error;
use engine_json::standby::{FilesPosition, LogPosition, StandbyServer};
use serde::{Deserialize, Serialize};

use super::Member;

const RECORD_BYTES_MAX: u32 = 1 << 20;
const FRAME_BYTES_MAX: usize = 256 << 10;

/// The meaning of a section. Volumes are given by their index.
#[derive(Debug, Serialize, Deserialize)]
pub enum Record {
    /// Begins the first round.
    Seed { members: Vec<Member>, server: Option<StandbyServer> },
    /// Begins a later round of files, for the standby with this token.
    Update { token: String },
    /// The data directory of the server, as a tar archive.
    BaseBackup,
    /// The log from `start` to the new position, within one segment. It counts at once.
    Log { start: u64, position: LogPosition },
    /// A pass of `archive::mirror`.
    Changes { volume: usize },
    /// The manifest of the deliveries to a volume.
    Manifest { volume: usize },
    /// Completes a round of files, and names the images of the containers that write to them.
    Commit { files: FilesPosition, images: Vec<String> },
    /// What the standby has of its next volume, for the primary's node.
    Index { token: String, server: Option<StandbyServer> },
}

/// Writes sections.
pub struct RoundWriter<'a>(&'a mut dyn Write);

/// Turns each write into a frame.
struct Frames<'a>(&'a mut dyn Write);

impl<'a> RoundWriter<'a> {
    pub fn new(out: &'a mut dyn Write) -> Self {
        Self(out)
    }

    /// Writes a section with the data that `write` produces.
    pub fn section<T>(
        &mut self,
        record: &Record,
        write: impl FnOnce(&mut dyn Write) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let json = serde_json::to_vec(record).map_err(|error| Error::Write(error.into()))?;
        write_frame(self.0, &json).map_err(Error::Write)?;
        let mut frames = BufWriter::with_capacity(FRAME_BYTES_MAX, Frames(&mut *self.0));
        let result = write(&mut frames)?;
        frames.flush().map_err(Error::Write)?;
        drop(frames);
        write_frame(self.0, &[]).map(|()| result).map_err(Error::Write)
    }

    pub fn bytes(&mut self, record: &Record, data: &[u8]) -> Result<(), Error> {
        self.section(record, |out| out.write_all(data).map_err(Error::Write))
    }
}

impl Write for Frames<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let length = data.len().min(FRAME_BYTES_MAX);
        if length > 0 {
            write_frame(self.0, &data[..length])?;
        }
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_frame(out: &mut dyn Write, data: &[u8]) -> io::Result<()> {
    out.write_all(&(data.len() as u32).to_be_bytes())?;
    out.write_all(data)
}

/// Reads sections. As a [`Read`], it yields the data of the current one, and fails if the stream ends within that.
pub struct RoundReader<'a> {
    input: &'a mut dyn Read,
    /// What is left of the current frame; `None` between sections.
    remaining: Option<usize>,
    pub(super) data_bytes: u64,
}

impl<'a> RoundReader<'a> {
    pub fn new(input: &'a mut dyn Read) -> Self {
        Self { input, remaining: None, data_bytes: 0 }
    }

    /// Skips to the next section, and returns its record. Returns `None` at the end of the stream.
    pub fn next_record(&mut self) -> io::Result<Option<Record>> {
        io::copy(self, &mut io::sink())?;
        let mut length = [0; 4];
        if self.input.read(&mut length[..1])? == 0 {
            return Ok(None);
        }
        self.input.read_exact(&mut length[1..])?;
        let mut json = vec![0; u32::from_be_bytes(length).min(RECORD_BYTES_MAX) as usize];
        self.input.read_exact(&mut json)?;
        self.remaining = Some(0);
        Ok(Some(serde_json::from_slice(&json)?))
    }
}

impl Read for RoundReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.remaining == Some(0) {
            let mut length = [0; 4];
            self.input.read_exact(&mut length)?;
            self.remaining = Some(u32::from_be_bytes(length) as usize).filter(|length| *length > 0);
        }
        let Some(remaining) = self.remaining else { return Ok(0) };
        let length = remaining.min(buffer.len());
        self.input.read_exact(&mut buffer[..length])?;
        self.remaining = Some(remaining - length);
        self.data_bytes += length as u64;
        Ok(length)
    }
}

//! Applies rounds to a standby, each as a whole or not at all.
//!
//! The first round fills a temporary directory, which one rename makes the standby. A later round of files is stored as a
//! journal, which one rename commits. The log needs neither, since each prefix of it is valid.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Component, Path};

use archive::mirror::Receiver;
use archive::{Owner, Replace, Root, TopMetadata, UnpackOptions};
use engine_json::standby::{FilesPosition, LogPosition, StandbyServer};

use super::{
    JOURNAL, LOG, MANIFEST, Member, Record, RoundReader, STATE, Standby, State, read_json, refusal, wal,
    write_json,
};
use crate::staging_copy::{check_space, space_monitor};
use crate::{Error, LowIoPriority, disk};

/// The amount of data between two checks of the free space.
const CHECKED_BYTES: u64 = 16 << 20;

impl Standby {
    /// Applies a round.
    pub fn receive(&self, input: &mut dyn Read) -> Result<(), Error> {
        let mut round = RoundReader::new(input);
        while let Some(record) = round.next_record().map_err(self.receive_error())? {
            match record {
                Record::Seed { members, server } => self.receive_seed(members, server, &mut round)?,
                Record::Update { token } => self.receive_update(&token, &mut round)?,
                Record::Log { start, position } => {
                    let data = self.read_log(&mut round)?;
                    let _lock = self.lock_unpromoted()?;
                    let previous = read_json(&self.path.join(LOG))?;
                    self.append_log(&self.state()?, Some(previous), start, position, &data)?;
                }
                Record::BaseBackup
                | Record::Changes { .. }
                | Record::Manifest { .. }
                | Record::Commit { .. }
                | Record::Index { .. } => return Err(refusal("it has no beginning")),
            }
        }
        Ok(())
    }

    fn receive_seed(
        &self,
        members: Vec<Member>,
        server: Option<StandbyServer>,
        round: &mut RoundReader<'_>,
    ) -> Result<(), Error> {
        let (_priority, staging) = (LowIoPriority::enter(), self.volumes.disk.staging_dir()?);
        let new = Standby { path: staging.data(), ..self.clone() };
        for index in 0..members.len() {
            fs::create_dir_all(new.data(index)).map_err(Error::file("create", &new.path))?;
        }
        let files = FilesPosition { server, ..FilesPosition::default() };
        let mut state = State { members, files, images: Vec::new() };
        let (files, images) = loop {
            match self.next_of_round(round)? {
                Record::BaseBackup => new.unpack_base_backup(&state, round)?,
                Record::Log { start, position } => {
                    let previous = read_json(&new.path.join(LOG)).ok();
                    new.append_log(&state, previous, start, position, &self.read_log(round)?)?;
                }
                Record::Changes { volume } => _ = new.apply_changes(volume, round)?,
                Record::Manifest { volume } => {
                    self.store(round, &new.data(volume).with_file_name(MANIFEST))?
                }
                Record::Commit { files, images } => break (files, images),
                Record::Seed { .. } | Record::Update { .. } | Record::Index { .. } => {
                    return Err(refusal("it begins twice"));
                }
            }
        };
        (state.files, state.images) = (FilesPosition { received_bytes: round.data_bytes, ..files }, images);
        write_json(&new.path.join(STATE), &state)?;
        Root::open_volume(&new.path).and_then(|root| root.sync()).map_err(self.error("sync"))?;
        fs::rename(&new.path, &self.path).map_err(Error::file("create", &self.path))?;
        disk::sync(self.volumes.disk.root())
    }

    fn receive_update(&self, token: &str, round: &mut RoundReader<'_>) -> Result<(), Error> {
        let (_priority, staging) = (LowIoPriority::enter(), self.volumes.disk.staging_dir()?);
        let (journal, mut count) = (staging.data(), 0);
        let (files, images) = loop {
            let (volume, kind) = match self.next_of_round(round)? {
                Record::Changes { volume } => (volume, "changes"),
                Record::Manifest { volume } => (volume, MANIFEST),
                Record::Commit { files, images } => break (files, images),
                Record::Seed { .. }
                | Record::Update { .. }
                | Record::BaseBackup
                | Record::Log { .. }
                | Record::Index { .. } => return Err(refusal("it begins twice")),
            };
            self.store(round, &journal.join(format!("{count:06}.{volume}.{kind}")))?;
            count += 1;
        };
        // A committed round that does not fit would leave the standby unusable.
        check_space(&journal, round.data_bytes, 1).map_err(self.receive_error())?;
        let (_lock, mut state) = (self.lock_unpromoted()?, self.state()?);
        if state.files.token != token {
            return Err(refusal("another round has intervened"));
        }
        state.files =
            FilesPosition { received_bytes: state.files.received_bytes + round.data_bytes, ..files };
        // A stopped service still needs its image.
        if !images.is_empty() {
            state.images = images;
        }
        write_json(&journal.join(STATE), &state)?;
        fs::rename(&journal, self.path.join(JOURNAL)).map_err(Error::file("commit", &journal))?;
        disk::sync(&self.path)?;
        self.apply_journal()
    }

    /// Applies the entries of a committed round in order, and deletes each once its changes are durable.
    pub(super) fn apply_journal(&self) -> Result<(), Error> {
        let journal = self.path.join(JOURNAL);
        let entries = match journal.read_dir() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>),
        };
        let entries = entries.map_err(Error::file("read", &journal))?;
        let mut names =
            Vec::from_iter(entries.iter().filter_map(|entry| entry.file_name().into_string().ok()));
        names.sort();
        for name in &names {
            let [_count, volume, kind] = Vec::from_iter(name.split('.'))[..] else { continue };
            let (path, Ok(volume)) = (journal.join(name), volume.parse()) else { continue };
            if kind == MANIFEST {
                fs::rename(&path, self.data(volume).with_file_name(MANIFEST))
                    .map_err(Error::file("move", &path))?;
                continue;
            }
            let mut changes = BufReader::new(File::open(&path).map_err(Error::file("open", &path))?);
            let has_changes = Receiver::replay(self.root(volume)?, &mut changes, &|_| Ok(()));
            if has_changes.map_err(self.error("update"))? {
                self.root(volume)?.sync().map_err(self.error("sync"))?;
            }
            fs::remove_file(&path).map_err(Error::file("remove", &path))?;
            disk::sync(&journal)?;
        }
        if names.iter().any(|name| name == STATE) {
            fs::rename(journal.join(STATE), self.path.join(STATE))
                .map_err(Error::file("commit", &journal))?;
        }
        disk::remove_directory(&journal)?;
        disk::sync(&self.path)
    }

    fn apply_changes(&self, volume: usize, changes: &mut dyn Read) -> Result<bool, Error> {
        let monitor = space_monitor(self.path.clone());
        Receiver::replay(self.root(volume)?, &mut BufReader::new(changes), &monitor)
            .map_err(self.error("fill"))
    }

    fn unpack_base_backup(&self, state: &State, archive: &mut dyn Read) -> Result<(), Error> {
        let server = state.files.server.as_ref().ok_or(refusal("it has no server"))?;
        if !Path::new(&server.directory).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(refusal("its data directory is outside of the volume"));
        }
        let directory = self.data(state.index_of(server)?).join(&server.directory);
        fs::create_dir_all(&directory).map_err(Error::file("create", &directory))?;
        let owner = Owner::Fixed { uid: server.uid, gid: server.gid };
        let options = UnpackOptions { owner, replace: Replace::SameKind, top: TopMetadata::Keep };
        let archive = SpaceChecked { input: archive, directory: &directory, unchecked_bytes: 0 };
        Root::open_volume(&directory)
            .and_then(|root| root.unpack(Path::new("/"), archive, options))
            .map_err(self.error("fill"))
    }

    fn read_log(&self, round: &mut RoundReader<'_>) -> Result<Vec<u8>, Error> {
        let mut data = Vec::new();
        round
            .take(*wal::SEGMENT_BYTES.end())
            .read_to_end(&mut data)
            .map(|_| data)
            .map_err(self.receive_error())
    }

    /// Writes a part of the log into `pg_wal`, where the server that replays it looks for it.
    fn append_log(
        &self,
        state: &State,
        previous: Option<LogPosition>,
        start: u64,
        mut position: LogPosition,
        data: &[u8],
    ) -> Result<(), Error> {
        let server = state.files.server.as_ref().ok_or(refusal("it has no server"))?;
        if !wal::continues(previous.as_ref(), start, &position, data.len() as u64) {
            return Err(refusal("its log does not continue that of the standby"));
        }
        if !data.is_empty() {
            check_space(&self.path, position.segment_bytes, 1).map_err(self.receive_error())?;
            let path = Path::new(&server.directory).join("pg_wal").join(wal::segment_name(&position, start));
            let file = self.root(state.index_of(server)?)?.open_or_create(&path, (server.uid, server.gid));
            let file = file.map_err(self.error("update"))?;
            file.set_len(position.segment_bytes)
                .and_then(|()| file.write_all_at(data, start % position.segment_bytes))
                .and_then(|()| file.sync_all())
                .map_err(Error::file("write", &path))?;
        }
        position.received_bytes = previous.map_or(0, |previous| previous.received_bytes + data.len() as u64);
        write_json(&self.path.join(LOG), &position)
    }

    /// Writes the data of a section to a new file, durably.
    fn store(&self, round: &mut RoundReader<'_>, path: &Path) -> Result<(), Error> {
        let mut file = File::create(path).map_err(Error::file("create", path))?;
        let mut data = SpaceChecked { input: round, directory: self.volumes.disk.root(), unchecked_bytes: 0 };
        io::copy(&mut data, &mut file).and_then(|_| file.sync_all()).map_err(self.receive_error())
    }

    fn next_of_round(&self, round: &mut RoundReader<'_>) -> Result<Record, Error> {
        round.next_record().map_err(self.receive_error())?.ok_or(refusal("it is incomplete"))
    }

    fn receive_error(&self) -> impl Fn(io::Error) -> Error + use<> {
        let name = self.name();
        move |source| match source.kind() {
            io::ErrorKind::StorageFull => Error::NoSpaceForCopy { name: name.clone(), source },
            _ => Error::content("receive", &name)(archive::Error::Read(source)),
        }
    }
}

/// An input that fails before its data would cause disk pressure in a directory.
struct SpaceChecked<'a> {
    input: &'a mut dyn Read,
    directory: &'a Path,
    unchecked_bytes: u64,
}

impl Read for SpaceChecked<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unchecked_bytes >= CHECKED_BYTES {
            self.unchecked_bytes = 0;
            check_space(self.directory, CHECKED_BYTES, 1)?;
        }
        self.input.read(buffer).inspect(|length| self.unchecked_bytes += *length as u64)
    }
}

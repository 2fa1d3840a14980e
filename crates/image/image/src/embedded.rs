//! The embedded image, which needs no registry: it consists of one program of this host, and its shared libraries if it
//! is dynamically linked.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use archive::Observer;
use registry_client::image_config::{HistoryEntry, ImageConfig};
use registry_client::{Digest, Digester, ImageContent, Platform, Reference};

use crate::disk::{StagingDirectory, disk_error};
use crate::error::Error;
use crate::image::Image;
use crate::index::EmbeddedSource;
use crate::layers;
use crate::shared_libraries;
use crate::store::{ImageStore, NewImage, run_blocking};
use crate::tar_split;
use crate::unpack::UnpackedLayer;

/// The program's name in the image.
const FILE: &str = "drover";
/// Constant, so that images of the same program have the same id on all hosts.
const CREATED: &str = "1970-01-01T00:00:00Z";

impl ImageStore {
    /// Creates an image of a program, whose containers run `/drover whoami`.
    ///
    /// The layer contains a hard link to the program if possible, so that daemon and containers share its pages in
    /// memory. Does not read the program if it is already installed and unchanged.
    pub async fn install_embedded(&self, name: &Reference, file: &Path) -> Result<Image, Error> {
        self.install_embedded_with(name, file, None).await
    }

    /// Like [`install_embedded`](Self::install_embedded), with a directory in which the stores of one machine share the
    /// digests of static programs. Hashing an unoptimized binary takes a second, and tests start hundreds of daemons.
    pub async fn install_embedded_with(
        &self,
        name: &Reference,
        file: &Path,
        digest_cache: Option<PathBuf>,
    ) -> Result<Image, Error> {
        let (images, name, file) = (self.clone(), name.clone(), file.to_owned());
        run_blocking(move || images.install_blocking(&name, &file, digest_cache.as_deref())).await
    }

    /// Returns the modification time of an embedded image's program, in nanoseconds since 1970, or `None` for other
    /// images. The configuration of the image has no real time, so that its id is the same on all hosts.
    pub fn embedded_modified_ns(&self, id: Digest) -> Option<i128> {
        let state = self.inner.lock_state();
        state.index.tables().embedded.values().find(|source| source.id == id).map(|source| source.modified_ns)
    }

    /// Returns the image with a name if it is an embedded one.
    pub(crate) fn find_embedded(&self, name: &Reference) -> Option<Image> {
        let id = self.inner.lock_state().index.tables().embedded.get(&name.to_string())?.id;
        self.find(&name.to_string()).filter(|image| image.id == id)
    }

    fn install_blocking(
        &self,
        name: &Reference,
        file: &Path,
        digest_cache: Option<&Path>,
    ) -> Result<Image, Error> {
        let mut program = File::open(file).map_err(disk_error("open", file))?;
        let metadata = program.metadata().map_err(disk_error("read", file))?;
        if let Some(image) = self.find_installed(name, &metadata) {
            return Ok(image);
        }
        let libraries = shared_libraries::list(file).unwrap_or_else(|error| {
            tracing::warn!(%name, %error, "containers of this image will not start: the shared libraries of its program were not found");
            Vec::new()
        });
        let tar = LayerTar::of(metadata.len(), &libraries).map_err(disk_error("read", file))?;
        let diff_id = match digest_cache {
            Some(cache) if libraries.is_empty() => {
                tar.cached_digest(&mut program, &cache.join(cache_key(&metadata)))
            }
            Some(_) | None => tar.digest(&mut program),
        };
        let diff_id = diff_id.map_err(disk_error("read", file))?;
        let pin = self.inner.layers.pin(diff_id);
        if self.inner.layers.get(diff_id).is_none() {
            let staging = self.inner.layers.create_staging()?;
            populate_layer(&staging, file, &metadata, &tar)?;
            let (tar_bytes, size_bytes) =
                (tar.length(), tar.files.iter().map(|tar_file| tar_file.size).sum());
            self.inner.layers.commit(staging, UnpackedLayer { diff_id, tar_bytes, size_bytes }, None)?;
        }
        let config = build_config(diff_id);
        let id = Digest::of(&config);
        let references = vec![name.clone()];
        let (image, _) = self.register(NewImage {
            id,
            config: &config,
            manifest: None,
            index: None,
            references,
            pins: vec![pin],
        })?;
        let embedded = fingerprint(id, &metadata);
        self.inner.lock_state().index.update(|tables| tables.embedded.insert(name.to_string(), embedded))?;
        Ok(image)
    }

    fn find_installed(&self, name: &Reference, metadata: &fs::Metadata) -> Option<Image> {
        let state = self.inner.lock_state();
        let tables = state.index.tables();
        let embedded = tables.embedded.get(&name.to_string())?;
        let is_named = tables.references.get(&name.to_string()) == Some(&embedded.id);
        if !is_named || *embedded != fingerprint(embedded.id, metadata) {
            return None;
        }
        let image = self.build_image(&state, embedded.id)?;
        image.layers.first()?.join(FILE).exists().then_some(image)
    }
}

fn fingerprint(id: Digest, metadata: &fs::Metadata) -> EmbeddedSource {
    let modified_ns = i128::from(metadata.mtime()) * 1_000_000_000 + i128::from(metadata.mtime_nsec());
    EmbeddedSource {
        id,
        device: metadata.dev(),
        inode: metadata.ino(),
        size_bytes: metadata.len(),
        modified_ns,
    }
}

/// Returns a file name that changes whenever the [`fingerprint`] of a program does.
fn cache_key(metadata: &fs::Metadata) -> String {
    let modified = format!("{}.{:09}", metadata.mtime(), metadata.mtime_nsec());
    format!("{}-{}-{}-{modified}", metadata.dev(), metadata.ino(), metadata.len())
}

/// The tar stream from which the layer would have been unpacked. It is never stored, but determines the layer's digest,
/// so that anyone can verify it.
struct LayerTar {
    /// The program, followed by its libraries.
    files: Vec<TarFile>,
}

/// One file in the tar stream.
struct TarFile {
    /// Path in the image, without a leading slash.
    path: PathBuf,
    header: tar::Header,
    size: u64,
    /// Padding up to the next header, or the end-of-archive marker.
    padding: Vec<u8>,
}

impl TarFile {
    fn of(path: &Path, size: u64) -> io::Result<Self> {
        let mut header = tar::Header::new_ustar();
        header.set_path(path)?;
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(size);
        header.set_mode(0o755);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(0);
        header.set_cksum();
        let padding = vec![0; (size.wrapping_neg() % 512) as usize];
        Ok(Self { path: path.to_owned(), header, size, padding })
    }

    fn digest(&self, file: &mut File, digester: &mut Digester) -> io::Result<()> {
        digester.update(self.header.as_bytes());
        let mut buffer = vec![0; 1 << 20];
        let mut remaining = self.size;
        loop {
            let count = file.read(&mut buffer)?;
            if count == 0 {
                break;
            }
            remaining =
                remaining.checked_sub(count as u64).ok_or_else(|| io::Error::other("the file is growing"))?;
            digester.update(&buffer[..count]);
        }
        if remaining > 0 {
            return Err(io::Error::other("the file is shrinking"));
        }
        digester.update(&self.padding);
        Ok(())
    }

    /// Returns the path of a library on this host.
    fn source(&self) -> PathBuf {
        Path::new("/").join(&self.path)
    }
}

impl LayerTar {
    fn of(size: u64, libraries: &[PathBuf]) -> io::Result<Self> {
        let mut files = vec![TarFile::of(Path::new(FILE), size)?];
        for library in libraries {
            let path = library.strip_prefix("/").map_err(io::Error::other)?;
            files.push(TarFile::of(path, fs::metadata(library)?.len())?);
        }
        // The end-of-archive marker: two blocks of zeros.
        if let Some(last) = files.last_mut() {
            last.padding.extend([0; 1024]);
        }
        Ok(Self { files })
    }

    fn length(&self) -> u64 {
        let length = |tar_file: &TarFile| {
            (tar_file.header.as_bytes().len() + tar_file.padding.len()) as u64 + tar_file.size
        };
        self.files.iter().map(length).sum()
    }

    fn cached_digest(&self, program: &mut File, entry: &Path) -> io::Result<Digest> {
        // An entry that another process is still writing is too short to be parsed.
        if let Ok(digest) = fs::read_to_string(entry).unwrap_or_default().parse() {
            return Ok(digest);
        }
        let digest = self.digest(program)?;
        if let Err(error) = fs::write(entry, digest.to_string()) {
            tracing::debug!(entry = %entry.display(), %error, "the digest of the program was not cached");
        }
        Ok(digest)
    }

    fn digest(&self, program: &mut File) -> io::Result<Digest> {
        let mut digester = Digester::default();
        for (number, tar_file) in self.files.iter().enumerate() {
            match number {
                0 => tar_file.digest(program, &mut digester)?,
                _ => tar_file.digest(&mut File::open(tar_file.source())?, &mut digester)?,
            }
        }
        Ok(digester.finish())
    }
}

fn populate_layer(
    staging: &StagingDirectory,
    file: &Path,
    metadata: &fs::Metadata,
    tar: &LayerTar,
) -> Result<(), Error> {
    let directory = staging.path().join(layers::FS_DIRECTORY);
    fs::set_permissions(&directory, fs::Permissions::from_mode(0o755))
        .map_err(disk_error("write", &directory))?;
    let target = directory.join(FILE);
    link_or_copy(file, &target, metadata).map_err(disk_error("write", &target))?;
    for library in &tar.files[1..] {
        let target = directory.join(&library.path);
        copy_library(&library.source(), &target).map_err(disk_error("write", &target))?;
    }
    let skeleton_path = staging.path().join(layers::SKELETON_FILE);
    let write = || {
        let mut skeleton = tar_split::SkeletonWriter::new(tar_split::NamedFile::create(&skeleton_path)?);
        for tar_file in &tar.files {
            skeleton.segment(tar_file.header.as_bytes())?;
            skeleton.file_content(&tar_file.path, tar_file.size)?;
            skeleton.segment(&tar_file.padding)?;
        }
        skeleton.finish()
    };
    Ok(write().map_err(disk_error("write", &skeleton_path))?)
}

fn copy_library(source: &Path, target: &Path) -> io::Result<()> {
    if let Some(parent) = target.parent() {
        DirBuilder::new().recursive(true).mode(0o755).create(parent)?;
    }
    fs::copy(source, target)?;
    fs::set_permissions(target, fs::Permissions::from_mode(0o755))
}

fn link_or_copy(file: &Path, target: &Path, metadata: &fs::Metadata) -> io::Result<()> {
    // A hard link shares the mode, so that it must be executable for all users.
    if metadata.mode() & 0o555 == 0o555 {
        let linked = fs::canonicalize(file).and_then(|resolved| fs::hard_link(resolved, target));
        if linked.is_ok() && fs::metadata(target)?.ino() == metadata.ino() {
            return Ok(());
        }
        if linked.is_ok() {
            fs::remove_file(target)?;
        }
    }
    // The file system may create a reflink.
    fs::copy(file, target)?;
    fs::set_permissions(target, fs::Permissions::from_mode(0o755))
}

fn build_config(diff_id: Digest) -> Vec<u8> {
    let config = ImageConfig {
        entrypoint: Some(vec![format!("/{FILE}"), "whoami".into()]),
        env: vec!["PATH=/".into()],
        exposed_ports: vec!["8080/tcp".into()],
        labels: [("org.opencontainers.image.title".into(), "drover/whoami".into())].into(),
        working_dir: "/".into(),
        ..ImageConfig::default()
    };
    let history = HistoryEntry {
        created: CREATED.into(),
        created_by: "drover daemon".into(),
        comment: "the program itself".into(),
        ..HistoryEntry::default()
    };
    let content = ImageContent {
        platform: Platform { variant: None, ..Platform::host() },
        created: CREATED.into(),
        author: String::new(),
        comment: String::new(),
        config,
        diff_ids: vec![diff_id],
        history: vec![history],
    };
    content.encode()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_has_fixed_bytes() {
        let layer = Digest::of(b"layer");

        let config = String::from_utf8(build_config(layer)).unwrap();

        let expected = concat!(
            r#"{"architecture":"ARCH","config":{"Entrypoint":["/drover","whoami"],"Env":["PATH=/"],"#,
            r#""ExposedPorts":{"8080/tcp":{}},"Labels":{"org.opencontainers.image.title":"drover/whoami"},"#,
            r#""WorkingDir":"/"},"created":"1970-01-01T00:00:00Z","history":[{"comment":"the program itself","#,
            r#""created":"1970-01-01T00:00:00Z","created_by":"drover daemon"}],"os":"linux","#,
            r#""rootfs":{"diff_ids":["LAYER"],"type":"layers"}}"#,
        );
        assert_eq!(
            config,
            expected.replace("ARCH", &Platform::host().architecture).replace("LAYER", &layer.to_string())
        );
    }
}

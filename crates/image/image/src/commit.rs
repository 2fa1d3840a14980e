//! Images that are made on this host: from the writable layers of containers, and with a new configuration.

use std::fs;
use std::io::{self, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use archive::{LayerSink, Observer, Root};
use registry_client::image_config::ConfigFile;
use registry_client::manifest::parse_json;
use registry_client::{Digest, Digester, ImageContent, Reference};

use crate::disk::disk_error;
use crate::error::Error;
use crate::image::Image;
use crate::layers::{self, Pin};
use crate::store::{ImageStore, NewImage, no_such_image, run_blocking};
use crate::tar_split::{NamedFile, SkeletonWriter};
use crate::unpack::{self, UnpackedLayer};

const COPY_BYTES: usize = 128 << 10;

/// A layer that is not removed, although no image has it yet.
#[derive(Debug, Clone)]
pub struct PinnedLayer {
    pub diff_id: Digest,
    /// The size of its files.
    pub size_bytes: u64,
    _pin: Arc<Pin>,
}

/// What becomes of the files that [`ImageStore::add_layer`] takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LayerTransfer {
    /// The directory is moved.
    Move,
    /// The files stay, as for a container that goes on using them.
    Copy,
}

/// An image that containers can use by its ID until this value is dropped. It has no name and is not on disk.
#[derive(Debug)]
pub struct StagedImage {
    pub id: Digest,
    images: ImageStore,
    _layers: Vec<PinnedLayer>,
}

impl Drop for StagedImage {
    fn drop(&mut self) {
        self.images.inner.lock_state().staged.remove(&self.id);
    }
}

impl ImageStore {
    /// Adds the upper directory of an overlayfs as a layer. Returns `None` if it has no files.
    pub async fn add_layer(
        &self,
        upper: &Path,
        transfer: LayerTransfer,
    ) -> Result<Option<PinnedLayer>, Error> {
        let (images, upper) = (self.clone(), upper.to_owned());
        run_blocking(move || {
            if fs::read_dir(&upper).map_err(disk_error("read", &upper))?.next().is_none() {
                return Ok(None);
            }
            let layer = images.create_layer(&|files, skeleton| match transfer {
                LayerTransfer::Move => match fs::rename(&upper, files) {
                    Ok(()) => pack(files, skeleton),
                    Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                        images.copy_layer(&upper, files, skeleton, None)
                    }
                    Err(error) => Err(disk_error("move", &upper)(error).into()),
                },
                LayerTransfer::Copy => images.copy_layer(&upper, files, skeleton, None),
            });
            layer.map(Some)
        })
        .await
    }

    /// Returns a copy of a layer in which no file is newer than a time in seconds since 1970.
    pub async fn clamp_file_times(&self, layer: PinnedLayer, mtime_max: i64) -> Result<PinnedLayer, Error> {
        let images = self.clone();
        run_blocking(move || {
            let PinnedLayer { diff_id, _pin, .. } = layer;
            let source =
                images.inner.layers.get(diff_id).ok_or_else(|| no_such_image(&diff_id.to_string()))?;
            images.create_layer(&|files, skeleton| {
                images.copy_layer(&source.files(), files, skeleton, Some(mtime_max))
            })
        })
        .await
    }

    /// Adds a layer whose directory and skeleton `write` creates at the given paths. Blocks.
    fn create_layer(
        &self,
        write: &dyn Fn(&Path, &Path) -> Result<UnpackedLayer, Error>,
    ) -> Result<PinnedLayer, Error> {
        let staging = self.inner.layers.create_staging()?;
        let unpacked =
            write(&staging.path().join(layers::FS_DIRECTORY), &staging.path().join(layers::SKELETON_FILE))?;
        let (layer, pin) = self.inner.layers.commit(staging, unpacked, None)?;
        Ok(PinnedLayer { diff_id: layer.diff_id, size_bytes: layer.size_bytes, _pin: Arc::new(pin) })
    }

    /// Packs a layer, and unpacks it into another directory.
    fn copy_layer(
        &self,
        upper: &Path,
        files: &Path,
        skeleton: &Path,
        mtime_max: Option<i64>,
    ) -> Result<UnpackedLayer, Error> {
        let (reader, writer) = io::pipe().map_err(disk_error("copy", upper))?;
        std::thread::scope(|scope| {
            let packing = scope.spawn(move || {
                let mut sink = TarStream(BufWriter::with_capacity(COPY_BYTES, writer));
                Root::open(upper)?.pack_layer(mtime_max, &mut sink)?;
                sink.0.flush().map_err(archive::Error::Write)
            });
            let unpacked = unpack::layer(
                Box::new(reader),
                Digester::default(),
                files,
                skeleton,
                self.inner.config.limits,
            );
            match (unpacked, packing.join()) {
                (Ok(unpacked), Ok(Ok(()))) => Ok(unpacked),
                // If unpacking has failed, packing has too, because nobody reads any more.
                (Err(source), Ok(Ok(()) | Err(archive::Error::Write(_)))) => {
                    Err(Error::Unpack { what: "the files of a container".to_owned(), source })
                }
                (_, Ok(Err(source))) => Err(Error::PackLayer(source)),
                (_, Err(panic)) => std::panic::resume_unwind(panic),
            }
        })
    }

    /// Protects an existing layer from removal. Returns `None` if there is no such layer.
    pub fn pin_layer(&self, diff_id: Digest) -> Option<PinnedLayer> {
        // The pin comes first, so that the layer is not removed between the two steps.
        let pin = self.inner.layers.pin(diff_id);
        let layer = self.inner.layers.get(diff_id)?;
        Some(PinnedLayer { diff_id, size_bytes: layer.size_bytes, _pin: Arc::new(pin) })
    }

    /// Makes an image available to containers, without writing it to disk. Its comment is replaced.
    pub fn stage(&self, content: &ImageContent, layers: Vec<PinnedLayer>) -> Result<StagedImage, Error> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        // Several builds can stage equal images. Each has an ID of its own, which ends with the staged image.
        let comment = format!("staged {}", COUNT.fetch_add(1, Ordering::Relaxed));
        let config = ImageContent { comment, ..content.clone() }.encode();
        let id = Digest::of(&config);
        let parsed: ConfigFile = parse_json("image configuration", &config)?;
        self.inner.lock_state().staged.insert(id, Arc::new(parsed));
        Ok(StagedImage { id, images: self.clone(), _layers: layers })
    }

    /// Adds an image whose layers are pinned, and assigns the references to it.
    pub async fn add_image(
        &self,
        content: &ImageContent,
        references: Vec<Reference>,
    ) -> Result<Image, Error> {
        let (images, config) = (self.clone(), content.encode());
        let (layers, names) = (content.diff_ids.clone(), references.clone());
        let image = run_blocking(move || {
            let id = Digest::of(&config);
            // The pins come first, so that no layer is removed between the two steps.
            let pins = layers.iter().map(|diff_id| images.inner.layers.pin(*diff_id)).collect();
            if let Some(missing) = layers.iter().find(|diff_id| images.inner.layers.get(**diff_id).is_none())
            {
                return Err(no_such_image(&missing.to_string()));
            }
            let complete = NewImage { id, config: &config, manifest: None, index: None, references, pins };
            Ok(images.register(complete)?.0)
        })
        .await?;
        self.announce(names).await;
        Ok(image)
    }
}

/// Computes the digest of a layer from its files, and writes its skeleton.
fn pack(files: &Path, skeleton_path: &Path) -> Result<UnpackedLayer, Error> {
    let failed = |source| Error::Unpack { what: "the files of a container".to_owned(), source };
    let skeleton = NamedFile::create(skeleton_path).map_err(unpack::Error::from_io).map_err(failed)?;
    let mut sink = LayerHasher {
        skeleton: SkeletonWriter::new(skeleton),
        digester: Digester::default(),
        tar_bytes: 0,
        size_bytes: 0,
        buffer: vec![0; COPY_BYTES],
    };
    let root = Root::open(files).map_err(Error::PackLayer)?;
    root.pack_layer(None, &mut sink).map_err(Error::PackLayer)?;
    let LayerHasher { skeleton, digester, tar_bytes, size_bytes, buffer: _ } = sink;
    skeleton.finish().map_err(unpack::Error::from_io).map_err(failed)?;
    Ok(UnpackedLayer { diff_id: digester.finish(), tar_bytes, size_bytes })
}

/// Writes a layer as a tar stream.
struct TarStream<W>(W);

impl<W: Write> LayerSink for TarStream<W> {
    fn segment(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes)
    }

    fn content(&mut self, _path: &Path, size: u64, file: &mut dyn Read) -> io::Result<()> {
        let count = io::copy(&mut file.take(size), &mut self.0)?;
        // The file of a running container may have been truncated meanwhile.
        io::copy(&mut io::repeat(0).take(size - count), &mut self.0)?;
        Ok(())
    }
}

/// Hashes a layer whose files stay where they are.
struct LayerHasher {
    skeleton: SkeletonWriter<NamedFile>,
    digester: Digester,
    tar_bytes: u64,
    size_bytes: u64,
    buffer: Vec<u8>,
}

impl LayerSink for LayerHasher {
    fn segment(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.digester.update(bytes);
        self.tar_bytes += bytes.len() as u64;
        self.skeleton.segment(bytes)
    }

    fn content(&mut self, path: &Path, size: u64, file: &mut dyn Read) -> io::Result<()> {
        self.skeleton.file_content(path, size)?;
        let mut content = file.take(size);
        let mut count = 0;
        loop {
            match content.read(&mut self.buffer)? {
                0 => break,
                length => {
                    self.digester.update(&self.buffer[..length]);
                    count += length as u64;
                }
            }
        }
        if count < size {
            return Err(io::Error::other(format!("{} was truncated meanwhile", path.display())));
        }
        self.tar_bytes += size;
        self.size_bytes += size;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use registry_client::Platform;
    use registry_client::image_config::ImageConfig;

    use super::*;
    use crate::config::Config;

    #[tokio::test]
    async fn equal_staged_images_end_independently() {
        let directory = tempfile::tempdir().unwrap();
        let config = Config { root: directory.path().join("images"), ..Config::default() };
        let images = ImageStore::open(config).await.unwrap();
        let upper = directory.path().join("upper");
        fs::create_dir(&upper).unwrap();
        fs::write(upper.join("file"), "x").unwrap();
        let layer = images.add_layer(&upper, LayerTransfer::Copy).await.unwrap().unwrap();
        let content = ImageContent {
            platform: Platform::host(),
            created: "1970-01-01T00:00:00Z".to_owned(),
            author: String::new(),
            comment: String::new(),
            config: ImageConfig::default(),
            diff_ids: vec![layer.diff_id],
            history: Vec::new(),
        };
        let first = images.stage(&content, vec![layer.clone()]).unwrap();
        let second = images.stage(&content, vec![layer]).unwrap();

        drop(first);

        assert!(images.find(&second.id.to_string()).is_some(), "another build still uses it");
    }
}

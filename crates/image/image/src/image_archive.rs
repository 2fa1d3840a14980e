//! Reading of image archives: `docker save` archives and OCI image layouts.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use archive::{EntryKind, TarReader, TrailingData};
use registry_client::image_config::ConfigFile;
use registry_client::manifest::{self, DOCUMENT_BYTES_MAX, Descriptor, Document, parse_json};
use registry_client::{Digest, ManifestSearch, Platform, Reference};
use serde::Deserialize;

use crate::disk::StagingDirectory;
use crate::layers::{Layers, Pin};
use crate::unpack::{self, CountingReader, LimitedReader, Limits, decompress};

/// Limit for chains of links in an archive.
const LINKS_MAX: usize = 8;

/// An error of reading an image archive.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "the archive holds no images: it has neither manifest.json (docker save) nor index.json (OCI layout)"
    )]
    NoImages,
    #[error("the archive is incomplete: {0} is missing")]
    Missing(String),
    /// A file does not match its digest.
    #[error("the archive is damaged: {name} has digest {actual}")]
    Damaged { name: String, actual: Digest },
    #[error(transparent)]
    Document(#[from] manifest::Error),
    #[error("no image in the archive is for {0}")]
    NoPlatform(Platform),
    /// The archive could not be read, or its files could not be stored.
    #[error("read the archive")]
    Read(#[from] unpack::Error),
}

#[derive(Debug)]
pub(crate) struct ArchivedImage {
    pub(crate) names: Vec<String>,
    pub(crate) config: Vec<u8>,
    /// Ordered from the lowest layer to the topmost.
    pub(crate) layers: Vec<SpooledFile>,
}

/// The content of an entry of an index.
enum OciEntry {
    Image(ArchivedImage),
    Index(Vec<Descriptor>),
    Artifact,
}

/// The location of an archive's file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SpooledFile {
    Stored(PathBuf),
    /// Not stored: the file is named after the digest of a layer that is already unpacked.
    UnpackedLayer(Digest),
}

/// The files of an archive, spooled to disk until its images are unpacked, because the archive may contain them in any
/// order.
pub(crate) struct Spool {
    directory: StagingDirectory,
    files: BTreeMap<PathBuf, SpooledFile>,
    links: BTreeMap<PathBuf, PathBuf>,
    /// Pins on layers that were not spooled because they are already unpacked.
    pins: Vec<Pin>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerManifest {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

impl Spool {
    pub(crate) fn read(
        archive: impl Read + Send,
        directory: StagingDirectory,
        limits: Limits,
        layers: &Arc<Layers>,
    ) -> Result<Self, Error> {
        let (compressed, count) = CountingReader::new(archive);
        let decompressed = decompress(compressed).map_err(unpack::Error::from_io)?;
        let decompressed = LimitedReader::new(decompressed, count, limits.archive_bytes_max, limits);
        let mut stream = TarReader::new(decompressed);
        let mut spool = Self { directory, files: BTreeMap::new(), links: BTreeMap::new(), pins: Vec::new() };
        let mut buffer = vec![0; 128 << 10];
        let mut entries = 0;
        while let Some(entry) = stream.next().map_err(unpack::Error::from_io)? {
            entries += 1;
            let spool_path = spool.directory.path().join(entries.to_string());
            if entries > limits.entries_max {
                return Err(unpack::Error::TooManyEntries { entries_max: limits.entries_max }.into());
            }
            let path = unpack::sanitize_path(&entry.path)?;
            match entry.kind {
                EntryKind::File => {
                    let file = match find_unpacked_layer(&path, layers) {
                        Some((diff_id, pin)) => {
                            spool.pins.push(pin);
                            SpooledFile::UnpackedLayer(diff_id)
                        }
                        None => {
                            write_file(&spool_path, &mut stream, &mut buffer)?;
                            SpooledFile::Stored(spool_path)
                        }
                    };
                    spool.files.insert(path, file);
                }
                EntryKind::Symlink => {
                    spool.links.insert(path.clone(), resolve_symlink(&path, &entry.link));
                }
                EntryKind::HardLink => {
                    spool.links.insert(path, unpack::sanitize_path(&entry.link)?);
                }
                EntryKind::Directory | EntryKind::CharDevice | EntryKind::BlockDevice | EntryKind::Fifo => {}
            }
        }
        stream.finish(TrailingData::ReadAll).map_err(unpack::Error::from_io)?;
        Ok(spool)
    }

    /// Returns the images listed in the archive's manifest or index.
    pub(crate) fn images(&self, host: &Platform) -> Result<Vec<ArchivedImage>, Error> {
        if self.find("manifest.json").is_ok() {
            return self.docker_images();
        }
        if self.find("index.json").is_ok() {
            return self.oci_images(host);
        }
        Err(Error::NoImages)
    }

    /// Returns only the images for a platform.
    pub(crate) fn images_of_platform(&self, platform: &Platform) -> Result<Vec<ArchivedImage>, Error> {
        let is_for_platform = |image: &ArchivedImage| {
            let config = parse_json::<ConfigFile>("image configuration", &image.config);
            // An invalid configuration is reported when the image is loaded.
            config.map_or(true, |config| platform.can_run(&config.platform()))
        };
        let mut images: Vec<_> = self.images(platform)?.into_iter().filter(is_for_platform).collect();
        // If an archive has both lists, only the index has all platforms.
        if images.is_empty() && self.find("index.json").is_ok() {
            images.extend(self.oci_images(platform)?.into_iter().filter(is_for_platform));
        }
        if images.is_empty() { Err(Error::NoPlatform(platform.clone())) } else { Ok(images) }
    }

    fn docker_images(&self) -> Result<Vec<ArchivedImage>, Error> {
        let manifests: Vec<DockerManifest> = parse_json("manifest.json", &self.document("manifest.json")?)?;
        let images = manifests.into_iter().map(|manifest| {
            let DockerManifest { config, repo_tags, layers } = manifest;
            let layers = layers.unwrap_or_default();
            let layers: Result<Vec<SpooledFile>, Error> = layers.iter().map(|name| self.find(name)).collect();
            Ok(ArchivedImage {
                names: repo_tags.unwrap_or_default(),
                config: self.document(&config)?,
                layers: layers?,
            })
        });
        images.collect()
    }

    fn oci_images(&self, host: &Platform) -> Result<Vec<ArchivedImage>, Error> {
        let Document::Index(entries) = Document::parse("index.json", &self.document("index.json")?)? else {
            return Err(Error::NoImages);
        };
        let is_native =
            |entry: &&Descriptor| entry.known_platform().is_none_or(|platform| host.can_run(&platform));
        let mut images = Vec::new();
        // Unlike those of nested indexes, these entries are separate images.
        for entry in entries.iter().filter(|entry| entry.may_be_image()).filter(is_native) {
            let image = match self.oci_entry(entry)? {
                OciEntry::Image(image) => Some(image),
                OciEntry::Index(nested) => {
                    let image = self.select_image(host, nested)?;
                    if image.is_none() {
                        tracing::warn!(index = %entry.digest, "skipping an index without an image for {host}");
                    }
                    image
                }
                OciEntry::Artifact => None,
            };
            images.extend(
                image.map(|image| ArchivedImage { names: image_name(entry).into_iter().collect(), ..image }),
            );
        }
        // One for a compatible architecture is better than none.
        if images.is_empty() && !entries.is_empty() {
            images.push(self.select_image(host, entries)?.ok_or_else(|| Error::NoPlatform(host.clone()))?);
        }
        Ok(images)
    }

    /// Returns the best image of an index for this host.
    fn select_image(
        &self,
        host: &Platform,
        entries: Vec<Descriptor>,
    ) -> Result<Option<ArchivedImage>, Error> {
        let mut search = ManifestSearch::new(host, entries);
        while let Some(entry) = search.next() {
            match self.oci_entry(&entry)? {
                OciEntry::Image(image) => {
                    let config: ConfigFile = parse_json("image configuration", &image.config)?;
                    if search.accepts(&entry, &config.platform()) {
                        return Ok(Some(image));
                    }
                }
                OciEntry::Index(nested) => search.add(nested),
                OciEntry::Artifact => {}
            }
        }
        Ok(None)
    }

    fn oci_entry(&self, entry: &Descriptor) -> Result<OciEntry, Error> {
        let manifest = match Document::parse(&entry.digest.to_string(), &self.blob(entry)?)? {
            Document::Index(entries) => return Ok(OciEntry::Index(entries)),
            Document::Manifest(manifest) if manifest.is_artifact() => return Ok(OciEntry::Artifact),
            Document::Manifest(manifest) => manifest,
        };
        let config = self.blob(&manifest.config)?;
        let parsed: ConfigFile = parse_json("image configuration", &config)?;
        let layers = manifest.rootfs_layers(parsed.rootfs.diff_ids.len());
        let layers =
            layers.iter().map(|layer| self.find(&blob_name(layer.digest))).collect::<Result<_, _>>()?;
        Ok(OciEntry::Image(ArchivedImage { names: image_name(entry).into_iter().collect(), config, layers }))
    }

    fn blob(&self, descriptor: &Descriptor) -> Result<Vec<u8>, Error> {
        let name = blob_name(descriptor.digest);
        let bytes = self.document(&name)?;
        let actual = descriptor.digest.recompute(&bytes);
        if actual == descriptor.digest { Ok(bytes) } else { Err(Error::Damaged { name, actual }) }
    }

    fn document(&self, name: &str) -> Result<Vec<u8>, Error> {
        let SpooledFile::Stored(path) = self.find(name)? else { return Err(Error::Missing(name.to_owned())) };
        let read = || -> io::Result<Vec<u8>> {
            let file = File::open(&path)?;
            if file.metadata()?.len() > DOCUMENT_BYTES_MAX {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("{name} is longer than 8 MiB"),
                ));
            }
            fs::read(&path)
        };
        read().map_err(|error| unpack::Error::Read(error).into())
    }

    fn find(&self, name: &str) -> Result<SpooledFile, Error> {
        let mut path = unpack::sanitize_path(name.as_bytes())?;
        for _ in 0..LINKS_MAX {
            if let Some(file) = self.files.get(&path) {
                return Ok(file.clone());
            }
            match self.links.get(&path) {
                Some(target) => path = target.clone(),
                None => break,
            }
        }
        Err(Error::Missing(name.to_owned()))
    }
}

/// Returns the unpacked layer after whose digest a file is named. Tools name layers `DIGEST` or `DIGEST.tar`.
fn find_unpacked_layer(path: &Path, layers: &Arc<Layers>) -> Option<(Digest, Pin)> {
    let name = path.file_stem()?.to_str()?;
    let diff_id: Digest = format!("sha256:{name}").parse().ok()?;
    // The pin comes before the lookup, so that the layer cannot be removed in between.
    let pin = layers.pin(diff_id);
    layers.get(diff_id).map(|_here| (diff_id, pin))
}

fn write_file(path: &Path, stream: &mut impl Read, buffer: &mut [u8]) -> Result<(), Error> {
    let failed = |source| unpack::Error::Write { path: path.to_owned(), source };
    let mut file = File::create(path).map_err(failed)?;
    loop {
        let count = stream.read(buffer).map_err(unpack::Error::from_io)?;
        if count == 0 {
            return Ok(());
        }
        file.write_all(&buffer[..count]).map_err(failed)?;
    }
}

/// Returns the path of a blob in an OCI image layout.
pub(crate) fn blob_name(digest: Digest) -> String {
    format!("blobs/{}/{}", digest.algorithm(), digest.hex())
}

/// Resolves the target of a symbolic link. Targets outside the archive do not match any file.
fn resolve_symlink(path: &Path, link: &[u8]) -> PathBuf {
    let mut target = match link.first() {
        Some(b'/') => PathBuf::new(),
        Some(_) | None => path.parent().unwrap_or(Path::new("")).to_owned(),
    };
    for part in String::from_utf8_lossy(link).split('/') {
        match part {
            "" | "." => {}
            ".." => {
                target.pop();
            }
            name => target.push(name),
        }
    }
    target
}

/// Returns the image's name from the annotations of an index entry. Tools write the complete name into one annotation,
/// and a name or only a tag into another.
fn image_name(entry: &Descriptor) -> Option<String> {
    let annotation = |key: &str| entry.annotations.get(key).cloned();
    let complete = annotation("io.containerd.image.name");
    let short = || annotation("org.opencontainers.image.ref.name").filter(|name| name.contains([':', '/']));
    complete.or_else(short).filter(|name| name.parse::<Reference>().is_ok())
}

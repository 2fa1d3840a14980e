//! Computes the name and the entries of an archive, without keeping its content.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};

use engine_json::{ArchiveBase, GitStatus, ProjectFile};
use image_reference::{Digester, ProjectArchive};

use crate::difference::{difference, stored_bytes};
use crate::header::{self, BLOCK_BYTES};
use crate::stream::{Layout, TarStream};
use crate::{Entry, Error, Tree, list_over, metadata};

/// The size up to which an archive is always whole, so that its name depends only on its files.
const SMALL_BYTES_MAX: u64 = 1 << 20;
/// The number of private files that nodes of format 6 accept.
const FORMAT_6_PRIVATE_FILES_MAX: usize = 100;

/// An archive that is ready for the upload of its topmost layer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packed {
    pub archive: ProjectArchive,
    /// The entries of all layers.
    pub files: Vec<ProjectFile>,
    layout: Layout,
}

impl Packed {
    /// Returns the tar file, for which the files are read again. Reading fails with [`Error::Changed`] if one differs.
    pub fn reader(&self) -> TarStream {
        TarStream::new(self.layout.clone(), self.files.clone())
    }

    /// Returns `true` if a base would save too little.
    pub fn is_small(&self) -> bool {
        self.files.iter().map(stored_bytes).sum::<u64>() <= SMALL_BYTES_MAX
    }
}

/// What determines an archive. Packing opens only the regular files of `tree`. Its entries belong to root and everybody can
/// read them, except for private files.
#[derive(Debug, Clone, Default)]
pub struct Source {
    pub stack: String,
    /// A secret that keeps those who see the digest from testing guesses of the content. Nodes ignore its field.
    pub salt: String,
    pub tree: Tree,
    /// The status of each entry, which a delivery needs; empty for an upload.
    pub statuses: BTreeMap<String, GitStatus>,
    /// The entries that a volume has got by adoption. They only take a replacement back.
    pub originals: BTreeSet<String>,
    /// See [`ProjectFile::origin`].
    pub origin: Option<String>,
    /// Set while nodes of format 6 have to accept the archive, which know no origin and only public modes.
    pub is_format_6: bool,
}

/// Creates the whole archive of an upload.
pub fn pack(stack: &str, salt: &str, tree: &Tree) -> Result<Packed, Error> {
    Source { stack: stack.to_owned(), salt: salt.to_owned(), tree: tree.clone(), ..Source::default() }.pack()
}

impl Source {
    /// Creates an archive with one layer.
    pub fn pack(&self) -> Result<Packed, Error> {
        self.pack_layer(self.tree.clone(), None)
    }

    /// Creates an archive with the files of `whole`, the result of [`Self::pack`], as a base and the differences from it.
    /// Returns `None` if these are too large.
    pub fn pack_over(&self, base: &ArchiveBase, whole: &Packed) -> Result<Option<Packed>, Error> {
        let layer = difference(&base.files, &whole.files, &self.tree);
        layer.map(|layer| self.pack_layer(layer, Some(base))).transpose()
    }

    fn pack_layer(&self, mut tree: Tree, base: Option<&ArchiveBase>) -> Result<Packed, Error> {
        if self.is_format_6 {
            for entry in tree.values_mut() {
                match entry {
                    Entry::File { private, .. } => *private = None,
                    Entry::PrivateDirectory(_) => *entry = Entry::Directory,
                    Entry::Directory | Entry::Symlink(_) | Entry::Whiteout => {}
                }
            }
        }
        let layout = Layout { salt: self.salt.clone(), trailer: self.trailer(&tree), tree };
        let mut tar =
            Hashing { input: TarStream::new(layout.clone(), Vec::new()), digester: Digester::default() };
        let files = list_over(base.map(|base| base.files.clone()).unwrap_or_default(), &mut tar)?;
        // The listing ends before the last block.
        io::copy(&mut tar, &mut io::sink())?;
        let mut layers = Vec::from_iter(base.map(|base| base.layer));
        layers.push(tar.digester.finish());
        Ok(Packed { archive: ProjectArchive::of_layers(&self.stack, &layers), files, layout })
    }

    fn trailer(&self, layer: &Tree) -> Vec<u8> {
        let mut private = metadata::private_paths(&self.tree, self.is_format_6);
        if self.is_format_6 && private.len() > FORMAT_6_PRIVATE_FILES_MAX {
            private.clear();
        }
        let letters = layer.keys().filter_map(|path| {
            let status = *self.statuses.get(path)?;
            Some(if self.originals.contains(path) {
                metadata::ORIGINAL
            } else {
                metadata::encode_status(status)
            })
        });
        let origin = self.origin.clone().filter(|_| !self.is_format_6).unwrap_or_default();
        let mut trailer = Vec::new();
        for (name, content) in [
            (metadata::PRIVATE_FILES, private.concat().into_bytes()),
            (metadata::GIT_STATUS, letters.collect()),
            (metadata::ORIGIN, origin.into_bytes()),
        ] {
            if !content.is_empty() {
                header::write_metadata(name, &content, &mut trailer);
            }
        }
        trailer.extend([0; 2 * BLOCK_BYTES]);
        trailer
    }
}

struct Hashing {
    input: TarStream,
    digester: Digester,
}

impl Read for Hashing {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.digester.update(&buffer[..count]);
        Ok(count)
    }
}

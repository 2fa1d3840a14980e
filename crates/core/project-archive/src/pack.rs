//! Computes the name and the entries of an archive, without keeping its content.

use std::io::{self, Read};

use engine_json::{GitStatus, ProjectFile};
use image_reference::{Digester, ProjectArchive};

use crate::header::{self, BLOCK_BYTES};
use crate::stream::{Layout, TarStream};
use crate::{Error, Tree, git_status, list, private_files};

/// An archive that is ready for its upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packed {
    pub archive: ProjectArchive,
    pub files: Vec<ProjectFile>,
    layout: Layout,
}

impl Packed {
    /// Returns the tar file, for which the files are read again. Reading fails with [`Error::Changed`] if one differs.
    pub fn reader(&self) -> TarStream {
        TarStream::new(self.layout.clone(), self.files.clone())
    }
}

/// Creates the archive of a stack, and opens only the regular files of `tree`. Its entries belong to root, and everybody
/// can read them.
///
/// The secret `salt` keeps those who see the digest from testing guesses of the content. Nodes ignore its field.
pub fn pack(stack: &str, salt: &str, tree: &Tree) -> Result<Packed, Error> {
    finish(stack, layout(salt, tree))
}

/// Like [`pack`] with the status of each path, which a delivery needs.
pub fn pack_with_git_status(
    stack: &str,
    salt: &str,
    tree: &Tree,
    status_of: impl Fn(&str) -> GitStatus,
) -> Result<Packed, Error> {
    let mut layout = layout(salt, tree);
    let letters: Vec<u8> = tree.keys().map(|path| git_status::encode(status_of(path))).collect();
    header::write_metadata(git_status::NAME, &letters, &mut layout.trailer);
    finish(stack, layout)
}

fn layout(salt: &str, tree: &Tree) -> Layout {
    let mut trailer = Vec::new();
    if let Some(paths) = private_files::encode(tree) {
        header::write_metadata(private_files::NAME, paths.as_bytes(), &mut trailer);
    }
    Layout { salt: salt.to_owned(), tree: tree.clone(), trailer }
}

fn finish(stack: &str, mut layout: Layout) -> Result<Packed, Error> {
    layout.trailer.extend([0; 2 * BLOCK_BYTES]);
    let mut tar =
        Hashing { input: TarStream::new(layout.clone(), Vec::new()), digester: Digester::default() };
    let files = list(&mut tar)?;
    // The listing ends before the last block.
    io::copy(&mut tar, &mut io::sink())?;
    Ok(Packed { archive: ProjectArchive::of_layer(stack, tar.digester.finish()), files, layout })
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

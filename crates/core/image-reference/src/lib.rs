//! References to images, such as `nginx:1.27` or `localhost:5000/web@sha256:…`, and the digests in them.
//!
//! * [`Reference`]: the name of an image, parsed by the grammar of the distribution project and normalized as in Docker.
//! * [`RepositoryName`] and [`Tag`]: the parts of such a name within a registry.
//! * [`RegistryLocation`]: whether a name belongs to the registry of the cluster.
//! * [`ProjectArchive`]: the reserved name of files that belong to a stack.
//! * [`Digest`]: the digest that identifies content.
//! * [`familiar`], [`familiar_name`] and [`without_digest`]: short forms for lists, where any text may stand.
//!
//! It only parses, compares and formats: it never contacts a registry, and does not know which images exist.

mod digest;
mod project_archive;
mod reference;
mod registry_location;
mod repository_name;

pub use digest::{Digest, Digester, ParseError as DigestError};
pub use project_archive::ProjectArchive;
pub use reference::{Error as ReferenceError, Reference, familiar, familiar_name, has_name, without_digest};
pub use registry_location::RegistryLocation;
pub use repository_name::{InvalidName, RepositoryName, Tag};

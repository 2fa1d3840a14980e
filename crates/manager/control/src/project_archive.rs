//! The effect of an uploaded project archive on the cluster state.

use model::{KeptImage, ProjectArchive};
use store::Change;

use crate::{Control, Error};

impl Control {
    /// Ends the backoff of the keepers that have found an archive lost.
    pub async fn retry_keepers(&self, archive: &ProjectArchive) -> Result<(), Error> {
        let retried = self.proposer.update(|view| {
            let change = view.kept_image(&archive.to_string()).and_then(|stored| {
                let mut image = KeptImage::clone(stored);
                image.retry_failed();
                (image != **stored).then(|| Change::Put(image.into()))
            });
            Ok::<_, Error>(change.into_iter().collect())
        });
        retried.await.map(drop)
    }
}

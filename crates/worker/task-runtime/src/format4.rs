//! Second copies while format 4 is active, which has no keepers in the log.

use agent::RuntimeError;

use crate::Runtime;

impl Runtime {
    /// Ensures that this node has the image of a service, and protects it from the garbage collection. Returns its id.
    pub async fn keep_announced_image(
        &self,
        service: &str,
        name: &str,
    ) -> Result<image::Digest, RuntimeError> {
        let image = self.image(name, &[]).await?;
        self.image_gc.record_service(service, image.id).await;
        Ok(image.id)
    }
}

//! The project archives that a task mounts instead of host paths which this node lacks.

use model::TaskTemplate;

/// Replaces each bind mount that has a fallback archive, if its source does not exist.
pub(crate) async fn replace_missing_sources(template: &mut TaskTemplate) {
    let fallbacks = &template.service_labels.extensions().project_fallbacks;
    for mount in &mut template.task.container.mounts {
        if let Some(replacement) = fallbacks.replacement(mount)
            && tokio::fs::metadata(&mount.source).await.is_err()
        {
            *mount = replacement;
        }
    }
}

//! Images: builds, registries, and the distribution to nodes.

mod build_cache_property;
mod build_git;
mod build_options;
mod build_role;
mod build_sources;
mod build_steps;
mod buildx_driver;
mod cluster_registry;
mod eviction;
mod image_build;
mod image_distribution;
mod registry;
mod registry_login;
mod registry_private;
mod stale_images;

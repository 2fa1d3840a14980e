//! Fake builds.

use std::sync::Arc;

use async_trait::async_trait;
use builder::BuildRequest;
use buildkit_server::{HttpBuild, Server};
use docker_api::ApiError;
use docker_api::backend::{Builds, ByteStream, ForwardedBuild, ProgressStream};
use engine::CommitOptions;
use engine_json as json;
use engine_json::container::BuildCachePruned;
use futures_util::{StreamExt, stream};

use super::{FakeEngine, drain};

#[async_trait]
impl Builds for FakeEngine {
    async fn build_image(
        &self,
        HttpBuild { request, .. }: HttpBuild,
        context: ByteStream,
        is_quiet: bool,
    ) -> Result<ProgressStream, ApiError> {
        let size = drain(context).await?.len();
        let names: Vec<String> = request.names.iter().map(ToString::to_string).collect();
        let BuildRequest { dockerfile, build_args, target, no_cache, extra_hosts, credentials, .. } = request;
        let no_cache = no_cache == builder::NoCache::All;
        let users: Vec<_> =
            credentials.into_iter().map(|(registry, auth)| (registry, auth.username)).collect();
        self.record(format!(
            "build {names:?} {dockerfile} {build_args:?} {target:?} {no_cache} {extra_hosts:?} {users:?} {size} {is_quiet}"
        ));
        let built = json::Built { id: "sha256:ab".to_owned() };
        let last = json::Progress { aux: Some(json::Aux::Built(built)), ..json::Progress::default() };
        Ok(stream::iter([json::Progress::stream("Step 1/1 : FROM a\n"), last]).boxed())
    }

    fn complete_build(&self, _build: ForwardedBuild, records: ProgressStream) -> ProgressStream {
        records
    }

    fn buildkit(&self) -> Result<Arc<Server>, ApiError> {
        Err(ApiError::not_supported("the fake engine has no builder"))
    }

    async fn commit(&self, container: &str, options: CommitOptions) -> Result<String, ApiError> {
        let name = options.name.map(|name| name.to_string());
        self.record(format!("commit {container} {name:?} {:?} {}", options.changes, options.pause));
        Ok("sha256:ab".to_owned())
    }

    async fn prune_build_cache(
        &self,
        filters: json::Filters,
        kept_bytes: u64,
    ) -> Result<BuildCachePruned, ApiError> {
        self.record(format!("prune build cache {} {kept_bytes}", filters.to_json()));
        Ok(BuildCachePruned { caches_deleted: Vec::new(), space_reclaimed: 7 })
    }
}

//! The files that give services their values, and that other checkouts may have with another content.

use anyhow::Result;
use compose::Stack;
use engine_json::{GitStatus, InputKind, InputSetting, ProjectMount};
use image_reference::Digest;

use super::git::{self, FileStatuses};

/// Adds the input files that Git does not track to the facts of a stack. `explicit` has the paths of the env files that
/// the command line names.
pub(super) async fn describe(stack: &mut Stack, explicit: &[String]) -> Result<()> {
    let work_tree = git::work_tree(&stack.project_mounts.dir).await?;
    let root = work_tree.clone().unwrap_or_else(|| git::resolve(&stack.project_mounts.dir));
    let mut files = stack.input_files.clone();
    for ProjectMount { service, source, target, .. } in &stack.project_mounts.mounts {
        let path = if source.is_dir() { source.join(".env") } else { source.clone() };
        // A larger file is never uploaded.
        if path.metadata().is_ok_and(|it| it.len() <= project_archive::BYTES_MAX) {
            let setting = InputSetting { service: service.clone(), field: target.clone() };
            files.entry(path).or_default().settings.insert(setting);
        }
    }
    for (path, mut file) in files {
        let Ok(name) = git::resolve(&path).strip_prefix(&root).map(|it| it.display().to_string()) else {
            continue;
        };
        let is_env_file = !matches!(file.kind, InputKind::Secret | InputKind::Other);
        let is_deployed = (is_env_file || path.is_file()) && stack.replaced_env_file.as_ref() != Some(&path);
        if !is_deployed || FileStatuses::read(&path).await?.of("") == GitStatus::Tracked {
            continue;
        }
        // Only a host path can be unreadable without failing the deployment, and its content is not delivered.
        let mut content = if path.is_file() { std::fs::read(&path).unwrap_or_default() } else { Vec::new() };
        // A file whose values need the environment is compared as text.
        if is_env_file && let Ok(variables) = compose::parse_variables(&name, &content, &|_| None) {
            content = serde_json::to_vec(&variables.values)?;
        }
        file.digest = Digest::of(&content).hex();
        if explicit.contains(&name) {
            file.kind = InputKind::NamedEnvFile;
        }
        stack.variables.untracked_files.insert(name, file);
    }
    stack.variables.checkout = work_tree.map(|dir| dir.display().to_string()).unwrap_or_default();
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use compose::LoadRequest;
    use engine_json::InputFile;
    use model::StackVariables;

    use super::*;
    use crate::stack::files::LocalHost;
    use crate::stack::git::tests::checkout;

    const PROJECT: &str = "mkdir api; echo 'services:
  web: {image: x, secrets: [key], env_file: [{path: db.env, required: false}], volumes: [./api:/api, ./ini:/ini]}
secrets: {key: {file: key}}' >compose.yaml";
    const FILES: &str = "echo A=1 | tee .env db.env key ini api/.env api/page";

    /// Describes the project after a script. `option` is `stored`, or else an explicit env file.
    async fn described(script: &str, option: &str) -> BTreeMap<String, InputFile> {
        let (dir, host) = (checkout(&format!("{PROJECT}; {script}")), LocalHost::default());
        let request = LoadRequest {
            files: vec!["compose.yaml".into()],
            dir: dir.path().to_owned(),
            stack_variables: (option == "stored").then(StackVariables::default),
            ..LoadRequest::default()
        };
        let mut stack = compose::load(&request, &host).unwrap().stack("s", &host).unwrap();
        describe(&mut stack, &[option.to_owned()]).await.unwrap();
        stack.variables.untracked_files
    }

    #[tokio::test]
    async fn inputs_are_the_untracked_files_that_give_values() {
        for (script, option, expected) in [
            ("save; FILES", "", ".env ProjectEnvFile, api/.env Other, db.env EnvFile, ini Other, key Secret"),
            ("save; FILES", "stored", "api/.env Other, db.env EnvFile, ini Other, key Secret"),
            ("save", "", ".env ProjectEnvFile, db.env EnvFile"),
            ("save", ".env", ".env NamedEnvFile, db.env EnvFile"),
            ("FILES; save", "", ""),
            ("FILES", "", ".env ProjectEnvFile, api/.env Other, db.env EnvFile, ini Other, key Secret"),
        ] {
            let files = described(&script.replace("FILES", FILES), option).await;

            let found = Vec::from_iter(files.iter().map(|(name, file)| format!("{name} {:?}", file.kind)));
            assert_eq!(found.join(", "), expected, "{script} {option}");
        }
    }

    #[tokio::test]
    async fn digest_of_an_env_file_covers_only_its_variables() {
        let digest =
            async |script: &str| described(&format!("save; {script}"), "").await[".env"].digest.clone();

        for (first, second, is_same) in [
            ("echo A=1 >.env", "echo 'export A=1 # note' >.env", true),
            ("echo '# note' >.env", "true", true),
            ("echo A=1 >.env", "echo A=2 >.env", false),
            ("echo 'A=$X' >.env", "echo 'A=$Y' >.env", false),
        ] {
            assert_eq!(digest(first).await == digest(second).await, is_same, "{first}; {second}");
        }
    }
}

//! `docs/deploy/secrets.md`: the variables of a stack, with the recipe for SOPS.

use std::fs;

use super::code_blocks;
use super::runner::{Runner, search_path};
use crate::support::Lab;

/// The user of previews may deploy this stack, and that of production may not.
const STACK: &str = "notes-preview-env";
const FILE: &str = "services:
  web:
    image: drover/whoami
    env_file: .env
    environment:
      URL: db://${DB_PASSWORD:?}
    deploy: {replicas: 0}
";

/// Moves the variables of a stack from `.env` into the cluster, and deploys it with and without that file.
pub(super) fn deploy_without_env_file(lab: &Lab, runner: Runner<'_>) {
    let project = runner.home.join("variables");
    let runner = Runner { project: &project, ..runner };
    let as_administrator = |script: &str| {
        let setup =
            format!("set -e; export XDG_CONFIG_HOME=\"$PWD/config\" PATH=\"$PATH:{}\"", search_path());
        lab.workstation("m1", &project, &format!("{setup}\n{}", script.replace("shop", STACK)))
    };
    let deploy = format!("drover stack deploy --resolve-image never -c compose.yaml {STACK}");
    let deployed_environment = || {
        runner.run("preview", &deploy).success();
        let format = "'{{json .Spec.TaskTemplate.ContainerSpec.Env}}'";
        lab.drover("m1", &format!("service inspect --format {format} {STACK}_web")).success()
    };
    fs::create_dir(&project).unwrap();
    // `env_file` would show this variable of production in each deployment of the preview.
    as_administrator("drover stack env set notes API_KEY=production").success();
    runner.run("preview", "drover stack env ls notes").fails_with(&["concerns the stack"]);
    fs::write(project.join("compose.yaml"), FILE).unwrap();
    fs::write(project.join(".env"), "DB_PASSWORD='a$b c'\n").unwrap();
    let from_file = deployed_environment();
    assert_eq!(from_file, r#"["DB_PASSWORD=a$b c","URL=db://a$b c"]"#);

    as_administrator("drover stack env set shop LEVEL=debug").fails_with(&["stack env import"]);
    let [encryption, import]: [String; 2] = code_blocks("deploy/secrets.md", "sh").try_into().unwrap();
    as_administrator(&format!("{encryption}{import}")).success();

    assert!(!project.join(".env").exists());
    assert_eq!(deployed_environment(), from_file);
    fs::write(project.join(".env"), "DB_PASSWORD=development\nDEBUG=1\n").unwrap();
    assert_eq!(deployed_environment(), from_file);

    as_administrator(&format!("rm -r config\n{import}")).fails_with(&["no variables to store"]);
    runner.run("preview", &format!("drover stack env set {STACK} A=1")).fails_with(&["role deploy"]);
    runner.run("production", &format!("drover stack env ls {STACK}")).fails_with(&["concerns the stack"]);
    as_administrator("drover stack env set shop DB_PASSWORD='$new'; drover stack rm shop").success();

    runner.run("preview", &format!("drover stack config {STACK}")).prints(&["db://$$new"]);
    assert_eq!(deployed_environment(), r#"["DB_PASSWORD=$new","URL=db://$new"]"#);
    as_administrator("drover stack rm shop; drover stack env unset notes API_KEY").success();
}

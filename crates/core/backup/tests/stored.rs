//! Backups of earlier releases open in this one. A file in `stored/` is never replaced; a new format adds one.
//!
//! `format-1.backup` is of a cluster that was made for it, with these commands:
//!
//! ```text
//! drover swarm init
//! drover tag busybox localhost:5000/shop:1 && drover push localhost:5000/shop:1
//! drover network create -d overlay --subnet 10.9.0.0/24 back
//! printf 'secret content' | drover secret create key -
//! printf 'config content' | drover config create settings -
//! drover user create ci --role deploy --stack shop
//! drover node update --label-add rack=a m1
//! drover service create --name web --network back --secret key --config settings -p 8080:8080 -e A=b drover/whoami
//! drover swarm update --autolock=true
//! echo 'grünes Pferd' | drover swarm backup format-1.backup
//! ```

#![allow(clippy::unwrap_used)]

use backup::{EncryptedBackup, Passphrase, Summary};
use model::{SecretKind, TaskState, UserRole};

#[test]
fn backup_of_format_1_opens() {
    let file = EncryptedBackup::read(&include_bytes!("stored/format-1.backup")[..]).unwrap();

    let backup = file.open(&Passphrase::parse("grünes Pferd\n".as_bytes()).unwrap()).unwrap();

    let expected = Summary {
        created_at: "2026-12-26T03:09:01.644792956Z".parse().unwrap(),
        version: "0.1.0".into(),
        cluster_id: "bqc9bkpgtndhpiaf4zy679uxo".into(),
        autolock: true,
        nodes: 1,
        services: 1,
        tasks: 1,
        networks: 2,
        secrets: 1,
        configs: 1,
        users: 1,
        repositories: 1,
    };
    assert_eq!(backup.summary(), expected);
    let state = &backup.state;
    let content = |kind, name| state.secret_by_name(kind, name).unwrap().spec.data.0.clone();
    assert_eq!(content(SecretKind::Secret, "key"), b"secret content");
    assert_eq!(content(SecretKind::Config, "settings"), b"config content");
    let cluster = state.cluster().unwrap();
    assert_eq!(cluster.users["ci"].role, UserRole::Deploy);
    assert!(cluster.root_ca.key_pem.contains("PRIVATE KEY") && cluster.unlock_key.0.starts_with("SWMKEY-1-"));
    assert_eq!(state.nodes().next().unwrap().spec.labels["rack"], "a");
    assert_eq!(state.network_by_name("back").unwrap().subnet, "10.9.0.0/24".parse().ok());
    let web = state.service_by_name("web").unwrap();
    assert_eq!(web.spec.task.container.env, ["A=b"]);
    assert_eq!(state.tasks_of_service(web.id).next().unwrap().status.state, TaskState::Running);
    assert_eq!(state.repositories().next().unwrap().to_string(), "shop");
}

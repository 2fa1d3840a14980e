//! The operations of users, which are authorized where they are proposed.

use std::time::Duration;

use authorization::Principal;
use control::{Control, ErrorKind, UserRenewal};
use model::{RegistryAuth, STACK_LABEL, SecretData, SecretKind, SecretSpec, UserEdit, UserRole};

use crate::support::{Cluster, spec};

/// Returns the operations of a new user with the role `deploy` for the stack `shop`.
pub async fn deployer(cluster: &Cluster) -> Control {
    let validity = Duration::from_secs(86_400);
    cluster.control.create_user("ci", UserRole::Deploy, vec!["shop".into()], validity, &[]).await.unwrap();
    let certificate_digest = cluster.view().cluster().unwrap().users["ci"].certificate_digest.clone();
    cluster.control.clone().with_principal(Some(Principal { name: "ci".into(), certificate_digest }))
}

#[tokio::test]
async fn new_user_with_stacks_has_restricted_reads_until_they_are_opened() {
    let (cluster, day) = (Cluster::new().await, Duration::from_secs(86_400));
    let is_restricted = |name: &str| cluster.view().cluster().unwrap().users[name].has_restricted_reads;

    deployer(&cluster).await;
    cluster.control.create_user("all", UserRole::Deploy, Vec::new(), day, &[]).await.unwrap();

    assert_eq!([is_restricted("ci"), is_restricted("all")], [true, false]);
    let open = UserEdit { restrict_reads: Some(false), ..UserEdit::default() };
    let add_stack = UserEdit { add_stacks: vec!["blog".into()], ..UserEdit::default() };
    for edit in [open, add_stack] {
        cluster.control.update_user("ci", &edit).await.unwrap();
        assert!(!is_restricted("ci"), "{edit:?}");
    }
}

#[tokio::test]
async fn operations_without_a_rule_and_those_of_removed_users_are_refused() {
    let cluster = Cluster::new().await;
    let user = deployer(&cluster).await;
    user.create_service(spec("web stack=shop")).await.unwrap();

    let own_removal = user.remove_user("ci").await.unwrap_err();
    let dry_run = user.dry_run().await.unwrap().put_service(spec("bank stack=bank")).unwrap_err();
    cluster.control.remove_user("ci").await.unwrap();
    let late = user.remove_service("web").await.unwrap_err();

    for error in [own_removal, dry_run, late] {
        assert_eq!(error.kind, ErrorKind::PermissionDenied, "{error}");
    }
}

#[tokio::test]
async fn update_does_not_reveal_whether_a_guessed_secret_is_correct() {
    let cluster = Cluster::new().await;
    let user = deployer(&cluster).await;
    let secret = |content: &str| SecretSpec {
        name: "bank_pin".into(),
        labels: [(STACK_LABEL.to_owned(), "bank".to_owned())].into(),
        data: SecretData(content.into()),
        is_template: false,
    };
    let id = cluster.control.create_secret(SecretKind::Secret, secret("1234")).await.unwrap();
    let version = cluster.view().secret(id).unwrap().meta.version;

    let right = user.update_secret(SecretKind::Secret, "bank_pin", version, secret("1234")).await;
    let wrong = user.update_secret(SecretKind::Secret, "bank_pin", version, secret("0000")).await;

    assert!(right.is_err() && right == wrong, "{right:?} {wrong:?}");
}

#[tokio::test]
async fn stored_credentials_do_not_follow_an_image_to_another_registry() {
    let cluster = Cluster::new().await;
    let user = deployer(&cluster).await;
    let with_image = |image: &str| spec(&format!("web stack=shop image={image}"));
    let admin = cluster.control.clone().with_registry_auth(Some(RegistryAuth("secret".into())));
    admin.create_service(with_image("own.test/web:1")).await.unwrap();

    for (image, has_credentials) in [("own.test/web:2", true), ("other.test/web:2", false)] {
        let service = cluster.service("web");
        user.update_service(service.id, service.meta.version, with_image(image)).await.unwrap();

        let template = cluster.view().template(cluster.service("web").template_id()).cloned().unwrap();
        assert_eq!(template.registry_auth.is_some(), has_credentials, "{image}");
    }
}

#[tokio::test]
async fn cluster_has_at_most_1000_users() {
    let cluster = Cluster::new().await;
    let create =
        |name| cluster.control.create_user(name, UserRole::View, Vec::new(), Duration::from_secs(60), &[]);
    create("first").await.unwrap();
    let mut object = (**cluster.view().cluster().unwrap()).clone();
    let user = object.users["first"].clone();
    object.users.extend((2..1000).map(|number| (format!("user{number}"), user.clone())));
    cluster.put(vec![store::Change::Put(object.into())]).await;

    create("last").await.unwrap();
    let error = create("further").await.map(drop).unwrap_err();

    assert!(error.to_string().contains("there are 1000 users"), "{error}");
    assert_eq!(cluster.view().cluster().unwrap().users.len(), 1000);
}

#[tokio::test]
async fn deployer_neither_changes_a_login_nor_takes_the_port_of_its_registry() {
    let cluster = Cluster::new().await;
    let user = deployer(&cluster).await;
    let (registry, auth) = ("localhost:5001", RegistryAuth("secret".into()));
    let [bank, shop] = ["bank", "shop"].map(|stack| control::Grants::from([Some(stack.to_owned())]));
    cluster.control.log_in_to_registry(registry, &shop, "ci".into(), auth.clone()).await.unwrap();

    let login = user.log_in_to_registry(registry, &bank, "ci".into(), auth).await.unwrap_err();
    let logout = user.log_out_of_registry(registry, &shop).await.unwrap_err();
    let port = user.create_service(spec("web stack=shop publish=5001:80")).await.unwrap_err();

    assert_eq!([login.kind, logout.kind], [port.kind; 2]);
    assert!(port.message.contains("credentials of the cluster"), "{port}");
}

#[tokio::test]
async fn renewal_replaces_only_the_certificate() {
    let cluster = Cluster::new().await;
    let user = deployer(&cluster).await;
    let edit = UserEdit { add_grants: vec!["secret=db".parse().unwrap()], ..UserEdit::default() };
    let validity = Duration::from_secs(10 * 86_400);
    assert!(user.update_user("ci", &edit).await.is_err());
    assert!(user.renew_user("ci", validity, UserRenewal::Overlap, &[]).await.is_err());
    cluster.control.update_user("ci", &edit).await.unwrap();

    cluster.control.renew_user("ci", validity, UserRenewal::Revoke, &[]).await.unwrap();

    let stored = cluster.view().cluster().unwrap().users["ci"].clone();
    assert_eq!((stored.grants, stored.expires_at), (edit.add_grants, stored.created_at.plus(validity)));
    assert!(user.create_service(spec("web stack=shop")).await.is_err());
    let principal = Principal { name: "ci".into(), certificate_digest: stored.certificate_digest };
    user.with_principal(Some(principal)).create_service(spec("web stack=shop")).await.unwrap();
}

#[tokio::test]
async fn user_keeps_a_stack_and_has_at_most_100_grants() {
    let cluster = Cluster::new().await;
    deployer(&cluster).await;
    let grants = |count: u32| {
        (0..count).map(|it| format!("secret={it}").parse::<model::Grant>().unwrap()).collect::<Vec<_>>()
    };

    for (edit, is_accepted) in [
        (UserEdit { remove_stacks: vec!["shop".into()], ..UserEdit::default() }, false),
        (UserEdit { remove_grants: grants(1), ..UserEdit::default() }, false),
        (UserEdit { add_grants: grants(101), ..UserEdit::default() }, false),
        (UserEdit { add_grants: grants(100), add_stacks: vec!["blog".into()], ..UserEdit::default() }, true),
    ] {
        assert_eq!(cluster.control.update_user("ci", &edit).await.is_ok(), is_accepted, "{edit:?}");
    }
}

#[tokio::test]
async fn previous_certificates_last_a_day_unless_revoked() {
    let cluster = Cluster::new().await;
    let user = deployer(&cluster).await;
    let stored = || cluster.view().cluster().unwrap().users["ci"].clone();
    let (first, day) = (stored().certificate_digest, Duration::from_secs(86_400));

    for count in 1..=6 {
        assert_eq!(
            cluster.control.renew_user("ci", day, UserRenewal::Overlap, &[]).await.is_ok(),
            count <= 5
        );
    }

    let renewed = stored();
    assert!(renewed.accepts_certificate(&first, renewed.created_at.plus(day / 2)));
    assert!(!renewed.accepts_certificate(&first, renewed.created_at.plus(day)));
    // The steps of a release are authorized in the same way.
    user.create_service(spec("web stack=shop")).await.unwrap();
    cluster.control.renew_user("ci", day, UserRenewal::Revoke, &[]).await.unwrap();
    assert!(user.create_service(spec("api stack=shop")).await.is_err());
}

#[tokio::test]
async fn renewal_keeps_or_replaces_at_most_16_addresses() {
    let cluster = Cluster::new().await;
    let day = Duration::from_secs(86_400);
    let list = |count: usize, bytes: usize| vec!["a".repeat(bytes); count];
    cluster.control.create_user("ci", UserRole::View, Vec::new(), day, &list(1, 1)).await.unwrap();

    for (addresses, is_accepted, expected) in [
        (Vec::new(), true, list(1, 1)),
        (list(17, 1), false, list(1, 1)),
        (list(1, 261), false, list(1, 1)),
        (list(16, 260), true, list(16, 260)),
    ] {
        let result = cluster.control.renew_user("ci", day, UserRenewal::Revoke, &addresses).await;

        assert_eq!(result.is_ok(), is_accepted);
        assert_eq!(cluster.view().cluster().unwrap().users["ci"].addresses, expected);
    }
}

//! Rotation of the root CA: which nodes accept each other meanwhile, and which roots of users are accepted.

use rcgen::{BasicConstraints, CertificateParams, DnType, DnValue, IsCa, KeyPair};

use super::*;

/// Returns the identity of a manager with a certificate from `signer` and these trusted roots.
fn manager_of(signer: &RootCa, cross_signed_pem: &str, trusted: &[&RootCa]) -> NodeIdentity {
    let request = SigningRequest::generate().unwrap();
    let subject = Subject { node_id: "manager", role: Role::Manager, cluster_id: "cluster" };
    let signed = signer.issue(&request.request_pem, subject, DAY, SystemTime::now()).unwrap();
    let trusted: String = trusted.iter().map(|root| root.certificate_pem()).collect();
    NodeIdentity::from_pem(&(signed + cross_signed_pem), &request.key_pem, &trusted).unwrap()
}

#[tokio::test]
async fn only_nodes_that_missed_a_whole_rotation_are_refused() {
    let now = SystemTime::now();
    let cluster = Cluster::generate();
    let [second, third] = [(); 2].map(|()| RootCa::generate(now).unwrap());
    let first = &cluster.root;
    let cross_sign = |next: &RootCa| first.cross_sign(next, now).unwrap();
    // A rotation to the second root is replaced by one to the third before it is complete.
    let identities = [
        ("before", manager_of(first, "", &[first])),
        ("given up", manager_of(&second, &cross_sign(&second), &[first, &second])),
        ("meanwhile", manager_of(&third, &cross_sign(&third), &[first, &third])),
        ("after", manager_of(&third, "", &[&third])),
    ];
    let rejected_pairs =
        [("before", "after"), ("after", "before"), ("given up", "after"), ("after", "given up")];

    for (server, identity) in &identities {
        let manager =
            Manager::start_as(&cluster, identity.clone(), |request| require_manager(request).map(drop)).await;
        for (client, identity) in &identities {
            let result = root_of(&mut manager.client(identity.clone())).await;

            assert_eq!(
                result.is_err(),
                rejected_pairs.contains(&(*client, *server)),
                "{client} asks {server}: {result:?}"
            );
        }
    }
}

#[tokio::test]
async fn tokens_and_certificates_follow_the_root() {
    let mut cluster = Cluster::generate();
    let first = cluster.root.clone();
    let old_token = cluster.token(Role::Worker);
    let worker = Tls::new(cluster.identity("worker-1", Role::Worker));

    cluster.root = RootCa::generate(SystemTime::now()).unwrap();
    cluster.previous_root = Some(first.clone());
    let cross_signed = first.cross_sign(&cluster.root, SystemTime::now()).unwrap();
    let manager = manager_of(&cluster.root, &cross_signed, &[&first, &cluster.root]);
    let rotating_manager = Manager::start_as(&cluster, manager, |_| Ok(())).await;
    let new_node = join(&rotating_manager.address, &old_token, "active").await.unwrap().identity;
    let renewed = renew(channel(&rotating_manager.address, &worker), &worker.identity()).await.unwrap();

    let issuer = Issuer::of_pem(cluster.root.certificate_pem()).unwrap();
    for identity in [&new_node, &renewed] {
        assert_eq!(identity.issuer(), &issuer);
        assert_eq!(identity.first_root_pem(), first.certificate_pem());
    }

    cluster.previous_root = None;
    cluster.tokens.lock().unwrap().worker = JoinToken::generate(&cluster.root);
    let rotated_manager = Manager::start(&cluster).await;
    let refused = join(&rotated_manager.address, &old_token, "active").await.unwrap_err();
    join(&rotated_manager.address, &cluster.token(Role::Worker), "active").await.unwrap();
    let late_renewal = renew(channel(&rotated_manager.address, &worker), &worker.identity()).await;
    worker.replace(renewed);
    let last = renew(channel(&rotated_manager.address, &worker), &worker.identity()).await.unwrap();

    assert!(matches!(refused, JoinError::FingerprintMismatch { .. }), "{refused}");
    assert!(late_renewal.is_err(), "a certificate of the former root is worth nothing");
    assert_eq!((last.issuer(), last.root_pem()), (&issuer, cluster.root.certificate_pem()));
}

#[test]
fn identity_with_two_roots_round_trips() {
    let dir = tempfile::tempdir().unwrap();
    let key_store = KeyStore::at(dir.path());
    let [first, second] = [(); 2].map(|()| RootCa::generate(SystemTime::now()).unwrap());
    let cross_signed = first.cross_sign(&second, SystemTime::now()).unwrap();
    let identity = manager_of(&second, &cross_signed, &[&first, &second]);

    identity.save(&key_store).unwrap();

    let loaded = NodeIdentity::load(&key_store).unwrap();
    assert_eq!(loaded.certificate_pem(), identity.certificate_pem());
    assert_eq!(loaded.root_pem(), identity.root_pem());
    // The format of a former version.
    let path = dir.path().join(NodeIdentity::FILE);
    save_without_line(&path, &manager_of(&first, "", &[&first]));
    assert_eq!(NodeIdentity::load(&key_store).unwrap().root_pem(), first.certificate_pem());
}

/// Saves an identity without the separator, like a former version.
fn save_without_line(path: &std::path::Path, identity: &NodeIdentity) {
    identity.save(&KeyStore::at(path.parent().unwrap())).unwrap();
    let text = std::fs::read_to_string(path).unwrap();
    std::fs::write(path, text.replace("Trusted roots:\n", "")).unwrap();
}

/// Generates a root like a user, after a change of its parameters.
fn generate_root(key: &KeyPair, change: impl Fn(&mut CertificateParams)) -> String {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CountryName, DnValue::PrintableString("DE".try_into().unwrap()));
    params.distinguished_name.push(DnType::OrganizationName, "Möbel & Söhne");
    params.distinguished_name.push(DnType::CommonName, "Root 1");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    change(&mut params);
    params.self_signed(key).unwrap().pem()
}

#[test]
fn user_supplied_root_ca_is_validated() {
    let now = SystemTime::now();
    let first = RootCa::generate(now).unwrap();
    let take = |certificate: &str, key: &KeyPair| {
        RootCa::from_user(certificate, &key.serialize_pem()).and_then(|root| {
            first
                .cross_sign(&root, now)
                .map(|cross_signed| manager_of(&root, &cross_signed, &[&first, &root]))
        })
    };
    let key = KeyPair::generate().unwrap();
    let other = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
    let good = generate_root(&key, |_| {});

    for (certificate, key) in [
        (good.clone(), &key),
        (format!("Certificate:\n  Version: 3\n{}", good.replace('\n', "\r\n")), &key),
        (generate_root(&other, |_| {}), &other),
    ] {
        let identity = take(&certificate, key).unwrap();
        assert!(
            identity.root_pem().ends_with("-----END CERTIFICATE-----\n")
                && !identity.root_pem().contains("Version")
        );
    }

    let long_ago = now - 10 * DAY;
    for (certificate, key, expected) in [
        ("nothing".to_owned(), &key, "it is not a certificate in PEM form"),
        (format!("{good}{good}"), &key, "there is more than one"),
        (
            generate_root(&key, |params| params.is_ca = IsCa::NoCa),
            &key,
            "it is not the certificate of an authority",
        ),
        (generate_root(&key, |params| params.not_after = long_ago.into()), &key, "it has expired"),
        (good.clone(), &other, "the root key does not belong to the root certificate"),
    ] {
        let refused = take(&certificate, key).unwrap_err().to_string();
        assert!(refused.contains(expected), "{refused}");
    }
    let sec1 = "-----BEGIN EC PRIVATE KEY-----\nMAA=\n-----END EC PRIVATE KEY-----\n";
    assert!(RootCa::from_user(&good, sec1).unwrap_err().to_string().contains("openssl pkcs8"));
}

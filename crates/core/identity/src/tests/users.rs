//! Connections of the API's users.

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};

use super::*;
use crate::chain::{provider, roots};
use crate::peer::Peer;

/// Connects with a client certificate to a server of this cluster. Returns the user that the server sees.
async fn connect(
    cluster: &Cluster,
    server_name: &str,
    certificate_pem: &str,
    key_pem: &str,
) -> Result<UserCertificate, String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let root = cluster.root.clone();
    let server = tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let accepted = accept_user(stream, &root, root.certificate_pem()).await;
        let (mut stream, user) = accepted.map_err(|error| error.to_string())?;
        stream.write_all(b"!").await.unwrap();
        stream.shutdown().await.unwrap();
        Ok(user)
    });
    let certificate = CertificateDer::from_pem_slice(certificate_pem.as_bytes()).unwrap();
    let root = CertificateDer::from_pem_slice(cluster.root.certificate_pem().as_bytes()).unwrap();
    let config = rustls::ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots(&[root]).unwrap())
        .with_client_auth_cert(vec![certificate], PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).unwrap())
        .unwrap();
    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from(server_name.to_owned()).unwrap();
    // The client verifies the name of the server, and learns later that it was refused.
    let mut stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap();
    let _refused = stream.read_to_end(&mut Vec::new()).await;
    server.await.unwrap()
}

#[tokio::test]
async fn users_reach_a_manager_by_any_name() {
    let cluster = Cluster::generate();
    let user = UserCredentials::issue(&cluster.root, "ci", DAY, SystemTime::now()).unwrap();

    for server_name in ["127.0.0.1", "manager.example.com"] {
        let seen = connect(&cluster, server_name, &user.certificate_pem, &user.key_pem).await.unwrap();

        assert_eq!(seen, UserCertificate { name: "ci".to_owned(), digest: user.digest }, "{server_name}");
    }
}

#[tokio::test]
async fn others_are_refused() {
    let cluster = Cluster::generate();
    let request = SigningRequest::generate().unwrap();
    let subject = Subject { node_id: "node", role: Role::Manager, cluster_id: "cluster" };
    let of_node = cluster.root.issue(&request.request_pem, subject, DAY, SystemTime::now()).unwrap();
    let of_other_cluster =
        UserCredentials::issue(&Cluster::generate().root, "ci", DAY, SystemTime::now()).unwrap();
    let expired = SystemTime::now() - 2 * DAY;
    let expired = UserCredentials::issue(&cluster.root, "ci", DAY, expired).unwrap();

    for (certificate, key) in [
        (&of_node, &request.key_pem),
        (&of_other_cluster.certificate_pem, &of_other_cluster.key_pem),
        (&expired.certificate_pem, &expired.key_pem),
    ] {
        assert!(connect(&cluster, "127.0.0.1", certificate, key).await.is_err());
    }
}

#[test]
fn users_are_no_nodes() {
    let cluster = Cluster::generate();
    let user = UserCredentials::issue(&cluster.root, "ci", DAY, SystemTime::now()).unwrap();
    let certificate = CertificateDer::from_pem_slice(user.certificate_pem.as_bytes()).unwrap();

    assert_eq!(Peer::of(&certificate), None);
}

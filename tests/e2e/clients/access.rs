//! Builds of users, and through the other sockets.

use super::project::Project;
use crate::support::Lab;

#[test]
fn builds_belong_to_their_user_and_are_recorded() {
    let project = Project::on(Lab::start("build-access", 1, 1));
    project.write("Dockerfile", "FROM busybox\nCOPY . /app\n");
    for (name, role) in
        [("alice", "admin"), ("bob", "admin"), ("ci", "deploy --stack shop"), ("viewer", "view")]
    {
        project.sh(&format!("drover user create {name} --role {role} --output ../{name}")).success();
    }
    let server = format!("{}:2376", project.lab.address("m1"));
    let docker = |user: &str| {
        format!("env DOCKER_HOST=tcp://{server} DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=$HOME/{user} docker")
    };

    for user in ["alice", "bob", "alice"] {
        project.sh(&format!("{} build -t a:1 .", docker(user))).success();
    }
    project.sh("DOCKER_HOST=${DOCKER_HOST%.sock}-cluster.sock docker build -t a:1 .").success();

    assert_eq!(project.sh("docker buildx du | grep -c context-").success(), "3", "each user has a copy");
    for path in ["grpc", "session"] {
        let curl = "curl -sS --noproxy '*' --cacert ca.pem --cert cert.pem --key key.pem -X POST";
        project
            .sh(&format!("cd ../viewer && {curl} https://{server}/{path}"))
            .prints(&["needs the role deploy"]);
    }
    project.sh(&format!("{} builder prune -f", docker("bob"))).success();
    let log = project.sh("drover audit").success();
    let count =
        |words: &[&str]| log.lines().filter(|line| words.iter().all(|word| line.contains(word))).count();
    let counts = [
        count(&["image build"]),
        count(&["alice", "image build", "a:1"]),
        count(&["bob", "build prune"]),
        count(&["viewer", "build connect"]),
    ];
    assert_eq!(counts, [4, 2, 1, 2], "{log}");

    let as_ci = |command: &str| project.sh(&format!("{} {command}", docker("ci")));
    as_ci("build -t localhost:5000/stacks/shop/a:1 .").success();
    project.sh("drover node update --label-add drover.builder=true w1").success();
    as_ci("build . 2>&1").prints(&["to use the builder node w1"]);
    as_ci("build -t a:1 .").fails_with(&["assigns the tag a:1"]);
    as_ci("builder prune -f").fails_with(&["role deploy"]);

    project.write("Dockerfile", "FROM busybox\nRUN sleep 1000\n");
    let _build = project.spawn(&format!("{} build .", docker("bob")));
    project.wait_until("docker ps -q | grep .");
    project.sh("drover user rm bob").success();
    project.wait_until("test -z \"$(docker ps -aq)\"");
}

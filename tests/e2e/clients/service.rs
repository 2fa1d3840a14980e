//! Updates of services to a tag.

use super::project::Project;

/// Needs docker 29. Earlier clients resolve the tag themselves, and drop the digest if that fails.
#[test]
fn update_pins_its_image_or_names_the_one_that_it_keeps() {
    let project = Project::start("service-image");
    let image =
        || project.sh("docker service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} web").success();
    project.sh("docker service create -d --name web --replicas 0 busybox").success();
    // No registry listens on this port.
    let update = "service update -d --image localhost:1/shop web";

    for release in [1, 2] {
        project.write("Dockerfile", &format!("FROM busybox\nLABEL release={release}"));
        let id = project.sh("docker build -q -t localhost:1/shop .").success();

        project.sh(&format!("docker {update}")).success();

        assert_eq!(image(), format!("localhost:1/shop:latest@{id}"));
    }
    let pinned = image();
    project.sh("docker rmi -f localhost:1/shop").success();
    for client in ["docker", "drover"] {
        project.sh(&format!("{client} {update} 2>&1")).prints(&[&format!("keeps {pinned}")]);

        assert_eq!(image(), pinned);
    }
}

#[test]
fn forced_update_keeps_the_images_whose_tag_has_moved() {
    let project = Project::start("forced-image");
    let build = |release: &str| {
        project.write("Dockerfile", &format!("FROM busybox\nLABEL release={release}"));
        let id = project.sh("docker build -q -t localhost:1/shop .").success();
        format!("localhost:1/shop:latest@{id}").repeat(2)
    };
    let images_after = |command: &str| {
        let template = "{{.Spec.TaskTemplate.ContainerSpec.Image}}\
                        {{range .Spec.TaskTemplate.ContainerSpec.Mounts}}{{.Source}}{{end}}";
        project.sh(command).success();
        project.sh(&format!("docker service inspect -f '{template}' web")).success()
    };
    let first = build("first");
    let flags = "--replicas 0 --mount type=image,source=localhost:1/shop,target=/m";
    project.sh(&format!("drover service create -d --name web {flags} localhost:1/shop")).success();

    assert_ne!(build("second"), first);

    for client in ["docker", "drover"] {
        assert_eq!(images_after(&format!("{client} service update -d --force web")), first);
    }
}

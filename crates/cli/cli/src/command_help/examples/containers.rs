//! Examples for containers and images.

use super::Examples;

pub(super) const EXAMPLES: &[Examples] = &[
    Examples {
        commands: &["run", "container run"],
        lines: &[
            (
                "Run a server in the background, on port 8081 of this host",
                "drover run --detach --name hello --publish 8081:8080 drover/whoami",
            ),
            (
                "Open a shell with a volume, and remove the container afterwards",
                "drover run --rm -it --volume data:/data busybox sh",
            ),
        ],
    },
    Examples {
        commands: &["ps", "container ls"],
        lines: &[("Include stopped containers", "drover ps --all")],
    },
    Examples {
        commands: &["logs", "container logs"],
        lines: &[(
            "Follow the output of a container, from its last 20 lines",
            "drover logs --follow --tail 20 hello",
        )],
    },
    Examples {
        commands: &["exec", "container exec"],
        lines: &[("Open a shell in the container db", "drover exec -it db sh")],
    },
    Examples {
        commands: &["stop", "container stop"],
        lines: &[("Kill the container if it has not exited after 30 seconds", "drover stop -t 30 hello")],
    },
    Examples {
        commands: &["rm", "container rm"],
        lines: &[("Remove a container even if it runs", "drover rm --force hello")],
    },
    Examples {
        commands: &["build", "image build", "builder build"],
        lines: &[
            ("Build the Dockerfile of the working directory", "drover build --tag shop:2 ."),
            (
                "Provide a file to RUN --mount=type=secret,id=token",
                "drover build --secret id=token,src=token.txt --tag shop:2 .",
            ),
        ],
    },
    Examples {
        commands: &["images", "image ls"],
        lines: &[("List the tags of one repository", "drover images shop")],
    },
    Examples {
        commands: &["pull", "image pull"],
        lines: &[("Download an image from Docker Hub", "drover pull postgres:17")],
    },
    Examples {
        commands: &["push", "image push"],
        lines: &[("Upload an image to the registry in its name", "drover push registry.example.com/shop:2")],
    },
    Examples {
        commands: &["top", "container top"],
        lines: &[("Watch the problems and the resource usage of the cluster", "drover top")],
    },
    Examples {
        commands: &["attach", "container attach"],
        lines: &[(
            "Follow the output of a container without sending input",
            "drover attach --no-stdin hello",
        )],
    },
    Examples {
        commands: &["commit", "container commit"],
        lines: &[("Save the files of a container as an image", "drover commit hello hello:debug")],
    },
    Examples {
        commands: &["cp", "container cp"],
        lines: &[("Copy a file out of a container", "drover cp db:/etc/hosts .")],
    },
    Examples {
        commands: &["create", "container create"],
        lines: &[("Create a container for a later start", "drover create --name hello drover/whoami")],
    },
    Examples {
        commands: &["diff", "container diff"],
        lines: &[("List the files that differ from the image", "drover diff hello")],
    },
    Examples {
        commands: &["export", "container export"],
        lines: &[("Save the file system of a container", "drover export --output hello.tar hello")],
    },
    Examples {
        commands: &["kill", "container kill"],
        lines: &[("Ask a server to reload its configuration", "drover kill --signal HUP proxy")],
    },
    Examples {
        commands: &["pause", "container pause"],
        lines: &[("Freeze the processes of a container", "drover pause hello")],
    },
    Examples {
        commands: &["unpause", "container unpause"],
        lines: &[("Let a paused container continue", "drover unpause hello")],
    },
    Examples {
        commands: &["port", "container port"],
        lines: &[("Show where port 8080 of a container is published", "drover port hello 8080")],
    },
    Examples {
        commands: &["rename", "container rename"],
        lines: &[("Free the name for another container", "drover rename hello hello-old")],
    },
    Examples {
        commands: &["restart", "container restart"],
        lines: &[("Restart a container, which has 30 seconds to exit", "drover restart -t 30 hello")],
    },
    Examples {
        commands: &["start", "container start"],
        lines: &[("Start a container, and follow its output", "drover start --attach hello")],
    },
    Examples {
        commands: &["stats", "container stats"],
        lines: &[("Print the resource usage of all containers once", "drover stats --no-stream")],
    },
    Examples {
        commands: &["update", "container update"],
        lines: &[("Limit a running container to half a CPU", "drover update --cpus 0.5 hello")],
    },
    Examples {
        commands: &["wait", "container wait"],
        lines: &[("Print the exit code once the container has ended", "drover wait hello")],
    },
    Examples {
        commands: &["container inspect"],
        lines: &[(
            "Print the state of a container",
            "drover container inspect --format '{{.State.Status}}' hello",
        )],
    },
    Examples {
        commands: &["container prune"],
        lines: &[(
            "Remove stopped containers that are older than a day",
            "drover container prune --filter until=24h",
        )],
    },
    Examples {
        commands: &["history", "image history"],
        lines: &[("Show the complete instruction of each layer", "drover history --no-trunc shop:2")],
    },
    Examples {
        commands: &["import", "image import"],
        lines: &[("Create an image from an exported container", "drover import hello.tar hello:flat")],
    },
    Examples {
        commands: &["load", "image load"],
        lines: &[("Load the images of an archive", "drover load --input shop.tar")],
    },
    Examples {
        commands: &["save", "image save"],
        lines: &[("Write an image to an archive", "drover save --output shop.tar shop:2")],
    },
    Examples {
        commands: &["tag", "image tag"],
        lines: &[("Name an image for a push to a registry", "drover tag shop:2 registry.example.com/shop:2")],
    },
    Examples {
        commands: &["rmi", "image rm"],
        lines: &[("Remove a tag, and its image if it has no other", "drover rmi shop:1")],
    },
    Examples {
        commands: &["image inspect"],
        lines: &[("Print the id of an image", "drover image inspect --format '{{.Id}}' shop:2")],
    },
    Examples {
        commands: &["image prune"],
        lines: &[("Remove all unused images, also those with a tag", "drover image prune --all")],
    },
    Examples {
        commands: &["builder prune"],
        lines: &[(
            "Remove the build cache that was not used for a week",
            "drover builder prune --filter until=168h",
        )],
    },
    Examples {
        commands: &["login"],
        lines: &[(
            "Log in, and be asked for the password",
            "drover login --username ci registry.example.com",
        )],
    },
    Examples {
        commands: &["logout"],
        lines: &[("Remove the stored credentials of a registry", "drover logout registry.example.com")],
    },
];

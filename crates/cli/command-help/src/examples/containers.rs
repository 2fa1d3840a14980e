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
];

//! Lists and inspects all objects at `DOCKER_HOST` with bollard, whose types refuse values outside of Docker's schema.
//! Prints the kind and the name of each.

use bollard::Docker;
use bollard::errors::Error;
use bollard::query_parameters::{
    InspectImageOptions, ListContainersOptions, ListImagesOptions, ListVolumesOptions,
};

fn main() -> Result<(), Error> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let docker = Docker::connect_with_unix(
            &std::env::var("DOCKER_HOST").expect("the lab sets it"),
            60,
            bollard::API_DEFAULT_VERSION,
        )?;
        let docker = docker.negotiate_version().await?;
        if docker.info().await?.swarm.is_some_and(|swarm| swarm.control_available == Some(true)) {
            read_cluster(&docker).await?;
        }
        read_host(&docker).await
    })
}

fn print(kind: &str, name: Option<String>) -> String {
    let name = name.unwrap_or_default();
    println!("{kind} {name}");
    name
}

async fn read_cluster(docker: &Docker) -> Result<(), Error> {
    docker.inspect_swarm().await?;
    for node in docker.list_nodes(None).await? {
        docker.inspect_node(&print("node", node.id)).await?;
    }
    for service in docker.list_services(None).await? {
        docker.inspect_service(&print("service", service.id), None).await?;
    }
    for task in docker.list_tasks(None).await? {
        docker.inspect_task(&print("task", task.id)).await?;
    }
    for secret in docker.list_secrets(None).await? {
        docker.inspect_secret(&print("secret", secret.id)).await?;
    }
    for config in docker.list_configs(None).await? {
        docker.inspect_config(&print("config", config.id)).await?;
    }
    Ok(())
}

async fn read_host(docker: &Docker) -> Result<(), Error> {
    let all = ListContainersOptions { all: true, ..ListContainersOptions::default() };
    for container in docker.list_containers(Some(all)).await? {
        docker.inspect_container(&print("container", container.id), None).await?;
    }
    for image in docker.list_images(None::<ListImagesOptions>).await? {
        docker.inspect_image(&print("image", Some(image.id)), None::<InspectImageOptions>).await?;
    }
    for network in docker.list_networks(None).await? {
        docker.inspect_network(&print("network", network.id), None).await?;
    }
    docker.df(None).await?;
    for volume in docker.list_volumes(None::<ListVolumesOptions>).await?.volumes.unwrap_or_default() {
        docker.inspect_volume(&print("volume", Some(volume.name))).await?;
    }
    Ok(())
}

"""Client libraries, and the calls of platforms, on the manager of a lab with one worker.

`tests/e2e/clients/tools.rs` starts them. The first argument is the directory of `install.sh`; others are those of unittest.
"""

import json
import os
import socket
import subprocess
import sys
import unittest
import urllib.request
from pathlib import Path

HERE = Path(__file__).parent
sys.path.append(str(HERE.parent / "sdk"))

from docker.errors import NotFound

from contract import Json
from lab import IMAGE, eventually, manager, pack, running_tasks, send, worker

PROGRAMS = Path(sys.argv.pop(1))
VOLUMES = "/var/lib/docker/volumes"
SERVE = "echo started; exec httpd -f -h /www"
START_FIRST = {"Parallelism": 1, "Order": "start-first", "Monitor": 10**8}


def run(*command: str | Path, stdin: bytes = b"", **variables: str) -> str:
    result = subprocess.run(command, input=stdin, env=os.environ | variables, capture_output=True, timeout=180)
    assert result.returncode == 0, result
    return result.stdout.decode().strip()


def docker(words: str, *arguments: str, stdin: bytes = b"") -> str:
    return run("docker", *words.split(), *arguments, stdin=stdin)


def build(tag: str, page: str) -> None:
    """Builds the image of a web server, which is in no registry."""
    files = {"Dockerfile": f"FROM {IMAGE}\nCOPY page /www/index.html\n".encode(), "page": page.encode()}
    output = send(manager, "POST", "/build", params={"t": tag}, data=pack(files)).text
    assert "errorDetail" not in output, output


def app(name: str, image: str, script: str = SERVE, **container: Json) -> Json:
    return {
        "Name": name,
        "TaskTemplate": {
            "ContainerSpec": {"Image": image, "Command": ["sh", "-c", script], "Init": True, **container},
            "Networks": [{"Target": "platform"}],
            "RestartPolicy": {"Condition": "any", "Delay": 10**8},
        },
        "Mode": {"Replicated": {"Replicas": 1}},
        "UpdateConfig": START_FIRST,
    }


def update(spec: Json) -> str:
    """Replaces a spec, and returns the warnings."""
    version = manager.services.get(spec["Name"]).version
    response = send(manager, "POST", f"/services/{spec['Name']}/update", params={"version": version}, json=spec)
    return str(response.json()["Warnings"])


def containers(service: str, count: int = 1) -> list[str]:
    tasks = running_tasks(manager.services.get(service), count)
    return [task["Status"]["ContainerStatus"]["ContainerID"] for task in tasks]


def expect_output(container: str, script: str, expected: str) -> None:
    eventually(f"{script} prints {expected}", lambda: expected in docker(f"exec {container} sh -c", f"{script}; true"))


def expect_page(port: int, expected: str) -> None:
    def is_served() -> bool:
        try:
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            return opener.open(f"http://127.0.0.1:{port}", timeout=5).read().decode() == expected
        except OSError:
            return False

    eventually(f"port {port} serves {expected}", is_served)


def restart(service: str) -> None:
    """Does what the restart button of a container does."""
    [old] = containers(service)
    started = docker(f"inspect {old} --format", "{{.State.StartedAt}}")
    docker(f"restart {old}")
    assert docker(f"inspect {old} --format", "{{.State.StartedAt}}") != started
    eventually("the task keeps its container", lambda: containers(service) == [old])


def setUpModule() -> None:
    docker("network create --driver overlay --attachable platform")


class Tools(unittest.TestCase):
    def create(self, spec: Json) -> None:
        send(manager, "POST", "/services/create", json=spec)

    def tearDown(self) -> None:
        for service in manager.services.list():
            service.remove()
        eventually(
            "all tasks and containers are removed",
            lambda: not (manager.api.tasks() or manager.api.containers(all=True) or worker.api.containers(all=True)),
        )

    def test_dockerode(self) -> None:
        run("node", HERE / "dockerode/main.js", NODE_PATH=str(PROGRAMS / "node_modules"))

    def test_portainer_agent(self) -> None:
        for client in (manager, worker):
            client.containers.run(IMAGE, "touch /data/file", volumes=["browsed:/data"], remove=True)
        mounts = [{"Type": "bind", "Source": VOLUMES, "Target": VOLUMES}]
        self.create(app("agent", IMAGE, "sleep 1000", Mounts=mounts) | {"Mode": {"Global": {}}})
        agents = containers("agent", 2)

        for client in (manager, worker):
            # An agent finds its container by its host name, then its service and its address, then the other agents.
            [own] = [it["Id"] for it in client.api.containers() if it["Id"] in agents]
            details = client.api.inspect_container(docker(f"exec {own} hostname"))
            service = details["Config"]["Labels"]["com.docker.swarm.service.name"]
            endpoint = details["NetworkSettings"]["Networks"]["platform"]
            network = client.api.inspect_network(endpoint["NetworkID"])
            self.assertEqual((network["Scope"], network["Ingress"]), ("swarm", False))
            self.assertEqual(client.info()["Swarm"]["ControlAvailable"], client is manager)
            for agent in agents:
                expect_output(agent, f"nslookup -type=a tasks.{service}.", endpoint["IPAddress"])
            docker(f"exec {own} test -f {VOLUMES}/browsed/_data/file")

        spec = manager.api.inspect_service("agent")["Spec"]
        spec["TaskTemplate"]["ForceUpdate"] += 1
        update(spec)
        eventually("the agents are replaced", lambda: not set(agents) & set(containers("agent", 2)))

    def test_caprover(self) -> None:
        secret = manager.secrets.create(name="salt", data=b"pepper")
        file = {"Name": "salt", "UID": "0", "GID": "0", "Mode": 0o444}
        script = "trap 'touch /reloaded' HUP; touch /ready; while :; do sleep 0.2; done"
        self.create(app("proxy", IMAGE, script, Secrets=[{"SecretID": secret.id, "SecretName": "salt", "File": file}]))
        [proxy] = containers("proxy")
        self.assertEqual(docker(f"exec {proxy} cat /run/secrets/salt"), "pepper")

        # An app begins as a placeholder, and each deployment edits the stored spec.
        name = "srv-captain--shop"
        build("localhost:5000/captain:0", "placeholder")
        self.create(app(name, "localhost:5000/captain:0"))
        expect_output(proxy, f"timeout 5 wget -qO- {name}", "placeholder")
        build("localhost:5000/captain:1", "shop")
        spec = manager.api.inspect_service(name)["Spec"]
        spec["TaskTemplate"]["ContainerSpec"]["Image"] = "localhost:5000/captain:1"
        update(spec)
        expect_output(proxy, f"timeout 5 wget -qO- {name}", "shop")
        eventually("the log is read", lambda: b"started" in b"".join(manager.api.service_logs(name, stdout=True, tail=9)))

        expect_output(proxy, "ls /", "ready")
        manager.api.kill(proxy, "HUP")
        expect_output(proxy, "ls /", "reloaded")

    def test_dokploy(self) -> None:
        # Each deployment builds the same tag, and sends a new spec.
        image = "localhost:5000/dokploy:latest"
        spec = app("app", image) | {"EndpointSpec": {"Ports": [{"PublishedPort": 8080, "TargetPort": 80}]}}
        build(image, "first")
        self.create(spec)
        expect_page(8080, "first")
        build(image, "second")
        spec["TaskTemplate"]["ForceUpdate"] = 1
        update(spec)
        expect_page(8080, "second")

        docker("service scale --detach app=0")
        eventually("the app is stopped", lambda: not manager.api.containers() and not worker.api.containers())
        docker("service scale --detach app=1")
        [container] = containers("app")
        task = docker("service ps --quiet --filter desired-state=running app")
        self.assertEqual(docker(f"exec {task} cat /www/index.html"), "second")
        eventually("the log is read", lambda: "started" in docker(f"logs {task}"))
        self.assertEqual(docker(f"inspect {task} --format", "{{.Status.ContainerStatus.ContainerID}}"), container)
        restart("app")
        expect_page(8080, "second")

    def test_komodo_and_bollard(self) -> None:
        docker("secret create password -", stdin=b"secret")
        docker("config create settings -", stdin=b"config")
        service = {
            "image": IMAGE,
            "command": ["sh", "-c", "touch /data/file /anonymous/file; echo started; sleep 1000"],
            "init": True,
            "volumes": ["data:/data", "/anonymous"],
            "ports": ["8081:80"],
            "secrets": ["password"],
            "configs": ["settings"],
            "healthcheck": {"test": "true", "interval": "1s"},
            "deploy": {"placement": {"constraints": ["node.role==manager"]}, "restart_policy": {"delay": "100ms"}},
        }
        stack = {
            "services": {"db": service},
            "volumes": {"data": {}},
            "secrets": {"password": {"external": True}},
            "configs": {"settings": {"external": True}},
        }
        docker("stack deploy --detach --resolve-image never -c - komodo", stdin=json.dumps(stack).encode())
        containers("komodo_db")
        self.assertEqual(json.loads(docker("stack ls --format json"))["Name"], "komodo")
        self.assertEqual(json.loads(docker("stack services --format json komodo"))["Name"], "komodo_db")
        self.assertEqual(json.loads(docker("stack ps --format json komodo"))["Name"], "komodo_db.1")
        eventually("the log is read", lambda: "started" in docker("service logs --tail 10 komodo_db"))
        restart("komodo_db")
        eventually("the volume is bound", lambda: "Status" in manager.api.inspect_volume("komodo_data"))
        self.assertEqual(docker("volume inspect komodo_data --format", "{{.Status.Services}}"), "komodo_db")

        objects = run(PROGRAMS / "bollard-client").splitlines()

        self.assertIn("volume komodo_data", objects)
        kinds = "config container image network node secret service task volume".split()
        self.assertEqual(sorted({line.split()[0] for line in objects}), kinds)
        run(PROGRAMS / "bollard-client", DOCKER_HOST=os.environ["WORKER_HOST"])
        docker("stack rm komodo")

    def test_terraform_destroy(self) -> None:
        docker("network create --driver overlay destroyed")
        spec = app("echo", IMAGE, "exec nc -ll -p 80 -e cat", StopGracePeriod=5 * 10**9)
        spec["TaskTemplate"]["Networks"] = [{"Target": "destroyed"}]
        self.create(spec | {"EndpointSpec": {"Ports": [{"PublishedPort": 8082, "TargetPort": 80}]}})
        [container] = containers("echo")

        def keep_connection() -> bool:
            try:
                connection = socket.create_connection(("127.0.0.1", 8082), timeout=5)
                self.addCleanup(connection.close)
                connection.sendall(b"x")
                return connection.recv(1) == b"x"
            except OSError:
                return False

        eventually("a connection has carried data", keep_connection)

        send(manager, "DELETE", "/services/echo", headers={"User-Agent": "Go-http-client/1.1"})

        try:
            manager.api.wait(container, condition="removed", timeout=5)
        except NotFound as error:
            self.assertIn("No such container", str(error))
        docker("network rm destroyed")

    def test_whole_specs_get_warnings_about_autoscaling(self) -> None:
        labels = {"drover.autoscale": "1..4", "drover.autoscale.target": "cpu=0.5"}
        spec = app("scaled", IMAGE, "sleep 1000") | {"Labels": labels}
        three = {"Mode": {"Replicated": {"Replicas": 3}}}
        self.create(spec | three)

        self.assertIn("from 3 to 1", update(spec))
        self.assertNotIn("autoscaled", update(spec))
        self.assertIn("1 instead of 3", update(spec | three | {"Labels": labels | {"com.docker.stack.namespace": "a"}}))
        self.assertIn("labels: drover.autoscale, drover.autoscale.target", update(spec | {"Labels": {}}))


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")

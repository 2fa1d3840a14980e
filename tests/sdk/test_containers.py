"""Containers: their life cycle, configuration and files."""

from docker.errors import APIError, ContainerError, NotFound
from docker.types import LogConfig, Mount, Ulimit

from lab import IMAGE, TestCase, eventually, manager, pack, send, unpack


class Containers(TestCase):
    def test_run_returns_the_output(self) -> None:
        output = manager.containers.run(IMAGE, "sh -c 'echo $A'", environment={"A": "b"}, remove=True)

        self.assertEqual(output, b"b\n")

    def test_failed_run_has_exit_status_and_error_output(self) -> None:
        with self.assertRaises(ContainerError) as raised:
            manager.containers.run(IMAGE, ["sh", "-c", "echo out; echo err >&2; exit 3"], remove=True)

        self.assertEqual((raised.exception.exit_status, raised.exception.stderr), (3, b"err\n"))

    def test_life_cycle(self) -> None:
        container = self.create(init=True)
        steps = [
            (container.start, "running"),
            (container.start, "running"),
            (container.pause, "paused"),
            (container.unpause, "running"),
            (container.restart, "running"),
            (container.stop, "exited"),
            (container.stop, "exited"),
            (container.start, "running"),
        ]

        for step, status in steps:
            step()
            container.reload()
            self.assertEqual(container.status, status, step.__name__)
        container.kill()

        self.assertEqual(container.wait()["StatusCode"], 137)

    def test_configuration_is_read_back_and_takes_effect(self) -> None:
        container = self.start(
            name="configured",
            hostname="box",
            user="www-data",
            labels={"team": "a"},
            ports={"80/tcp": 8080},
            mem_limit="64m",
            cap_drop=["NET_RAW"],
            devices=["/dev/null:/dev/sink:rw"],
            ulimits=[Ulimit(name="nofile", soft=512, hard=1024)],
            mounts=[Mount("/data", "", labels={"a": "b"}), Mount("/cache", "", type="tmpfs", tmpfs_size=1 << 20)],
            log_config=LogConfig(type="json-file", config={"max-size": "1m"}),
            healthcheck={"test": ["CMD", "true"], "interval": 50_000_000},
        )
        eventually("it is healthy", lambda: manager.api.containers(filters={"health": "healthy"}))

        container.rename("renamed")
        container.update(mem_limit="96m", memswap_limit=-1, restart_policy={"Name": "always"})

        container.reload()
        self.assertEqual(container.exec_run("sh -c 'hostname; id -u; ulimit -n'").output, b"box\n33\n512\n")
        self.assertEqual(container.attrs["HostConfig"]["Memory"], 96 << 20)
        self.assertEqual(container.ports["80/tcp"][0]["HostPort"], "8080")
        [listed] = manager.api.containers(size=True, filters={"label": "team=a"})
        self.assertEqual((listed["Names"], listed["Ports"][0]["PublicPort"]), (["/renamed"], 8080))

    def test_errors_have_the_types_of_the_sdk(self) -> None:
        self.create(name="taken")

        with self.assertRaisesRegex(NotFound, "No such container: missing"):
            manager.containers.get("missing")
        with self.assertRaisesRegex(APIError, "409.*already in use"):
            self.create(name="taken")

    def test_files_are_copied_in_both_directions(self) -> None:
        container = self.create("tr a-z A-Z < /tmp/in > /tmp/out")

        container.put_archive("/tmp", pack({"in": b"text"}))
        container.start()
        container.wait()

        chunks, stat = container.get_archive("/tmp/out")
        self.assertEqual((unpack(chunks), stat["size"]), ({"out": b"TEXT"}, 4))
        self.assertEqual(unpack(container.export())["tmp/out"], b"TEXT")
        self.assertIn({"Path": "/tmp/out", "Kind": 1}, container.diff())
        head = send(manager, "HEAD", f"/containers/{container.id}/archive?path=/tmp/out")
        self.assertIn("X-Docker-Container-Path-Stat", head.headers)

    def test_prune_removes_the_selected_containers(self) -> None:
        unused = manager.containers.create(IMAGE, labels=["unused"])
        self.create()

        self.assertEqual(manager.containers.prune({"label": "unused"})["ContainersDeleted"], [unused.id])

"""The target of backups, and their lists."""

import json
import tempfile

from requests import HTTPError

from lab import TestCase, eventually, manager, running_tasks, send

ROUTE = "/drover/backups"
PASSPHRASE = "confidential passphrase"
STACK = {"stack": "saved"}


class BackupTarget(TestCase):
    def test_target_is_tried_first_and_its_passphrase_stays_secret(self) -> None:
        directory = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        self.addCleanup(directory.cleanup)
        target = {"Location": directory.name, "Passphrase": PASSPHRASE}
        labels = {"com.docker.stack.namespace": "saved"}
        self.addCleanup(manager.volumes.create("saved_data").remove)
        script = "echo text >/data/file; sleep 1000"
        placement = {"mounts": ["saved_data:/data"], "constraints": ["node.role==manager"]}
        (task,) = running_tasks(self.create_service("saved_idle", script, labels=labels, **placement), 1)
        container = manager.containers.get(task["Status"]["ContainerStatus"]["ContainerID"])
        eventually("the file is written", lambda: container.exec_run("test -s /data/file").exit_code == 0)

        with self.assertRaises(HTTPError):
            send(manager, "POST", f"{ROUTE}/target", json={"Target": {**target, "Location": f"{directory.name}/a/b"}})
        self.assertNotIn("Target", send(manager, "GET", ROUTE).json())
        send(manager, "POST", f"{ROUTE}/target", json={"Target": target, "Keep": "30d"})
        self.addCleanup(send, manager, "DELETE", f"{ROUTE}/target")
        with self.assertRaises(HTTPError):
            send(manager, "POST", f"{ROUTE}/target", json={"Target": {**target, "Passphrase": "another passphrase"}})
        stored = send(manager, "POST", f"{ROUTE}/target", json={"Target": target}).json()
        self.assertEqual((stored["Keep"], stored["ReadOnly"]), ("30d", False))

        overview = f"{ROUTE}?stack=saved"
        eventually("the volume is saved", lambda: send(manager, "GET", overview).json()["Subjects"][0].get("ID"))
        # The stack leaves out the volumes of other tests.
        for verb, query in (("run", STACK), ("verify", {})):
            lines = send(manager, "POST", f"{ROUTE}/{verb}", params=query).text.splitlines()
            self.assertIn("Result", json.loads(lines[-1]))
        for path in (ROUTE, f"{ROUTE}/history"):
            send(manager, "GET", path, params=STACK)
            with self.assertRaises(HTTPError):
                send(manager, "GET", path, params={"stack": "unknown"})
        history = send(manager, "GET", f"{ROUTE}/history").json()
        self.assertIn("(state and images)", [entry["Name"] for entry in history])
        self.assertIn("has no such backup", send(manager, "POST", "/drover/volumes/unsaved/restore").text)
        volume = "/drover/volumes/saved_data"
        self.assertEqual(send(manager, "GET", f"{volume}/backup-file", params={"path": "file"}).text, "text\n")
        for path in (f"{volume}/restore", f"{ROUTE}/restore?stack=saved"):
            self.assertIn("restarts saved_idle", send(manager, "GET", path).json()[0]["Details"])
        revert = {"Node": manager.info()["Swarm"]["NodeID"], "Copies": ["unsaved"]}
        self.assertIn("has no former copy", send(manager, "POST", "/drover/volumes/revert", json=revert).text)
        self.assertIn("Result", send(manager, "POST", f"{ROUTE}/passphrase", json={"Passphrase": PASSPHRASE}).text)
        self.assertIn("no backup of", send(manager, "POST", f"{ROUTE}/remove", params={"volume": "unsaved"}).text)
        send(manager, "POST", f"{ROUTE}/resume")
        send(manager, "POST", f"{ROUTE}/resume", params={"force": "true"})
        send(manager, "DELETE", f"{ROUTE}/target")
        self.assertFalse(send(manager, "POST", f"{ROUTE}/target", json={"Target": target}).json()["ReadOnly"])
        for path in (ROUTE, "/swarm", "/info", "/drover/audit"):
            self.assertNotIn(PASSPHRASE, send(manager, "GET", path).text)

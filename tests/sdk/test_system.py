"""The daemon: its description, monitoring, versions of the API, and the OpenAPI document itself."""

import copy
import json
import re

import docker
from docker.errors import NotFound

from contract import REPOSITORY, Contract
from lab import DOCUMENT, IMAGE, MANAGER_ADDRESS, TestCase, connect, eventually, manager, running_tasks, send

DOCKER_OPERATIONS = REPOSITORY / "crates/daemon/docker-api/tests/docker-operations.txt"


class System(TestCase):
    def test_daemon_describes_itself(self) -> None:
        self.assertTrue(manager.ping())
        self.assertEqual(send(manager, "HEAD", "/_ping").headers["Swarm"], "active/manager")
        self.assertEqual(manager.version()["ApiVersion"], DOCUMENT["info"]["version"])
        self.assertEqual(manager.info()["Name"], "m1")
        self.assertEqual(manager.plugins.list(), [])
        with self.assertRaises(NotFound):
            manager.plugins.get("missing")

    def test_earliest_version_matches_the_document(self) -> None:
        client = connect(MANAGER_ADDRESS, manager.version()["MinAPIVersion"])
        container = self.start()

        self.assertIn(container, client.containers.list())
        self.assertIn(manager.images.get(IMAGE), client.images.list())
        self.assertEqual(client.info()["ID"], manager.info()["ID"])

    def test_service_is_monitored(self) -> None:
        [task] = running_tasks(self.create_service("watched", constraints=["node.role==manager"]), 1)

        def watched_tasks() -> list[str]:
            with send(manager, "GET", "/drover/watch", stream=True) as response:
                return [entry["ID"] for entry in json.loads(next(response.iter_lines())).get("Tasks", [])]

        eventually("the snapshot has the task", lambda: task["ID"] in watched_tasks())
        self.assertIn("watched", send(manager, "GET", "/metrics").text)
        eventually("the cluster has usage", lambda: send(manager, "GET", "/drover/usage").json()["Objects"])
        eventually("the node has usage", lambda: send(manager, "GET", "/drover/usage/node").json()["Objects"])

    def test_problems_are_listed(self) -> None:
        self.create_service("misplaced", constraints=["node.labels.rack==none"])

        problems = eventually(
            "it has a problem", lambda: send(manager, "GET", "/drover/problems?service=misplaced").json()["Problems"]
        )

        self.assertEqual(problems[0]["Object"]["Name"], "misplaced")
        self.assertIn(problems[0]["ID"], send(manager, "GET", "/drover/problems/state").text)
        self.assertIsInstance(send(manager, "GET", "/drover/problems/report").json(), dict)

        path, selected = "/drover/problems/silences", {"id": problems[0]["ID"]}
        silence = send(manager, "POST", path, params={**selected, "for": "1h", "comment": "planned"}).json()
        self.assertEqual(send(manager, "GET", path).json(), [silence])
        query = "/drover/problems?service=misplaced&orStackOrNode=true"
        eventually("it is silenced", lambda: send(manager, "GET", query).json().get("Silenced"))
        send(manager, "DELETE", path, params=selected)

    def test_trial_reports_a_refusal(self) -> None:
        # The metrics endpoint of this manager accepts no notification.
        url = f"http://{manager.info()['Swarm']['NodeAddr']}:9323/absent"
        send(manager, "POST", "/drover/swarm/settings", json={"WebhookUrl": url})
        self.addCleanup(send, manager, "POST", "/drover/swarm/settings", json={"WebhookUrl": None})

        self.assertTrue(send(manager, "POST", "/drover/problems/trial").json()["Error"])

    def test_load_of_tasks_is_streamed(self) -> None:
        [task] = running_tasks(self.create_service("measured", constraints=["node.role==manager"]), 1)
        query = {"Services": {task["ServiceID"]: {"Cgroups": True}}}

        with send(manager, "POST", "/drover/load", json=query, stream=True) as response:
            report = json.loads(next(response.iter_lines()))

        self.assertIn("MemoryBytes", report["Tasks"][task["ID"]])

    def test_unknown_service_has_no_responses(self) -> None:
        query = {"Services": {"unknown": {"Versions": [1], "Probes": ["/"]}}}

        self.assertEqual(send(manager, "POST", "/drover/responses/node", json=query).json(), {"Services": {}})

    def test_unknown_image_has_no_blobs_to_back_up(self) -> None:
        image = {"Storage": "ImageStore", "Digest": "sha256:" + "0" * 64, "Name": "unknown", "Tags": []}

        response = send(manager, "POST", "/drover/backup/node-operations", json={"ListBlobs": image})

        self.assertEqual(json.loads(response.text.splitlines()[-1]), {"Done": None})

    def test_web_interface_is_served(self) -> None:
        self.assertIn("main.js", send(manager, "GET", "/ui").text)
        self.assertIn("javascript", send(manager, "GET", "/ui/main.js").headers["Content-Type"])


class Document(TestCase):
    def test_readers_get_the_document_unmasked(self) -> None:
        reader = connect(MANAGER_ADDRESS.replace(".sock", "-read.sock"))

        document = send(reader, "GET", "/drover/openapi.json").json()

        self.assertEqual(send(reader, "GET", "/drover/access").json(), {"Role": "view"})
        self.assertTrue(document == DOCUMENT)
        self.assertEqual(document["paths"]["/services/create"]["post"]["x-drover-role"], "deploy")

    def test_unsupported_operations_are_refused_with_their_reason(self) -> None:
        client = docker.APIClient(MANAGER_ADDRESS)
        rows = re.findall(r"^(\w+) +(\S+) +refused: (.*)", DOCKER_OPERATIONS.read_text(), re.MULTILINE)

        self.assertTrue(rows)
        for method, path, reason in rows:
            response = client.request(method, client.base_url + re.sub(r"\{\w+\}", "name", path))

            self.assertEqual(response.status_code, 501, f"{method} {path}")
            self.assertIn(reason, response.json()["message"])

    def test_deviations_are_reported_with_the_file_to_edit(self) -> None:
        document = copy.deepcopy(DOCUMENT)
        schema = document["components"]["schemas"]["Version"]
        del schema["properties"]["Arch"]
        schema["properties"]["Os"] = {"type": "integer"}
        schema["required"].append("Absent")
        client = docker.APIClient(MANAGER_ADDRESS)
        client.hooks["response"].append(Contract(document).check)

        with self.assertRaises(AssertionError) as raised:
            client.version()

        for text in ("'Arch' was unexpected", "/Os: 'linux' is not of type", "'Absent'", "document/system.yaml"):
            self.assertIn(text, str(raised.exception))

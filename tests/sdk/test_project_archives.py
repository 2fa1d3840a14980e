"""The files of a project, as `stack deploy` sends them."""

import hashlib
import io
import json
import tarfile
import tempfile
from pathlib import Path

from requests import HTTPError

from lab import IMAGE, TestCase, eventually, manager, pack, send, unpack, worker

ARCHIVES = "/drover/stacks/files/archives"
REPOSITORY = "project.invalid/files"


def digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def archive(content: bytes) -> tuple[str, bytes]:
    """Returns the digest and the tar file of an archive of one file."""
    output, entry = io.BytesIO(), tarfile.TarInfo("content")
    entry.size = len(content)
    with tarfile.open(fileobj=output, mode="w") as tar:
        tar.addfile(entry, io.BytesIO(content))
    layers = {"type": "layers", "diff_ids": [digest(output.getvalue())]}
    config = {"projectArchive": REPOSITORY, "os": "linux", "rootfs": layers}
    return digest(json.dumps(config, separators=(",", ":")).encode()), output.getvalue()


class ProjectArchives(TestCase):
    def test_stack_without_a_deployment_has_no_files(self) -> None:
        project = send(manager, "GET", "/drover/stacks/unknown/project").json()

        self.assertEqual((project["Files"], project["HasServices"]), ([], False))

    def test_variables_are_stored_before_their_stack_exists(self) -> None:
        path = "/drover/stacks/stored/env"
        send(manager, "POST", path, json={"Set": {"A": "$1", "B": "2"}, "IsImport": True})

        changed = send(manager, "POST", path, json={"Unset": ["B"]}).json()

        self.assertEqual([changed, send(manager, "GET", path).json()], [{"Variables": {"A": "$1"}}] * 2)

    def test_uploaded_archive_is_listed_and_mounted_on_another_node(self) -> None:
        identifier, tar = archive(b"uploaded\n")
        name, path = f"{REPOSITORY}@{identifier}", f"{ARCHIVES}/{identifier}"
        headers = {"Content-Type": "application/x-tar"}

        def missing() -> object:
            return send(manager, "POST", f"{ARCHIVES}/missing", json={"Archives": [name]}).json()["Archives"]

        with self.assertRaises(HTTPError):
            send(manager, "PUT", path, data=archive(b"other")[1], headers=headers)
        self.assertEqual(missing(), [name])
        send(manager, "PUT", path, data=tar, headers=headers)
        mount = {"Type": "image", "Source": name, "Target": "/file", "ImageOptions": {"Subpath": "content"}}
        task = {
            "ContainerSpec": {"Image": IMAGE, "Command": ["cat", "/file"], "User": "1234", "Mounts": [mount]},
            "Placement": {"Constraints": ["node.role==worker"]},
            "RestartPolicy": {"Condition": "on-failure"},
        }
        send(manager, "POST", "/services/create", json={"Name": "files", "TaskTemplate": task})
        self.addCleanup(manager.api.remove_service, "files")

        eventually("it logs", lambda: b"uploaded\n" in send(manager, "GET", "/services/files/logs?stdout=1").content)
        self.assertEqual(missing(), [])
        self.assertEqual([file["Digest"] for file in send(manager, "GET", path).json()], [digest(b"uploaded\n")])
        self.assertEqual(send(manager, "GET", f"{path}/base").json()["Layer"], digest(tar))
        self.assertNotIn(identifier, worker.api.images(quiet=True, all=True))

    def test_node_returns_the_delivery_plan_of_its_volume(self) -> None:
        self.remove_later(worker.volumes.create("files_site"))
        send(worker, "POST", "/drover/volumes/files_site/import", data=pack({"written": b"application"}))
        file = {"Kind": "file", "Digest": digest(b"project"), "Size": len(b"project"), "GitStatus": "tracked"}
        request = {"Files": [{"Path": path, **file} for path in ["new", "written"]]}

        plan = send(worker, "POST", "/drover/volumes/files_site/plan", json=request).json()

        actions = {change["Path"]: change["Action"] for change in plan["Changes"]}
        self.assertEqual(actions, {"new": "add", "written": "conflict"})

    def test_node_copies_its_directory_into_a_volume(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            Path(directory, "upload").write_bytes(b"content")
            parameters = {"id": "1" * 24 + "3", "stack": "files", "path": directory}

            send(manager, "POST", "/drover/volumes/files_adopted/adopt", params=parameters)

        self.remove_later(manager.volumes.get("files_adopted"))
        exported = send(manager, "GET", "/drover/volumes/files_adopted/export").content
        self.assertEqual(unpack([exported]), {"upload": b"content"})

    def test_stack_without_mounts_adopts_nothing(self) -> None:
        request = {"Release": {"ID": "0" * 24 + "8", "Services": []}}

        lines = send(manager, "POST", "/drover/stacks/empty/adopt", json=request).text.splitlines()

        self.assertEqual(list(json.loads(lines[-1])), ["Result"])
        self.assertEqual(manager.volumes.list(filters={"name": "^empty_"}), [])

    def test_stack_is_planned_once_its_image_is_resolved_and_deployed_once(self) -> None:
        labels, task = {"com.docker.stack.namespace": "planned"}, {"ContainerSpec": {"Image": "app:1"}}
        spec = {"Name": "planned_web", "Labels": labels, "Mode": {"Replicated": {"Replicas": 0}}, "TaskTemplate": task}
        request = {"Release": {"ID": "0" * 24 + "7", "Services": [{"Spec": spec}]}}
        answered = {**request, "Images": {"Resolved": {"app:1": None}}}

        queries = send(manager, "POST", "/drover/stacks/planned/plan", json=request).json()["Queries"]
        plan = send(manager, "POST", "/drover/stacks/planned/plan?forecast=1", json=answered).json()
        first, second = (send(manager, "POST", "/drover/stacks/planned/deploy", json=answered).json() for _ in range(2))
        self.addCleanup(manager.api.remove_service, "planned_web")

        self.assertEqual(queries["Images"], ["app:1"])
        self.assertEqual([(step["Action"], step["Name"]) for step in plan["Steps"]], [("create", "planned_web")])
        self.assertEqual(first["Release"]["Services"][0]["ID"], second["Release"]["Services"][0]["ID"])

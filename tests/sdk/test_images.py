"""Images: builds, archives and the registry of the cluster."""

import base64
import io
import json
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from docker.errors import BuildError, ImageNotFound

from lab import IMAGE, TestCase, manager, pack, send, unpack, worker


class Images(TestCase):
    def test_image_is_copied_from_another_node_by_its_id(self) -> None:
        image = str(self.create().commit("localhost:1/copied", "1", message="copied").id)
        self.addCleanup(manager.images.remove, "localhost:1/copied:1")

        send(worker, "POST", "/images/create", params={"fromCluster": image})

        self.addCleanup(worker.images.remove, image, force=True)
        self.assertEqual(worker.images.get(image).id, image)

    def test_build_from_a_directory(self) -> None:
        dockerfile = (
            f"FROM {IMAGE}\nARG WORD\nCOPY . /app\nRUN echo $WORD > /app/word\nUSER nobody\nEXPOSE 80\nVOLUME /data\n"
            'HEALTHCHECK --interval=1m CMD true\nSTOPSIGNAL SIGINT\nCMD ["sh", "-c", "ls /app; cat /app/word"]\n'
        )
        files = {"Dockerfile": dockerfile, ".dockerignore": "secret\n", "main": "", "secret": ""}
        with tempfile.TemporaryDirectory() as context:
            for name, text in files.items():
                Path(context, name).write_text(text)

            image, _ = manager.images.build(path=context, tag="app:1", buildargs={"WORD": "hi"}, labels={"a": "b"})

        self.addCleanup(manager.images.remove, "app:1")
        self.assertEqual(manager.containers.run("app:1", remove=True), b"Dockerfile\nmain\nword\nhi\n")
        self.assertEqual([listed.id for listed in manager.images.list(filters={"label": "a=b"})], [image.id])
        self.assertTrue(any("echo $WORD" in step["CreatedBy"] for step in image.history()))

    def test_build_from_a_compressed_context_is_cached_and_pruned(self) -> None:
        context = pack({"build/File": f"FROM {IMAGE}\nCOPY a /a\n".encode(), "a": b"a"}, "w:gz")

        def build() -> object:
            archive = io.BytesIO(context)
            return manager.images.build(fileobj=archive, custom_context=True, encoding="gzip", dockerfile="build/File")[
                0
            ].id

        first, second = build(), build()

        self.assertEqual(first, second)
        self.assertIn({"Deleted": first}, manager.images.prune()["ImagesDeleted"])
        self.assertTrue(manager.df()["BuildCacheUsage"]["TotalCount"])
        manager.api.prune_builds()
        self.assertEqual(manager.df()["BuildCacheUsage"]["TotalCount"], 0)

    def test_build_of_version_2_has_traces_and_can_be_canceled(self) -> None:
        def build(command: str) -> Iterator[dict[str, Any]]:
            context = pack({"Dockerfile": f"FROM {IMAGE}\nRUN {command}\n".encode()})
            url = f"{manager.api.base_url}/build?version=2&buildid=b1&t=traced:1"
            return map(json.loads, filter(None, manager.api.post(url, data=context, stream=True).iter_lines()))

        *traces, last = build("echo answer $((6 * 7))")
        self.addCleanup(manager.images.remove, "traced:1")
        self.assertEqual({trace["id"] for trace in traces}, {"moby.buildkit.trace"})
        self.assertIn(b"answer 42", b"".join(base64.b64decode(trace["aux"]) for trace in traces))
        self.assertEqual(last, {"id": "moby.image.id", "aux": {"ID": manager.images.get("traced:1").id}})

        running = build("sleep 1000")
        manager.api.post(f"{manager.api.base_url}/build/cancel?id=b1").raise_for_status()
        self.assertEqual(list(running)[-1]["error"], "the build was canceled")

    def test_connections_of_buildkit_are_upgraded(self) -> None:
        headers = {"Connection": "Upgrade", "Upgrade": "h2c", "X-Docker-Expose-Session-Uuid": "s1"}
        for url in (f"{manager.api.base_url}/grpc", f"{manager.api.base_url}/session"):
            self.assertEqual(manager.api.post(url).status_code, 400)
            with manager.api.post(url, headers=headers, stream=True) as response:
                self.assertEqual((response.status_code, response.headers["Upgrade"]), (101, "h2c"))

    def test_failed_build_names_the_step(self) -> None:
        with self.assertRaisesRegex(BuildError, "exit 7.*7"):
            manager.images.build(fileobj=io.BytesIO(f"FROM {IMAGE}\nRUN exit 7\n".encode()))

    def test_committed_image_is_pushed_and_pulled(self) -> None:
        name = "localhost:5000/team/shop"
        container = self.start("echo 1 > /version")
        container.wait()
        image = container.commit("shop", "1", changes='CMD ["cat", "/version"]')
        image.tag(name, "1")
        self.addCleanup(manager.images.remove, image.id, force=True)

        self.assertEqual(manager.login("user", "password", registry="localhost:5000")["Status"], "Login Succeeded")
        records = list(manager.images.push(name, "1", stream=True, decode=True))
        pulled = worker.images.pull(name, "1")

        self.addCleanup(worker.images.remove, pulled.id, force=True)
        self.assertEqual(worker.containers.run(f"{name}:1", remove=True), b"1\n")
        [digest] = [record["aux"]["Digest"] for record in records if "aux" in record]
        self.assertEqual(manager.images.get_registry_data(f"{name}:1").id, digest)

    def test_imported_image_is_saved_and_loaded(self) -> None:
        manager.api.import_image_from_data(pack({"file": b"content"}), repository="plain", tag="1")
        image = manager.images.get("plain:1")
        archive = b"".join(image.save(named=True))
        several = send(manager, "GET", "/images/get", params={"names": ["plain:1", IMAGE]}).content

        manager.images.remove("plain:1")
        with self.assertRaises(ImageNotFound):
            manager.images.get("plain:1")
        [loaded] = manager.images.load(archive)

        self.addCleanup(manager.images.remove, "plain:1")
        self.assertEqual((loaded.id, loaded.tags), (image.id, ["plain:1"]))
        self.assertRegex(unpack([several])["manifest.json"], b"(?s)(?=.*plain:1)(?=.*busybox:latest)")

    def test_manifests_are_listed_on_request(self) -> None:
        image = send(manager, "GET", f"/images/{IMAGE}/json?manifests=1").json()

        listed = send(manager, "GET", "/images/json?manifests=1&shared-size=1").json()

        self.assertIn(image["Id"], [entry["Id"] for entry in listed])

    def test_tag_of_another_node_is_listed_saved_and_removed(self) -> None:
        worker.api.import_image_from_data(pack({"file": b"remote"}), repository="remote", tag="1")
        image = worker.images.get("remote:1").id
        self.addCleanup(worker.images.remove, "remote:1")

        def listed() -> list[object]:
            tags = send(manager, "GET", "/drover/tags", params={"filters": '{"reference": ["remote"]}'}).json()
            return [(tag["Name"], tag["Image"], tag["Holders"]) for tag in tags]

        self.assertEqual(listed(), [("remote:1", image, [worker.info()["Name"]])])
        archive = unpack(manager.api.get_image("remote:1"))
        self.addCleanup(manager.images.remove, image)
        send(manager, "DELETE", "/drover/tags/remote:1")

        self.assertEqual(json.loads(archive["manifest.json"])[0]["RepoTags"], ["remote:1"])
        self.assertEqual((manager.images.get(image).tags, listed()), ([], []))

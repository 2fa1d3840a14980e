"""Networks and volumes."""

from docker.errors import APIError
from docker.types import IPAMConfig, IPAMPool

from lab import IMAGE, TestCase, eventually, manager, pack, running_tasks, send, unpack, worker


class Networks(TestCase):
    def test_containers_reach_each_other_across_the_subnets_of_an_overlay(self) -> None:
        # The virtual IP and the task fill the first two.
        subnets = ["10.71.0.0/30", "10.72.0.0/30", "10.73.0.0/24"]
        ipam = IPAMConfig(pool_configs=[IPAMPool(subnet=subnet) for subnet in subnets])
        network = manager.networks.create("wide", driver="overlay", attachable=True, ipam=ipam)
        self.addCleanup(eventually, "the network is pruned", lambda: "wide" in str(manager.networks.prune()))
        script = "httpd -f -h /etc"
        running_tasks(self.create_service("wide", script, networks=["wide"], constraints=["node.role==worker"]), 1)
        client = manager.containers.run(IMAGE, "sleep 1000", detach=True)
        self.addCleanup(client.remove, force=True)

        network.connect(client, ipv4_address="10.73.0.9")

        network.reload()
        self.assertEqual([pool["Subnet"] for pool in network.attrs["IPAM"]["Config"]], subnets)
        self.assertEqual(client.exec_run("sh -c 'ip address | grep -F 10.73.0.9/24'").exit_code, 0)
        eventually("the service answers", lambda: client.exec_run("timeout 5 wget -qO- wide/hosts").exit_code == 0)

    def test_connected_container_has_its_address_and_alias(self) -> None:
        ipam = IPAMConfig(pool_configs=[IPAMPool(subnet="10.77.0.0/24", gateway="10.77.0.1")])
        network = self.remove_later(manager.networks.create("back", ipam=ipam, labels={"a": "b"}))
        container = self.start(name="member")

        network.connect(container, aliases=["db"], ipv4_address="10.77.0.9")

        self.assertIn(b"10.77.0.9", manager.containers.run(IMAGE, "ping -c 1 db", network="back", remove=True))
        network.reload()
        self.assertEqual([member.name for member in network.containers], ["member"])
        network.disconnect(container)
        network.reload()
        self.assertEqual(network.containers, [])

    def test_overlay_shows_its_services_and_nodes(self) -> None:
        network = self.remove_later(manager.networks.create("front", driver="overlay"))
        running_tasks(self.create_service("connected", networks=["front"]), 1)

        details = manager.networks.get(network.id or "", verbose=True).attrs

        self.assertEqual((len(details["Services"]["connected"]["Tasks"]), len(details["Peers"])), (1, 1))
        reports = send(manager, "GET", "/drover/networks/report").json()
        self.assertCountEqual([report["Node"] for report in reports], ["m1", "w1"])

    def test_prune_removes_the_selected_networks(self) -> None:
        manager.networks.create("unused", labels={"unused": ""})

        self.assertEqual(manager.networks.prune({"label": "unused"})["NetworksDeleted"], ["unused"])
        self.assertLessEqual({"bridge", "host", "none"}, {network.name for network in manager.networks.list()})


class Volumes(TestCase):
    def test_volume_outlives_containers_and_is_protected_by_them(self) -> None:
        volume = self.remove_later(manager.volumes.create("data", labels={"a": "b"}))
        self.start("echo kept > /data/file", volumes=["data:/data"]).wait()

        output = manager.containers.run(IMAGE, "cat /data/file", volumes=["data:/data:ro"], remove=True)

        self.assertEqual(output, b"kept\n")
        self.assertEqual(manager.volumes.list(filters={"label": "a=b"}), [manager.volumes.get("data")])
        volumes = send(manager, "GET", "/system/df?verbose=1").json()["VolumeUsage"]["Items"]
        [usage] = [entry["UsageData"] for entry in volumes if entry["Name"] == "data"]
        self.assertEqual(usage["RefCount"], 1)
        with self.assertRaisesRegex(APIError, "409.*in use"):
            volume.remove()

    def test_prune_removes_anonymous_volumes(self) -> None:
        self.remove_later(manager.volumes.create("named", labels={"unused": ""}))
        anonymous = manager.volumes.create(labels={"unused": ""})

        self.assertEqual(manager.volumes.prune({"label": "unused"})["VolumesDeleted"], [anonymous.name])

    def test_imported_copy_is_removed_by_its_state(self) -> None:
        parameters = {"id": "1" * 25, "labels": '{"tier": "db"}'}
        send(worker, "POST", "/drover/volumes/copy/import", params=parameters, data=pack({"file": b"content"}))
        self.assertEqual(worker.volumes.get("copy").attrs["Labels"], {"tier": "db"})

        for action in ("deactivate", "check", "activate"):
            send(worker, "POST", "/drover/volumes/copy/standby", params={"id": parameters["id"], "action": action})
        state = send(worker, "GET", "/drover/volumes/copy/state").json()
        send(worker, "DELETE", "/drover/volumes/copy", params={"id": state["ID"], "generation": state["Generation"]})

        self.assertEqual(state["ID"], parameters["id"])
        self.assertEqual(worker.volumes.list(filters={"name": "^copy$"}), [])

    def test_volume_is_transferred_in_passes(self) -> None:
        path, transfer = "/drover/volumes/sent", {"transfer": "1" * 24 + "2"}
        source = send(manager, "POST", f"{path}/import", data=pack({"file": b"content"})).json()["ID"]
        self.remove_later(manager.volumes.get("sent"))

        for last in ["false", "true"]:
            parameters = {**transfer, "last": last}
            changes = send(manager, "POST", f"{path}/transfer/send", params={**parameters, "id": source}).content
            send(worker, "POST", f"{path}/transfer/receive", params=parameters, data=changes)
        send(worker, "DELETE", f"{path}/transfer", params=transfer)

        self.remove_later(worker.volumes.get("sent"))
        self.assertEqual(unpack([send(worker, "GET", f"{path}/export").content]), {"file": b"content"})

    def test_standby_receives_a_round_and_is_promoted(self) -> None:
        standby, copy = "1" * 24 + "3", "1" * 24 + "4"
        path = f"/drover/standbys/{standby}"
        source = send(manager, "POST", "/drover/volumes/followed/import", data=pack({"file": b"content"})).json()["ID"]
        self.remove_later(manager.volumes.get("followed"))
        request = {"Kind": "files", "Volumes": [{"Name": "followed", "SourceId": source, "Id": copy}]}

        preparation = send(manager, "POST", f"{path}/prepare", json=request).json()
        changes = send(manager, "POST", f"{path}/send", json=request).content
        status = send(worker, "POST", f"{path}/receive", data=changes).json()
        listed = send(worker, "GET", "/drover/standbys").json()
        send(manager, "POST", f"{path}/index", data=send(worker, "GET", f"{path}/index").content)
        transfer, move = {"transfer": "1" * 24 + "5"}, "/drover/volumes/followed/transfer"
        index = send(worker, "POST", f"{move}/seed", params={**transfer, "standby": standby}).content
        send(manager, "POST", f"{move}/index", params=transfer, data=index)
        differences = send(manager, "POST", f"{move}/send", params={**transfer, "id": source}).content
        send(worker, "DELETE", move, params=transfer)
        promoted = send(worker, "POST", f"{path}/promote").json()
        for client in (manager, worker):
            send(client, "DELETE", path)

        [volume] = worker.volumes.list(filters={"name": "followed"})
        self.remove_later(volume)
        self.assertEqual((preparation["Readiness"], listed, promoted["IsPromoted"]), ("ready", [status], True))
        self.assertEqual((b"content" in changes, b"content" in differences), (True, False))
        self.assertEqual(send(worker, "GET", f"/drover/volumes/{volume.name}/state").json()["ID"], copy)

    def test_imported_files_move_with_their_volume(self) -> None:
        send(manager, "POST", "/drover/volumes/moved/import", data=pack({"file": b"content"}))

        send(manager, "POST", "/drover/volumes/moved/move?from=m1&node=w1")

        self.remove_later(worker.volumes.get("moved"))
        self.assertEqual(send(manager, "POST", "/drover/volumes/moved/bind?node=w1").json(), {"Warnings": []})
        archive = send(manager, "GET", "/drover/volumes/moved/export?node=w1").content
        self.assertEqual(unpack([archive]), {"file": b"content"})

    def test_manager_removes_the_volume_of_a_worker(self) -> None:
        send(manager, "POST", "/drover/volumes/distant/import?node=w1", data=pack({"file": b"content"}))
        space = send(worker, "GET", "/drover/volume-space?name=distant").json()
        of_stack = send(manager, "POST", "/drover/stacks/distant/remove-volumes").json()

        send(manager, "POST", "/drover/volumes/distant/remove?node=w1")

        self.assertEqual((list(space["UsedBytes"]), of_stack["Removed"]), (["distant"], []))
        self.assertEqual(worker.volumes.list(filters={"name": "^distant$"}), [])

    def test_worker_reaches_the_host_of_the_manager(self) -> None:
        address = manager.info()["Swarm"]["NodeAddr"]

        self.assertEqual(send(worker, "GET", f"/drover/host-probe?address={address}:7946").json(), {"IsReached": True})

    def test_worker_inspects_its_paths(self) -> None:
        kinds = {"/etc": "directory", "/etc/passwd": "file", "/dev/null": "other", "/no/such": "missing"}

        own = send(worker, "POST", "/drover/host-paths/node", json={"Paths": list(kinds)}).json()

        self.assertEqual({path: status["Kind"] for path, status in own.items()}, kinds)

    def test_manager_lists_the_volumes_of_a_worker(self) -> None:
        self.remove_later(worker.volumes.create("listed"))

        def copies() -> list[tuple[str, str]]:
            response = send(manager, "GET", "/drover/volumes", params={"filters": '{"name": ["^listed$"]}'})
            return [(copy["Node"], copy["Status"]) for copy in response.json()["Volumes"]]

        eventually("the worker reports the volume", lambda: copies() == [("w1", "empty")])

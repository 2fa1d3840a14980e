"""The cluster, its nodes and its users."""

import base64
import json
import tempfile

from docker.errors import APIError

from lab import TestCase, eventually, manager, send, worker


class Swarm(TestCase):
    def test_worker_leaves_manages_a_cluster_and_joins_again(self) -> None:
        before = worker.info()["Swarm"]
        self.assertIn("Moves", send(manager, "GET", f"/drover/nodes/{before['NodeID']}/retirement").json())
        send(manager, "POST", f"/drover/nodes/{before['NodeID']}/leave")
        manager.nodes.get(before["NodeID"]).remove(force=True)

        node = worker.swarm.init(advertise_addr=before["NodeAddr"], autolock_managers=True)
        self.assertEqual([listed.id for listed in worker.nodes.list()], [node])
        self.assertRegex(worker.swarm.get_unlock_key()["UnlockKey"], "^SWMKEY-1-")
        passphrase = {"X-Backup-Passphrase": base64.b64encode(b"secret").decode()}
        backup = send(worker, "POST", "/drover/swarm/backup", headers=passphrase).content
        worker.swarm.leave(force=True)
        address = {"advertiseAddr": before["NodeAddr"]}
        restored = send(worker, "POST", "/drover/swarm/restore", params=address, headers=passphrase, data=backup).json()
        self.assertEqual({listed.id for listed in worker.nodes.list()}, {node, restored["NodeID"]})
        self.assertEqual((restored["Backup"]["Nodes"], restored["Backup"]["Autolock"]), (1, True))
        send(worker, "POST", "/drover/backups/resume")
        self.restore_worker_from_a_target(before["NodeAddr"])
        worker.swarm.leave(force=True)
        token = manager.api.inspect_swarm()["JoinTokens"]["Worker"]
        worker.swarm.join([before["RemoteManagers"][0]["Addr"]], token)

        def states() -> list[str]:
            return [listed.attrs["Status"]["State"] for listed in manager.nodes.list()]

        eventually("both nodes are ready", lambda: states() == ["ready"] * 2)
        with self.assertRaisesRegex(APIError, "503.*not a swarm manager"):
            worker.nodes.list()

    def restore_worker_from_a_target(self, address: str) -> None:
        directory = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        self.addCleanup(directory.cleanup)
        request = {"Target": {"Location": directory.name, "Passphrase": "confidential passphrase"}}

        def result(verb: str, body: dict | None = None) -> dict:
            last = json.loads(send(worker, "POST", f"/drover/backups/{verb}", json=body).text.splitlines()[-1])
            self.assertIn("Result", last)
            return last["Result"]

        send(worker, "POST", "/drover/backups/target", json=request)
        result("run")
        worker.swarm.leave(force=True)

        restored = result("restore-state", {**request, "AdvertiseAddr": address})

        self.assertEqual(restored["NodeID"], worker.info()["Swarm"]["NodeID"])
        self.assertTrue(result("restore")["Rehearsal"])

    def test_node_is_updated(self) -> None:
        node = manager.nodes.get("w1")

        node.update({**node.attrs["Spec"], "Labels": {"rack": "1"}})

        self.assertEqual(manager.nodes.list(filters={"node.label": "rack=1"}), [node])

    def test_join_token_is_rotated(self) -> None:
        before = manager.api.inspect_swarm()

        manager.api.update_swarm(before["Version"]["Index"], before["Spec"], rotate_worker_token=True)

        tokens = manager.api.inspect_swarm()["JoinTokens"]
        self.assertNotEqual(tokens["Worker"], before["JoinTokens"]["Worker"])
        self.assertEqual(tokens["Manager"], before["JoinTokens"]["Manager"])

    def test_labels_leave_the_settings_unchanged(self) -> None:
        send(manager, "POST", "/drover/swarm/settings", json={"Name": "lab"})

        manager.api.update_swarm(manager.api.inspect_swarm()["Version"]["Index"], {"Labels": {"team": "shop"}})

        self.assertEqual(send(manager, "GET", "/drover/swarm/settings").json()["Name"], "lab")
        version = {"version": manager.api.inspect_swarm()["Version"]["Index"]}
        send(manager, "POST", "/drover/swarm/settings", params=version, json={"Name": None})
        record = send(manager, "GET", "/drover/audit?managers=1").json()[-1]
        self.assertEqual((record["Node"], record["Details"]), ("m1", "Name=null"))

    def test_route_is_listed_with_its_problems(self) -> None:
        spec = {
            "Name": "routed",
            "Labels": {"drover.route": "http://shop.test/api", "drover.route.weight": "3"},
            "Mode": {"Replicated": {"Replicas": 0}},
            "TaskTemplate": {"ContainerSpec": {"Image": "drover/whoami"}},
        }
        send(manager, "POST", "/services/create", json=spec)
        routes = send(manager, "GET", "/drover/routes").json()
        entry_points = send(manager, "GET", "/drover/services/routed/exposure").json()
        send(manager, "DELETE", "/services/routed")

        self.assertEqual([(it["TargetPath"], it["Restrictions"]) for it in entry_points], [("/api", [])])
        listed = [(route["URL"], route["Weight"], route["Problems"]) for route in routes]
        self.assertEqual(listed, [("http://shop.test/api", 3, ["no task is running"])])

    def test_restore_refuses_invalid_input(self) -> None:
        with self.assertRaisesRegex(OSError, "400"):
            send(manager, "POST", "/drover/backups/restore-state", json={"Target": {"Location": "relative"}})
        with self.assertRaisesRegex(OSError, "400"):
            send(manager, "POST", "/drover/backups/restore?stack=shop&at=yesterday")

    def test_unknown_host_has_no_certificate(self) -> None:
        for method, suffix in [("GET", ""), ("POST", "/renew"), ("POST", "/revoke?key_compromise=true")]:
            with self.assertRaisesRegex(OSError, "404"):
                send(manager, method, f"/drover/certificates/unknown.test{suffix}")

    def test_dns_name_is_added_and_keeps_its_secret(self) -> None:
        settings = base64.b64encode(b"provider=http\nurl=http://127.0.0.1:1").decode()
        send(manager, "POST", "/secrets/create", json={"Name": "dns", "Data": settings})
        with self.assertRaisesRegex(OSError, "400"):
            send(manager, "POST", "/drover/dns-names/shop.test?secret=unknown")

        added = send(manager, "POST", "/drover/dns-names/Shop.Test?secret=dns").json()
        listed = send(manager, "GET", "/drover/dns-names").json()

        self.assertEqual([(it["Name"], it["Secret"]) for it in listed], [(added["Name"], "dns")])
        with self.assertRaisesRegex(OSError, "400"):
            send(manager, "DELETE", "/secrets/dns")
        send(manager, "DELETE", "/drover/dns-names/shop.test")
        send(manager, "DELETE", "/secrets/dns")

    def test_user_is_created_and_audited(self) -> None:
        created = send(manager, "POST", "/drover/users/create", json={"Name": "ci", "Role": "deploy"}).json()
        send(manager, "POST", "/drover/users/ci/update", json={"AddGrants": ["secret=db"]})
        renewed = send(manager, "POST", "/drover/users/ci/renew", json={"ValiditySeconds": 0}).json()
        users = send(manager, "GET", "/drover/users").json()
        send(manager, "DELETE", "/drover/users/ci")

        self.assertIn("BEGIN CERTIFICATE", created["Certificate"])
        self.assertNotEqual(renewed["Key"], created["Key"])
        self.assertEqual(users[0]["Grants"], ["secret=db"])
        self.assertEqual([(user["Name"], user["Role"]) for user in users], [("ci", "deploy")])
        self.assertEqual(send(manager, "GET", "/drover/audit").json()[-1]["Object"], "ci")

    def test_registry_login_is_listed_without_its_password(self) -> None:
        body = {"Username": "ci", "Password": "hunter2", "Stacks": ["shop"], "AllServices": True}
        written = send(manager, "POST", "/drover/registry/localhost:5000/login", json=body).json()
        listed = send(manager, "GET", "/drover/registry/logins").json()
        send(manager, "POST", "/drover/registry/localhost:5000/logout?stack=shop&all_services=true")

        self.assertEqual(listed, written)
        self.assertEqual([login["Stack"] for login in listed], ["", "shop"])
        self.assertNotIn("hunter2", str(listed))

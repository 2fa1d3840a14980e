"""Services with their tasks, secrets and configs."""

from docker.errors import APIError
from docker.types import (
    ConfigReference,
    DNSConfig,
    EndpointSpec,
    Healthcheck,
    Resources,
    RestartPolicy,
    SecretReference,
    ServiceMode,
    UpdateConfig,
)

from contract import Json
from lab import IMAGE, TestCase, eventually, manager, running_tasks, send, worker


class Services(TestCase):
    def test_service_is_scaled_and_updated(self) -> None:
        service = self.create_service(
            "web",
            env=["VERSION=1"],
            mounts=["/tmp:/host:ro"],
            endpoint_spec=EndpointSpec(ports={8081: 80}),
            resources=Resources(mem_limit=64 << 20, cpu_reservation=1_000_000),
            restart_policy=RestartPolicy("on-failure", max_attempts=3),
            update_config=UpdateConfig(parallelism=2, monitor=10_000_000, max_failure_ratio=0.5),
            healthcheck=Healthcheck(test=["CMD", "true"], interval=50_000_000),
            dns_config=DNSConfig(search=["test"]),
            preferences=[("spread", "node.labels.rack")],
            log_driver="json-file",
        )
        running_tasks(service, 1)
        service.reload()

        service.scale(2)
        self.assertEqual(len({task["NodeID"] for task in running_tasks(service, 2)}), 2)
        with self.assertRaisesRegex(APIError, "update out of sequence"):
            service.scale(3)
        service.reload()
        service.update(env=["VERSION=2"])

        for task in running_tasks(service, 2):
            self.assertEqual(manager.api.inspect_task(task["ID"])["Spec"]["ContainerSpec"]["Env"], ["VERSION=2"])
        details = manager.services.get("web", insert_defaults=True).attrs
        self.assertEqual(details["PreviousSpec"]["TaskTemplate"]["ContainerSpec"]["Env"], ["VERSION=1"])
        self.assertEqual([listed.name for listed in manager.services.list(filters={"name": "web"})], ["web"])

    def test_new_task_of_an_unpinned_service_follows_a_moved_tag(self) -> None:
        source = self.create()

        def build(release: str) -> str:
            # No registry listens on this port.
            image = source.commit("localhost:1/moved", "1", message=release)
            return str(image.id)

        def image_of(task: Json) -> str:
            client = manager if task["NodeID"] == manager.info()["Swarm"]["NodeID"] else worker
            return str(client.api.inspect_container(task["Status"]["ContainerStatus"]["ContainerID"])["Image"])

        first = build("first")
        service = self.create_service("moved", image="localhost:1/moved:1")
        running_tasks(service, 1)
        second = build("second")

        service.reload()
        service.scale(3)

        self.assertCountEqual([image_of(task) for task in running_tasks(service, 3)], [first, second, second])

    def test_update_is_pinned_only_on_request(self) -> None:
        pinned = f"{IMAGE}@{manager.images.get(IMAGE).id}"
        service = self.remove_later(manager.services.create(pinned, name="pinned", mode=ServiceMode("replicated", 0)))

        service.update(image=IMAGE)

        service.reload()
        self.assertEqual(service.attrs["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"], IMAGE)
        for query in ["resolveImage=true", "rollback=none"]:
            spec = service.attrs["Spec"]
            service.update(image="drover/whoami")
            service.reload()
            spec["TaskTemplate"]["ContainerSpec"]["Image"] = IMAGE

            send(manager, "POST", f"/services/{service.id}/update?version={service.version}&{query}", json=spec)

            service.reload()
            self.assertEqual(service.attrs["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"], pinned)

    def test_global_service_logs_its_secret_and_config_on_every_node(self) -> None:
        secret = self.remove_later(manager.secrets.create(name="password", data=b"hidden"))
        config = self.remove_later(manager.configs.create(name="settings", data=b" shown\n"))
        service = self.create_service(
            "reader",
            "cat /run/secrets/password /settings; sleep 1000",
            mode=ServiceMode("global"),
            secrets=[SecretReference(secret.id, "password")],
            configs=[ConfigReference(config.id, "settings")],
        )
        task, _ = running_tasks(service, 2)

        eventually("both log", lambda: list(service.logs(stdout=True)) == [b"hidden shown\n"] * 2)

        self.assertIn(b"hidden shown\n", send(manager, "GET", f"/tasks/{task['ID']}/logs?stdout=1").content)
        self.assertNotIn("Data", manager.secrets.get("password").attrs["Spec"])
        with self.assertRaisesRegex(APIError, "in use"):
            secret.remove()

    def test_labels_of_secrets_and_configs_are_updated(self) -> None:
        for kind, collection in [("secrets", manager.secrets), ("configs", manager.configs)]:
            created = self.remove_later(collection.create(name=f"labelled-{kind}", data=b"content"))
            created.reload()
            spec = {**created.attrs["Spec"], "Labels": {"a": "b"}}

            send(manager, "POST", f"/{kind}/{created.id}/update?version={created.attrs['Version']['Index']}", json=spec)

            self.assertEqual(collection.list(filters={"label": "a=b"}), [created])

    def test_job_completes(self) -> None:
        template = {"ContainerSpec": {"Image": IMAGE, "Command": ["true"]}, "RestartPolicy": {"Condition": "none"}}
        spec = {"Name": "job", "TaskTemplate": template, "Mode": {"ReplicatedJob": {"TotalCompletions": 2}}}

        send(manager, "POST", "/services/create", json=spec)

        job = self.remove_later(manager.services.get("job"))

        def completed() -> list[int]:
            services = send(manager, "GET", "/services?status=1").json()
            return [service["ServiceStatus"]["CompletedTasks"] for service in services]

        eventually("two tasks complete", lambda: completed() == [2])
        self.assertEqual([task["Status"]["State"] for task in job.tasks()], ["complete"] * 2)

    def test_pending_service_is_explained_and_forecast(self) -> None:
        service = self.create_service("pending", constraints=["node.labels.disk==ssd"])
        eventually("the task is pending", lambda: [task for task in service.tasks() if "Err" in task["Status"]])
        request = {"Services": [service.attrs["Spec"]], "Names": ["pending"]}

        [finding] = send(manager, "GET", "/drover/services/pending/why").json()["Findings"]
        self.assertEqual(send(manager, "POST", "/drover/risks", json=request).json()["Risks"], [])
        risk = {"Name": "abandoned-data", "Text": "it is left", "Remedy": "mount it"}
        for key, count in [("Found", 1), ("Ended", 0)]:
            send(manager, "POST", "/drover/services/pending/risks", json={key: [risk]})
            self.assertEqual(len(send(manager, "POST", "/drover/risks", json=request).json()["Risks"]), count)
        [forecast] = send(manager, "POST", "/drover/forecast", json=request).json()

        self.assertCountEqual([node["Name"] for node in finding["Nodes"]], ["m1", "w1"])
        progress = send(manager, "GET", "/drover/services/pending/progress").json()
        self.assertEqual((progress["Phase"], progress["Done"], progress["Wanted"]), ("starting", 0, 1))
        self.assertEqual(send(manager, "GET", "/drover/stacks/none/progress").json(), [])
        self.assertEqual(send(manager, "GET", "/drover/services/pending/scaling-decisions").json(), [])
        self.assertEqual((forecast["Nodes"], list(forecast["Waiting"].values())), ({}, [1]))

    def test_balanced_service_is_rebalanced_without_moves(self):
        self.create_service("balanced")
        path = "/drover/services/balanced/rebalance"

        send(manager, "POST", path)

        eventually("it is completed", lambda: send(manager, "GET", path).json()["State"] == "completed")
        self.assertEqual(send(manager, "GET", path).json()["Moved"], [])

    def test_one_off_task_waits_for_its_start(self) -> None:
        service = self.create_service("source", "sleep 1000")
        task = send(manager, "POST", f"/drover/services/{service.id}/exec", json={"Cmd": ["true"], "Entrypoint": ""}).json()["ID"]
        eventually("it is ready", lambda: manager.api.inspect_task(task)["Status"]["State"] == "ready")

        send(manager, "POST", f"/drover/tasks/{task}/renew")
        send(manager, "POST", f"/drover/tasks/{task}/start")

        eventually("it is complete", lambda: manager.api.inspect_task(task)["Status"]["State"] == "complete")
        self.assertNotIn(task, [replica["ID"] for replica in service.tasks()])
        send(manager, "DELETE", f"/drover/tasks/{task}")
        eventually("it is deleted", lambda: not manager.api.tasks(filters={"id": task}))

    def test_scheduled_job_runs_on_request(self) -> None:
        labels = {"drover.schedule": "@yearly", "drover.schedule.timeout": "1h"}
        task = {"ContainerSpec": {"Image": IMAGE, "Command": ["true"]}}
        spec = {"Name": "yearly", "Labels": labels, "Mode": {"ReplicatedJob": {}}, "TaskTemplate": task}
        send(manager, "POST", "/services/create", json=spec)
        label = {"label": "com.docker.swarm.service.name=yearly"}
        self.addCleanup(
            eventually,
            "its containers are removed",
            lambda: not any(client.api.containers(all=True, filters=label) for client in (manager, worker)),
        )
        service = self.remove_later(manager.services.get("yearly"))

        self.assertEqual(send(manager, "POST", "/drover/services/yearly/run").json(), {"Number": 1})

        path = "/drover/services/yearly/runs"
        eventually("it is completed", lambda: send(manager, "GET", path).json()[0]["State"] == "completed")
        service.reload()
        self.assertEqual(service.attrs["ScheduleStatus"]["LastResult"], "completed")

    def test_revisions_are_listed_and_restored(self) -> None:
        labels = {"com.docker.stack.namespace": "revised"}
        service = self.create_service("revised", labels=labels)
        service.update(labels={**labels, "tier": "front"})
        send(manager, "POST", "/drover/services/revised/registry-auth", headers={"X-Registry-Auth": "eyJ1c2VybmFtZSI6ImEifQ=="})

        for kind, number in [("services", 1), ("stacks", 2)]:
            path = f"/drover/{kind}/revised"
            plan = send(manager, "GET", f"{path}/rollback", params={"to": number}).json()
            send(manager, "POST", f"{path}/rollback", params={"to": number, "latest": plan["Latest"]})

            revisions = send(manager, "GET", f"{path}/revisions").json()
            self.assertEqual([step["Action"] for step in plan["Steps"]], ["update"])
            self.assertEqual(revisions[-1]["Spec"], revisions[number - 1]["Spec"])

    def test_release_is_created_listed_and_cancelled(self) -> None:
        path, release = "/drover/stacks/released/releases", "1" * 25
        task = {"ContainerSpec": {"Image": "drover/whoami"}, "Placement": {"Constraints": ["node.hostname==none"]}}
        spec = {"Name": "released_web", "Labels": {"com.docker.stack.namespace": "released"}, "TaskTemplate": task}

        created = send(manager, "POST", path, json={"ID": release, "Message": "first", "Services": [{"Spec": spec}]}).json()
        self.addCleanup(send, manager, "DELETE", "/services/released_web")
        cancelled = send(manager, "POST", f"{path}/{release}/cancel").json()

        self.assertEqual((created["Services"][0]["Action"], cancelled["State"]), ("create", "cancelled"))
        self.assertEqual(send(manager, "POST", "/drover/stacks/released/jobs/stop").json(), [])
        eventually(
            "the list has the same release",
            lambda: send(manager, "GET", path).json() == [send(manager, "GET", f"{path}/{release}").json()],
        )

    def test_log_outlives_its_task(self) -> None:
        service = self.create_service("brief", "echo hello; sleep 1000", constraints=["node.role==manager"])
        eventually("it logs", lambda: b"hello\n" in send(manager, "GET", f"/services/{service.id}/logs?stdout=1").content)
        task = service.tasks()[0]["ID"]

        service.reload()
        service.scale(0)

        eventually("the task is deleted", lambda: not service.tasks())
        self.assertEqual([log["Task"] for log in send(manager, "GET", f"/drover/archived-logs?service={service.id}").json()], [task])
        self.assertEqual(send(manager, "GET", f"/tasks/{task}?archived=1").json()["Slot"], 1)
        self.assertIn(b"hello\n", send(manager, "GET", f"/drover/archived-logs/{task}?stdout=1").content)

    def test_stack_has_a_log_and_activity(self) -> None:
        service = self.create_service("talk", "echo hello; sleep 1000", labels={"com.docker.stack.namespace": "talk"})

        eventually("it logs", lambda: b"hello\n" in send(manager, "GET", "/drover/stacks/talk/logs?stdout=1").content)

        events = eventually(
            "it has events",
            lambda: [it for it in send(manager, "GET", "/drover/activity").json() if it["Actor"]["ID"] == service.id],
        )
        self.assertEqual(events[0]["Actor"]["Attributes"]["revision"], "1")
        self.assertEqual(len(send(manager, "GET", "/drover/audit?limit=1").json()), 1)

    def test_node_is_drained(self) -> None:
        path, spec = "/drover/nodes/w1/drain", manager.nodes.get("w1").attrs["Spec"]
        self.addCleanup(lambda: manager.nodes.get("w1").update(spec))
        self.assertIn("Warnings", send(manager, "GET", f"{path}/forecast?immediate=1").json())

        send(manager, "POST", f"{path}?immediate=1")

        self.assertEqual(send(manager, "GET", path).json()["Availability"], "drain")

    def test_drain_forecast_names_unavailable_services(self) -> None:
        service = self.create_service("pinned", constraints=["node.hostname==w1"])
        eventually("the task has a node", lambda: [task for task in service.tasks() if task.get("NodeID")])

        results = send(manager, "POST", "/drover/forecast", json={"Availability": {"w1": "drain"}}).json()

        [[warning]] = [result["Warnings"] for result in results if result["Name"] == "pinned"]
        self.assertIn("service pinned would have no running replica", warning)
        self.assertEqual(manager.nodes.get("w1").attrs["Spec"]["Availability"], "active")

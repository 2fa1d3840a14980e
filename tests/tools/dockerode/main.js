// Takes a service through its life with dockerode, at DOCKER_HOST.

const assert = require("node:assert/strict");
const { text } = require("node:stream/consumers");
const { setTimeout: sleep } = require("node:timers/promises");
const Docker = require("dockerode");

const docker = new Docker({ socketPath: process.env.DOCKER_HOST.replace("unix://", "") });

/** Returns a spec whose variable VALUE has this length. */
function spec(length) {
  return {
    Name: "dockerode",
    TaskTemplate: {
      ContainerSpec: { Image: "busybox:latest", Command: ["sleep", "1000"], Init: true, Env: [`VALUE=${"x".repeat(length)}`] },
      Placement: { Constraints: ["node.role==manager"] },
    },
    Mode: { Replicated: { Replicas: 1 } },
    UpdateConfig: { Parallelism: 1, Monitor: 1e8 },
  };
}

/** Waits for the task of `spec(length)`, and reads its variable. */
async function expectTask(length) {
  const [variable] = spec(length).TaskTemplate.ContainerSpec.Env;
  for (const deadline = Date.now() + 60_000; Date.now() < deadline; await sleep(100)) {
    const tasks = await docker.listTasks({ filters: { service: ["dockerode"] } });
    const task = tasks.find((it) => it.Status.State === "running" && it.Spec.ContainerSpec.Env.includes(variable));
    if (!task) continue;
    const container = docker.getContainer(task.Status.ContainerStatus.ContainerID);
    const exec = await container.exec({ Cmd: ["sh", "-c", 'echo "length ${#VALUE}."'], AttachStdout: true });
    return assert.ok((await text(await exec.start({}))).includes(`length ${length}.`));
  }
  assert.fail(`no task runs with the length ${length}`);
}

async function main() {
  const service = await docker.createService(spec(1));
  try {
    await expectTask(1);
    // dockerode repeats the spec in the query, and the version in the body.
    for (const length of [2, 70_000]) {
      const version = (await service.inspect()).Version.Index;
      const { Warnings } = await service.update({ version, ...spec(length) });
      assert.doesNotMatch(String(Warnings), /is ignored/);
      await expectTask(length);
    }
  } finally {
    await service.remove();
  }
}

main();

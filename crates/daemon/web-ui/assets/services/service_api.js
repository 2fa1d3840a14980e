// Services in the Engine API.

import { serviceEffects } from "../components/forecast.js";
import { withAcceptances } from "../components/risks.js";
import { request } from "../core/api.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 */

/**
 * The fields that pages read. An update passes all others on.
 *
 * @typedef {{ NanoCPUs?: number, MemoryBytes?: number, Pids?: number }} Resources
 * @typedef {{ Type: string, Source?: string, Target: string, ReadOnly?: boolean }} Mount
 * @typedef {{ Image: string, Command?: string[], Args?: string[], Env?: string[], User?: string, Dir?: string, Mounts?: Mount[],
 *   Secrets?: { SecretName: string, File?: { Name: string } }[], Configs?: { ConfigName: string, File?: { Name: string } }[],
 *   Healthcheck?: { Test?: string[], Interval?: number, Retries?: number } }} ContainerSpec
 * @typedef {{ Architecture?: string, OS?: string }} Platform
 * @typedef {{ ContainerSpec: ContainerSpec, ForceUpdate?: number, Networks?: { Target: string }[],
 *   Resources?: { Limits?: Resources, Reservations?: Resources }, RestartPolicy?: { Condition?: string, MaxAttempts?: number },
 *   Placement?: { Constraints?: string[], Platforms?: Platform[] } }} TaskSpec
 * @typedef {{ Name: string, Labels?: Record<string, string>, TaskTemplate: TaskSpec, Mode: { Replicated?: { Replicas?: number } },
 *   UpdateConfig?: { Parallelism?: number, DefaultParallelism?: boolean, Delay?: number, Order?: string, FailureAction?: string } }} Spec
 * @typedef {{ Expression: string, TimeZone: string, Overlap: string, Timeout?: number, Paused?: boolean, NextRunAt?: string,
 *   LastSuccessAt?: string }} Schedule
 * @typedef {{ ID: string, Version: { Index: number }, Spec: Spec, PreviousSpec?: Spec, ScheduleStatus?: Schedule,
 *   PendingUpdate?: { WaitsFor?: string[], Failed?: string[] } }} ApiService
 */

/**
 * Returns a service for a page, which follows its changes.
 *
 * @param {App} app
 * @param {Service} service
 * @returns {import("../core/resources.js").Resource<ApiService>}
 */
export function inspect(app, { ID }) {
  return app.resource(`/services/${ID}`);
}

/**
 * @param {string} id
 * @returns {Promise<ApiService>}
 */
export function readService(id) {
  return request("GET", `/services/${id}`);
}

/**
 * Returns on which nodes the tasks of a specification would run, and why some would wait.
 *
 * @param {Spec} spec
 * @param {string[]} [accepted] the risks that are not refused
 */
export async function forecast(spec, accepted = []) {
  const [result] = await request("POST", "/drover/forecast", { Services: [withAcceptances(spec, accepted)], Names: [spec.Name] });
  return serviceEffects(result);
}

/**
 * Returns a specification with the digest and the platforms of its image, as the command line writes it.
 *
 * @param {Spec} spec
 */
export async function withDigest(spec) {
  /** @type {Spec} */
  const pinned = structuredClone(spec);
  const task = pinned.TaskTemplate;
  const name = task.ContainerSpec.Image;
  /** @type {{ Descriptor: { digest: string }, Platforms?: { architecture: string, os: string }[] }} */
  const found = await request("GET", `/distribution/${name.split("/").map(encodeURIComponent).join("/")}/json`).catch((reason) => {
    throw new Error(`${name} cannot be resolved: ${reason.message}\nCorrect the name, or switch off “Pin to a digest”.`);
  });
  if (found.Descriptor.digest && !name.includes("@")) task.ContainerSpec.Image += `@${found.Descriptor.digest}`;
  // `arm` without a variant is too unspecific to be matched against nodes.
  const Platforms = found.Platforms?.map(({ architecture, os }) => ({ Architecture: architecture === "arm" ? "" : architecture, OS: os }));
  task.Placement = { ...task.Placement, Platforms };
  return pinned;
}

// The cluster state, from the messages of /drover/watch, and what follows from it. Pure.

/**
 * @typedef {{ ID: string, Name: string, Role: string, Availability: string, State: string, Message?: string,
 *   Address?: string, CPUs: number, MemoryBytes: number, EngineVersion?: string }} ClusterNode
 * @typedef {{ Published: number, Target: number, Protocol: string, HostIPs?: string[] }} Port
 * @typedef {{ ID: string, Name: string, Stack?: string, Mode: string, Replicas?: number, Image: string,
 *   SpecVersion: number, Ports?: Port[], UpdateState?: string, UpdateMessage?: string, HasPrevious?: boolean,
 *   ScheduleState?: string, State?: string, Restarts?: number, FinishedAt?: number }} Service
 * @typedef {{ ID: string, Service: string, Slot?: number, Node?: string, State: string, DesiredState: string,
 *   Since: number, Version: number, SpecVersion: number, Error?: string, Restarts?: number }} Task
 * @typedef {{ Time: number, IsSnapshot?: boolean, Leader?: string, AppliedVersion?: number, Nodes?: ClusterNode[],
 *   Services?: Service[], Tasks?: Task[], Removed?: string[], Problems?: ProblemList }} WatchEvent
 * @typedef {{ Kind: string, ID: string, Name: string, Stack?: string }} ProblemObject
 * @typedef {{ ID: string, Kind: string, Severity: "critical" | "warning", Object: ProblemObject, Related: ProblemObject[],
 *   Since: number, Cause: string, Evidence: string[], Output: string[],
 *   Remedy: { Text: string, Command: string, Node: string, Risk: string } }} Problem
 * @typedef {{ Problem: Problem, Until?: number, Comment?: string }} Silenced
 * @typedef {{ Problems: Problem[], Silenced?: Silenced[], Omitted: number, Incomplete: string, IsQuorumLost: boolean, Manager: string,
 *   Managers: { ID: string, Name: string, IsReachable: boolean }[], LastBackup?: number }} ProblemList
 * @typedef {"pending" | "pulling" | "starting" | "healthy" | "serving" | "stopping" | "failed" | "ended"} Phase
 */

/** The phases of a replica on its way to traffic, in order. */
export const ROLLOUT_PHASES = /** @type {const} */ (["pending", "pulling", "starting", "healthy", "serving"]);

export class ClusterState {
  /** What was derived from the present objects. */
  #derived = new Map();

  constructor() {
    this.time = 0;
    /** How far the clock of the manager is ahead of this computer's. */
    this.clockOffset = 0;
    /**
     * Absent in past states.
     *
     * @type {ProblemList | undefined}
     */
    this.problemList = undefined;
    this.leader = "";
    /** Tasks that were written up to this version receive traffic from all nodes. */
    this.appliedVersion = Infinity;
    /** @type {Map<string, ClusterNode>} */
    this.nodes = new Map();
    /** @type {Map<string, Service>} */
    this.services = new Map();
    /** @type {Map<string, Task>} */
    this.tasks = new Map();
  }

  /** @param {WatchEvent} event */
  apply(event) {
    this.time = event.Time;
    if (event.IsSnapshot) {
      this.nodes.clear();
      this.services.clear();
      this.tasks.clear();
      this.leader = "";
      this.problemList = undefined;
    }
    if (event.IsSnapshot || event.Nodes || event.Services || event.Tasks || event.Removed) this.#derived.clear();
    this.problemList = event.Problems ?? this.problemList;
    this.leader = event.Leader ?? this.leader;
    this.appliedVersion = event.AppliedVersion ?? this.appliedVersion;
    for (const node of event.Nodes ?? []) this.nodes.set(node.ID, node);
    for (const service of event.Services ?? []) this.services.set(service.ID, service);
    for (const task of event.Tasks ?? []) this.tasks.set(task.ID, task);
    for (const id of event.Removed ?? []) {
      this.nodes.delete(id) || this.services.delete(id) || this.tasks.delete(id);
    }
  }

  /**
   * @template T
   * @param {string} name
   * @param {() => T} compute
   * @returns {T}
   */
  #cached(name, compute) {
    if (!this.#derived.has(name)) this.#derived.set(name, compute());
    return this.#derived.get(name);
  }

  get problems() {
    return this.problemList?.Problems ?? [];
  }

  /** @param {string} name a name or an id */
  service(name) {
    return this.services.get(name) ?? this.#cached("service names", () => groupBy(this.services.values(), ({ Name }) => Name)).get(name)?.[0];
  }

  /**
   * Returns a node by its id, or by a name that no other node has.
   *
   * @param {string} name
   */
  node(name) {
    const named = this.nodesNamed(name);
    return this.nodes.get(name) ?? (named.length === 1 ? named[0] : undefined);
  }

  /** @param {string} name */
  nodesNamed(name) {
    return this.#cached("node names", () => groupBy(this.nodes.values(), ({ Name }) => Name)).get(name) ?? [];
  }

  /**
   * Returns what identifies a node in addresses and commands. A host that has joined again has the name of its former node.
   *
   * @param {ClusterNode} node
   */
  nodeReference(node) {
    return this.node(node.Name)?.ID === node.ID ? node.Name : node.ID;
  }

  /**
   * Returns all tasks of a service, also those that have ended.
   *
   * @param {string} id
   */
  tasksOf(id) {
    return this.#cached("by service", () => groupBy(this.tasks.values(), (task) => task.Service)).get(id) ?? [];
  }

  /** Returns the tasks that run, will run or are about to stop. */
  activeTasks() {
    return this.#cached("active", () => [...this.tasks.values()].filter((task) => isActive(task, this.nodes.get(task.Node ?? "")?.State)));
  }

  /**
   * Returns the same tasks by service.
   *
   * @returns {Map<string, Task[]>}
   */
  activeTasksByService() {
    return this.#cached("active by service", () => groupBy(this.activeTasks(), (task) => task.Service));
  }

  /** The present time, from which the age of a state is counted. */
  get now() {
    return Date.now() + this.clockOffset;
  }

  /**
   * @param {Task} task
   * @returns {Phase}
   */
  phase(task) {
    return phase(task, this.appliedVersion);
  }
}

/**
 * Returns the phase of a task.
 *
 * @param {Task} task
 * @param {number} appliedVersion
 * @returns {Phase}
 */
export function phase(task, appliedVersion) {
  switch (task.State) {
    case "new":
    case "pending":
    case "assigned":
      return "pending";
    case "accepted":
    case "preparing":
      return "pulling";
    case "ready":
    case "starting":
      return "starting";
    case "running":
      if (isStop(task)) return "stopping";
      return task.Version <= appliedVersion ? "serving" : "healthy";
    case "complete":
    case "shutdown":
      return "ended";
    default:
      return "failed";
  }
}

/**
 * Returns the meaning of a phase, which is also the name of its color.
 *
 * @param {Phase} phase
 */
export function meaning(phase) {
  switch (phase) {
    case "healthy":
    case "serving":
      return "good";
    case "failed":
      return "bad";
    case "ended":
      return "idle";
    default:
      return "progress";
  }
}

/**
 * Returns `true` if a task runs, will run or is about to stop. Those of a node that is down have been replaced, and are
 * never reported as stopped.
 *
 * @param {Task} task
 * @param {string | undefined} nodeState
 */
export function isActive(task, nodeState) {
  const hasEnded = ["complete", "shutdown", "failed", "rejected", "remove", "orphaned"].includes(task.State);
  return !hasEnded && !(isStop(task) && (task.State !== "running" || nodeState === "down"));
}

/** @param {Task} task */
function isStop(task) {
  return !["new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running", "complete"].includes(
    task.DesiredState,
  );
}

/**
 * Returns the name of a task, as in the command line.
 *
 * @param {Task} task
 * @param {ClusterState} state
 */
export function taskName(task, state) {
  const service = state.services.get(task.Service)?.Name ?? task.Service;
  const place = task.Slot || (state.nodes.get(task.Node ?? "")?.Name ?? task.Node);
  return `${service}.${place}`;
}

/**
 * Returns the number of tasks that a service should have. A global service has one on each node that suits it.
 *
 * @param {Service} service
 * @param {Task[]} active
 */
export function desiredReplicas(service, active) {
  return service.Replicas ?? active.filter((task) => !isStop(task)).length;
}

/**
 * @template T
 * @param {Iterable<T>} items
 * @param {(item: T) => string} key
 * @returns {Map<string, T[]>}
 */
export function groupBy(items, key) {
  const groups = new Map();
  for (const item of items) {
    const name = key(item);
    const group = groups.get(name);
    if (group) group.push(item);
    else groups.set(name, [item]);
  }
  return groups;
}

// Which services refer to a network, a secret or a config. Pure.

import { groupBy } from "../core/state.js";

/**
 * @typedef {{ Secrets?: { SecretName: string }[], Configs?: { ConfigName: string }[] }} ContainerSpec
 * @typedef {{ Name: string, Labels?: Record<string, string>, TaskTemplate: { ContainerSpec?: ContainerSpec, Networks?: { Target: string }[] } }} Spec
 * @typedef {{ Spec: Spec, Endpoint?: { VirtualIPs?: { NetworkID: string, Addr?: string }[] } }} Service
 * @typedef {"networks" | "secrets" | "configs"} Kind
 */

const CERTIFICATE_LABEL = /^drover\.route\.(.*\.)?certificate$/;

/** @type {Record<Kind, (service: Service) => string[]>} */
const REFERENCES = {
  networks: ({ Spec, Endpoint }) => [
    ...(Spec.TaskTemplate.Networks ?? []).map(({ Target }) => Target),
    ...(Endpoint?.VirtualIPs ?? []).map(({ NetworkID }) => NetworkID),
  ],
  secrets: ({ Spec }) => [
    ...(Spec.TaskTemplate.ContainerSpec?.Secrets ?? []).map(({ SecretName }) => SecretName),
    ...Object.entries(Spec.Labels ?? {}).flatMap(([label, value]) => (CERTIFICATE_LABEL.test(label) ? value.trim().split(/\s*,\s*/) : [])),
  ],
  configs: ({ Spec }) => (Spec.TaskTemplate.ContainerSpec?.Configs ?? []).map(({ ConfigName }) => ConfigName),
};

/**
 * Returns a function that finds the services of a network by its id, or of a secret or config by its name.
 *
 * @param {Service[]} services
 * @param {Kind} kind
 * @returns {(key: string) => Service[]}
 */
export function indexReferences(services, kind) {
  const pairs = services.flatMap((service) => [...new Set(REFERENCES[kind](service))].map((key) => ({ key, service })));
  const groups = groupBy(pairs, ({ key }) => key);
  return (key) => groups.get(key)?.map(({ service }) => service) ?? [];
}

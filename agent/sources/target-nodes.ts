/** Decides which targets of a `file_sd` file are nodes. Pure. */
import { isIPv6 } from "node:net";
import type { FileSourceConfig } from "../../common/config/schema/sources.js";
import { name } from "../../common/config/schema/values.js";
import { messageOf } from "../../common/errors.js";
import { groupBy } from "../../common/group-by.js";
import { addressInUrl, nodeAddress } from "../../common/model/address.js";
import type { SourceProblem } from "../../common/model/source-problem.js";
import { tagsField } from "../../common/model/tags.js";
import {
  attributesFromLabels,
  labelsUnder,
  parseLabel,
  selectLabels,
  tagsFromLabels,
} from "../../common/config/labels.js";
import type { LabelValues } from "../../common/config/labels.js";
import type { ListedNode, NodeListing } from "./source.js";
import { invalidTargetFile, parseTargetGroups } from "./target-groups.js";

/**
 * An unusable target or label is a problem that affects no other group.
 * @param previous The last list. The targets of a group with an invalid label stay as they were.
 * @throws ClusterduckError INVALID_ARGUMENT if the file is not a list of target groups.
 */
export function parseTargetFile(
  text: string,
  config: FileSourceConfig,
  previous: readonly ListedNode[] = [],
): NodeListing {
  const known = groupBy(previous, ({ addr }) => addr);
  const problems: SourceProblem[] = [];
  const nodes = parseTargetGroups(text, config.path).flatMap(({ targets, labels }, at) => {
    const report = (consequence: string, thrown: unknown): void => {
      const message = `${consequence} in ${config.path}, group ${at + 1}: ${messageOf(thrown)}`;
      problems.push({ cluster: "", message, hint: "Correct the file" });
    };
    const addrs = targets.flatMap((target) => {
      try {
        return targetAddress(target.trim(), labels["__scheme__"] || "http");
      } catch (thrown) {
        report("Ignoring a target", thrown);
        return [];
      }
    });
    if (addrs.length === 0) return [];
    try {
      const shared = propertiesOf(labels, config.cluster);
      return addrs.map((addr) => ({ ...shared, addr }));
    } catch (thrown) {
      report("Ignoring new targets and labels", thrown);
      return addrs.flatMap((addr) => known.get(addr) ?? []);
    }
  });
  return { nodes, problems };
}

/** A target without a port has the port of its scheme. Files for the blackbox exporter list URLs. */
function targetAddress(target: string, defaultScheme: string): string {
  const [, scheme = `${defaultScheme}://`, rest = ""] = /^([a-z]+:\/\/)?([^]*)/i.exec(target) ?? [];
  return nodeAddress(addressInUrl(scheme, isIPv6(rest) ? `[${rest}]` : rest) ?? target);
}

function propertiesOf(labels: LabelValues, defaultCluster: string | null): Omit<ListedNode, "addr"> {
  // In Prometheus, a label with an empty value is the same as no label.
  const set = Object.fromEntries(Object.entries(labels).filter(([, value]) => value !== ""));
  const { cluster = defaultCluster, tag_labels: tagPrefixes, ...rest } = labelsUnder("clusterduck_", set);
  if (cluster === null)
    throw invalidTargetFile("no cluster: add the label clusterduck_cluster, or set the source's cluster");
  return {
    cluster: parseLabel("clusterduck_cluster", cluster, name),
    attributes: attributesFromLabels(rest),
    ...tagsField(tagsFromLabels(selectLabels(tagPrefixes, labels))),
  };
}

/**
 * Commands of kubectl, Consul, redis-cli and systemctl, and what they are in duckctl. The first matching row wins.
 *
 * In a pattern, `a|b` is either word, `a?` is optional, and a plural noun also matches its singular. NOUN is a kind of
 * resource, NODE is `ADDR`, `CLUSTER/ADDR` or `CLUSTER ADDR`, NAME is any argument, and `...` ignores the rest. A target repeats them as
 * `$NOUN`, `$NODE` and `$NAME`; `$VERB` is the first word. The remaining arguments follow the (last) target.
 */

/** Resources that have a `list` command. */
export const NOUNS: readonly string[] = [
  "agents",
  "balancers",
  "checks",
  "clusters",
  "contexts",
  "coordinators",
  "failovers",
  "incidents",
  "nodes",
  "tokens",
  "triggers",
];

/** Flags of other tools. A key that ends in `=` keeps the flag's value; an empty target drops the flag. */
export const FLAGS: Readonly<Record<string, string>> = {
  "--json": "--output=json",
  "-o=": "--output=",
  "-format=": "--output=",
  "-detailed": "--output=wide",
  "-http-addr=": "--server=",
  "-reason=": "--reason=",
  "--dry-run=client": "--dry-run",
  "--dry-run=server": "--dry-run",
  "-A": "",
  "--all-namespaces": "",
  "--ignore-daemonsets": "",
  "--delete-emptydir-data": "",
};

/**
 * Aliases run immediately, so each is read-only or another spelling of the same duckctl command. Another tool's
 * mutating command belongs in ADVICE, because the effect is never exactly the same.
 */
export const ALIASES: readonly (readonly [pattern: string, target: string])[] = [
  ["get nodes NODE", "nodes get $NODE"],
  ["get|describe|show failovers|incidents NAME", "$NOUN show $NAME"],
  ["describe|show nodes NODE", "explain $NODE"],
  ["describe|show clusters NAME", "explain $NAME"],
  ["get|describe|show agents|balancers|clusters|coordinators NAME", "$NOUN get $NAME"],
  ["get|list|describe|show NOUN", "$NOUN list"],
  ["get events -w|--watch", "events --follow"],
  ["get|list events", "events"],
  ["get all", "status"],
  ["get|show config", "config show"],
  ["get pods|endpoints|servers", "nodes list"],
  ["get|catalog|list services|svc", "clusters list"],
  ["describe|status|is-active NODE", "explain $NODE"],
  ["describe|status|is-active NAME", "explain $NAME"],
  ["agents|contexts|coordinators|nodes delete", "$NOUN remove"],
  ["top nodes", "nodes list"],
  ["top balancers?", "balancers stats"],
  ["info|cluster-info|health|ping", "status"],
  ["watch", "status --watch"],
  ["validate -f?", "config validate"],
  ["diff -f?", "config diff"],
  ["config validate -f", "config validate"],
  ["config diff -f", "config diff"],
  ["config apply -f", "config apply"],
  ["config view", "config show"],
  ["config get-contexts|current-context", "contexts list"],
  ["rollout history", "config history"],
  ["rollout status", "wait balancers --verbose"],
  ["members", "coordinators list"],
  ["operator raft list-peers", "coordinators list"],
  ["catalog nodes", "agents list"],
  ["acl token list", "access list"],
  ["log|logs", "coordinators log"],
  ["coordinators logs", "coordinators log"],
  ["monitor", "coordinators log --follow"],
  ["sentinel masters", "clusters list"],
  ["sentinel master|replicas|slaves|get-master-addr-by-name NAME", "nodes list $NAME"],
  ["sentinel ckquorum NAME", "failovers check $NAME"],
];

const NOUN_FIRST = "In duckctl, the noun comes before the verb";
const DRAIN_NODE = "A drained node receives no new traffic and keeps its open connections";
const DRAIN_HOST = "Draining a host switches over its Redis primaries and drains all its nodes";
const SWITCHOVER = "A manual failover (switchover) promotes the replica that you name";
const IN_CONFIG = "Clusters, checks, triggers and load balancers are defined in the configuration";
const ON_HOST = "Run one of these commands on the host of the coordinator or agent";

/**
 * Suggestions: duckctl prints the reason and the commands, and runs nothing. These rows are tried before ALIASES.
 * `$REPLICA` is the best replica of the cluster NAME.
 */
export const ADVICE: readonly (readonly [pattern: string, reason: string, ...commands: string[]])[] = [
  [
    "apply|replace|create -f NAME",
    "Applying a file replaces the whole configuration and does not merge, so review the changes first",
    "duckctl config diff $NAME",
    "duckctl config apply $NAME",
  ],
  ["apply", "Applying a file replaces the whole configuration", "duckctl config apply"],
  [
    "edit|create|add|delete|remove|rm clusters|checks|triggers|balancers ...",
    IN_CONFIG,
    "duckctl config edit",
  ],
  ["clusters|checks|triggers|balancers delete|remove|rm ...", IN_CONFIG, "duckctl config edit"],
  ["edit config", NOUN_FIRST, "duckctl config edit"],
  ["delete|remove|rm agents|contexts|coordinators|nodes", NOUN_FIRST, "duckctl $NOUN remove"],
  ["delete|remove|rm NODE", NOUN_FIRST, "duckctl nodes remove $NODE"],
  ["create|add nodes", NOUN_FIRST, "duckctl nodes add"],
  ["enable|disable|drain|undrain|promote nodes? NODE", NOUN_FIRST, "duckctl nodes $VERB $NODE"],
  ["cordon nodes? NODE", DRAIN_NODE, "duckctl nodes drain $NODE"],
  ["uncordon nodes? NODE", "Enabling a node clears its override", "duckctl nodes enable $NODE"],
  ["drain|cordon agents|nodes? NAME", DRAIN_HOST, "duckctl agents drain $NAME"],
  [
    "undrain|uncordon agents|nodes? NAME",
    "Hosts are managed through their agents",
    "duckctl agents undrain $NAME",
  ],
  ["maint -disable NODE", "Enabling a node ends its maintenance", "duckctl nodes enable $NODE"],
  ["maint|maintenance -enable? NODE", "Maintenance is set per node", "duckctl nodes maintenance $NODE"],
  ["maint -disable", "Maintenance is ended per host or per node", "duckctl agents undrain HOST"],
  ["maint -enable?", DRAIN_HOST, "duckctl agents drain HOST"],
  ["failover|switchover NODE", SWITCHOVER, "duckctl nodes promote $NODE"],
  ["sentinel? failover|switchover NAME", SWITCHOVER, "duckctl nodes promote $NAME $REPLICA"],
  ["replicaof|slaveof no one", SWITCHOVER, "duckctl nodes promote CLUSTER ADDR"],
  [
    "log|logs NODE",
    "clusterduck does not collect the logs of nodes, but it records their health checks",
    "duckctl explain $NODE",
  ],
  [
    "log|logs NAME",
    "Clusters have events; coordinators have a log",
    "duckctl coordinators log",
    "duckctl events --cluster $NAME",
  ],
  [
    "rollout? undo|rollback NAME",
    "A rollback restores a load balancer's previous settings",
    "duckctl balancers rollback $NAME",
  ],
  [
    "rollout? undo|rollback",
    "Choose the revision to restore",
    "duckctl config history",
    "duckctl config revert REVISION",
  ],
  ["rollout? restart|reload NAME", "Load balancers can be reloaded", "duckctl balancers reload $NAME"],
  ["reload|stop", ON_HOST, "duck-coordinator $VERB", "duck-agent $VERB"],
  [
    "get|list? notifications|notification ...",
    "Notifications are listed as triggers",
    "duckctl triggers list",
  ],
  ["nodes list|ls -n|--namespace NAME", "The cluster is an argument", "duckctl nodes list $NAME"],
  [
    "snapshot restore",
    "Restore offline, on the host of a stopped coordinator",
    "duck-coordinator snapshot restore",
  ],
  ["snapshot inspect", "Snapshots are read offline", "duck-coordinator snapshot inspect"],
  ["operator raft remove-peer ...", "Raft peers are coordinators", "duckctl coordinators remove ID"],
  ["operator raft transfer-leader", "Raft peers are coordinators", "duckctl coordinators transfer-leader"],
  ["force-leave NAME", "Removing an agent also removes the nodes it declared", "duckctl agents remove $NAME"],
  ["join ...", "A new host needs a join token", "duckctl coordinators add ID", "duckctl agents add"],
  [
    "acl token create ...",
    "Access tokens have a name and a role",
    "duckctl access create NAME --role viewer",
  ],
  ["config use-context NAME", "Contexts have their own command", "duckctl contexts use $NAME"],
  [
    "agents|balancers|clusters|coordinators list -w|--watch",
    "Only nodes, events and the status can be watched",
    "duckctl status --watch",
  ],
];

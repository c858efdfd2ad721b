// Which page an address shows.

/** @import { VNode } from "preact" */
/** @import { IconName } from "./components/icon.js" */
import { page } from "./components/layout.js";
import { empty } from "./components/notice.js";
import { mayOnCluster } from "./lib/permissions.js";
import { a, h } from "./lib/view.js";
import { Access } from "./pages/access.js";
import { Broker } from "./pages/broker/broker.js";
import { BrokerList } from "./pages/broker/list.js";
import { Clients } from "./pages/clients.js";
import { Cores } from "./pages/cores.js";
import { Group } from "./pages/group/group.js";
import { Groups } from "./pages/groups.js";
import { Manual } from "./pages/manual.js";
import { Overview } from "./pages/overview/overview.js";
import { SlowRequests } from "./pages/slow-requests.js";
import { Topic } from "./pages/topic/topic.js";
import { Topics } from "./pages/topics.js";
import { Transactions } from "./pages/transactions.js";

/** @type {{ name: IconName, needsBroker: boolean, needsDescribe?: boolean }[]} The name is also the first segment of the address. */
export const SECTIONS = [
  { name: "overview", needsBroker: false },
  { name: "brokers", needsBroker: true },
  { name: "cores", needsBroker: false, needsDescribe: true },
  { name: "slow-requests", needsBroker: false, needsDescribe: true },
  { name: "clients", needsBroker: true, needsDescribe: true },
  { name: "topics", needsBroker: true },
  { name: "groups", needsBroker: true },
  { name: "transactions", needsBroker: true },
  { name: "access", needsBroker: true, needsDescribe: true },
];

/** The section that an empty address shows. */
export function homeSection() {
  return mayOnCluster("DESCRIBE") ? "overview" : "topics";
}

/**
 * @param {string} section
 * @param {string | undefined} name
 * @param {string | undefined} tab
 * @returns {VNode<any>}
 */
export function route(section, name, tab) {
  switch (section) {
    case "overview":
      return h(Overview, {});
    case "brokers":
      return name ? h(Broker, { id: name, tab }) : h(BrokerList, {});
    case "cores":
      return h(Cores, {});
    case "slow-requests":
      return h(SlowRequests, {});
    case "clients":
      return h(Clients, {});
    case "topics":
      return name ? h(Topic, { name, tab }) : h(Topics, {});
    case "groups":
      // A group's id may be empty.
      return name === undefined ? h(Groups, {}) : h(Group, { id: name, tab });
    case "transactions":
      return h(Transactions, {});
    case "access":
      return h(Access, {});
    case "manual":
      return h(Manual, { file: name ?? "console.md", anchor: tab });
    default:
      return page({ title: "No such page" }, empty(a({ href: "#/overview" }, "Go to the overview")));
  }
}

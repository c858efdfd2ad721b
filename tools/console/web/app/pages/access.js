// ACLs, SCRAM users and quotas.

/** @import { Access as AccessData, Quota } from "../../types/cluster.js" */
import { Search } from "../components/fields.js";
import { page, switcher, toolbar } from "../components/layout.js";
import { badge, clipped, inline, muted } from "../components/marks.js";
import { failure, loaded } from "../components/notice.js";
import { dataTable, pageQuery } from "../components/table.js";
import { byteRate, count, sentence } from "../lib/format.js";
import { choiceParam, hrefWith, param } from "../lib/location.js";
import { useGet } from "../lib/poll.js";
import { a, div, h, span } from "../lib/view.js";

const TABS = /** @type {const} */ (["acls", "users", "quotas"]);
const TITLES = { acls: "ACLs", users: "Users", quotas: "Quotas" };
const TABLES = { acls, users, quotas };

export function Access() {
  const tab = choiceParam("tab", TABS);
  const access = useGet("access", pageQuery(), 10_000);
  /** @param {(typeof TABS)[number]} name */
  const title = (name) => {
    const list = access.data?.[name];
    return inline(TITLES[name], list && !list.error && badge(count(list.total)));
  };
  return page(
    { title: "Access" },
    switcher("tabs", "Access", TABS.map((to) => [title(to), hrefWith({ tab: to, skip: null }), to === tab])),
    toolbar(h(Search, { label: "Search" })),
    loaded(access, (data) => {
      const { error } = data[tab];
      return error ? failure(error) : div({ class: "card" }, TABLES[tab](data));
    }),
  );
}

/** @param {string} text */
function noneOr(text) {
  return param("search") ? "Nothing matches the search." : text;
}

/** @param {AccessData} data */
function acls(data) {
  /** @param {string} name */
  const word = (name) => sentence(name.toLowerCase());
  return dataTable(data.acls, { label: "ACLs", none: noneOr("No ACLs.") }, [
    { title: "Principal", cell: (row) => clipped(row.principal) },
    { title: "Permission", cell: (row) => badge(word(row.permission), row.permission === "ALLOW" ? "good" : "critical") },
    { title: "Operation", cell: (row) => word(row.operation) },
    { title: "Resource type", cell: (row) => word(row.resourceType) },
    { title: "Resource", cell: (row) => inline(clipped(row.resourceName), row.patternType !== "LITERAL" && badge(word(row.patternType))) },
    { title: "Host", cell: (row) => row.host },
  ]);
}

/** @param {AccessData} data */
function users(data) {
  return dataTable(data.users, { label: "Users", none: noneOr("No SCRAM users. Users of other mechanisms are not stored in the cluster.") }, [
    { title: "User", cell: (row) => clipped(row.name) },
    {
      title: "Credentials",
      cell: (row) => inline(row.credentials.map(({ mechanism, iterations }) => [badge(mechanism), muted(`${count(iterations)} iterations`)])),
    },
    { title: "ACLs", isNumber: true, cell: (row) => a({ href: hrefWith({ tab: "acls", search: `User:${row.name}`, skip: null }) }, "Show") },
  ]);
}

/** @param {AccessData} data */
function quotas(data) {
  /** @param {Quota["values"][number]} quota */
  const limit = ({ name, value }) => span(muted(name), " ", name.endsWith("byte_rate") ? byteRate(value) : String(value));
  return dataTable(data.quotas, { label: "Quotas", none: noneOr("No quotas.") }, [
    { title: "Entity", cell: (row) => inline(row.entity.map(({ type, name }) => [muted(type), name === null ? badge("Default") : clipped(name)])) },
    { title: "Limits", wraps: true, cell: (row) => span({ class: "pairs" }, row.values.map(limit)) },
  ]);
}

// ACLs, SCRAM users and quotas.

/** @import { Access as AccessData } from "../../types/access.js" */
/** @import { Child } from "../../types/view.js" */
import { Search, actionButton } from "../components/fields.js";
import { page, switcher, toolbar } from "../components/layout.js";
import { badge, clipped, inline, muted } from "../components/marks.js";
import { failure, loaded } from "../components/notice.js";
import { dataTable, pageQuery } from "../components/table.js";
import { session } from "../lib/api.js";
import { count } from "../lib/format.js";
import { choiceParam, hrefWith, param } from "../lib/location.js";
import { mayOnCluster } from "../lib/permissions.js";
import { useGet } from "../lib/poll.js";
import { a, div, h, useState } from "../lib/view.js";
import { DeleteAcl, EditAcl, word } from "./access/acl.js";
import { DeleteQuota, EditQuota, entityName, limitList } from "./access/quota.js";
import { DeleteUser, EditUser } from "./access/user.js";

/** @typedef {(label: string, dialog: (onClose: () => void) => Child, look?: string) => Child} Opener Makes a button that opens a dialog. */

const TABS = /** @type {const} */ (["acls", "users", "quotas"]);
const TITLES = { acls: "ACLs", users: "Users", quotas: "Quotas" };
const TABLES = { acls, users, quotas };
/** @type {Record<string, (data: AccessData) => [string, (onClose: () => void) => Child]>} */
const ADD = {
  acls: () => ["Add ACL", (onClose) => h(EditAcl, { onClose })],
  users: ({ mechanisms }) => ["Add user", (onClose) => h(EditUser, { offered: mechanisms, onClose })],
  quotas: () => ["Add quota", (onClose) => h(EditQuota, { onClose })],
};

export function Access() {
  const tab = choiceParam("tab", TABS);
  const access = useGet("access", pageQuery(), 10_000);
  const [dialog, setDialog] = useState(/** @type {Child} */ (null));
  const mayChange = session?.changesAllowed === true && mayOnCluster(tab === "quotas" ? "ALTER_CONFIGS" : "ALTER");
  /** @type {Opener} */
  const opener = (label, render, look = "small") => actionButton(label, () => setDialog(render(() => setDialog(null))), look);
  /** @param {(typeof TABS)[number]} name */
  const title = (name) => {
    const list = access.data?.[name];
    return inline(TITLES[name], list && !list.error && badge(count(list.total)));
  };
  const tabs = TABS.filter((name) => name === tab || mayOnCluster(name === "quotas" ? "DESCRIBE_CONFIGS" : "DESCRIBE"));
  return page(
    { title: "Access", actions: mayChange && access.data?.[tab].error === null && opener(...ADD[tab](access.data), "primary") },
    switcher("tabs", "Access", tabs.map((to) => [title(to), hrefWith({ tab: to, skip: null }), to === tab])),
    !access.data?.[tab].error && toolbar(h(Search, { label: "Search" })),
    loaded(access, (data) => {
      const { error } = data[tab];
      return error ? failure(error) : div({ class: "card" }, TABLES[tab](data, mayChange && opener));
    }),
    dialog,
  );
}

/** @param {string} text */
function noneOr(text) {
  return param("search") ? "Nothing matches the search." : text;
}

/**
 * @param {AccessData} data
 * @param {Opener | false} opener
 */
function acls(data, opener) {
  return dataTable(data.acls, { label: "ACLs", none: noneOr("No ACLs.") }, [
    { title: "Principal", cell: (row) => clipped(row.principal) },
    { title: "Permission", cell: (row) => badge(word(row.permission), row.permission === "ALLOW" ? "good" : "critical") },
    { title: "Operation", cell: (row) => word(row.operation) },
    { title: "Resource type", cell: (row) => word(row.resourceType) },
    { title: "Resource", cell: (row) => inline(clipped(row.resourceName), row.patternType !== "LITERAL" && badge(word(row.patternType))) },
    { title: "Host", cell: (row) => clipped(row.host) },
    opener && {
      title: "Change",
      isNumber: true,
      cell: (row) => inline(
        opener("Edit", (onClose) => h(EditAcl, { acl: row, onClose })),
        opener("Delete", (onClose) => h(DeleteAcl, { acl: row, onClose })),
      ),
    },
  ]);
}

/**
 * @param {AccessData} data
 * @param {Opener | false} opener
 */
function users(data, opener) {
  return dataTable(data.users, { label: "Users", none: noneOr("No SCRAM users. Users of other mechanisms are not stored in the cluster.") }, [
    { title: "User", cell: (row) => clipped(row.name) },
    {
      title: "Credentials",
      cell: (row) => inline(row.credentials.map(({ mechanism, iterations }) => [badge(mechanism), muted(`${count(iterations)} iterations`)])),
    },
    { title: "ACLs", isNumber: true, cell: (row) => a({ href: hrefWith({ tab: "acls", search: `"User:${row.name}"`, skip: null }) }, "Show") },
    opener && {
      title: "Change",
      isNumber: true,
      cell: (row) => inline(
        opener("Change password", (onClose) => h(EditUser, { user: row, offered: data.mechanisms, onClose })),
        opener("Delete", (onClose) => h(DeleteUser, { user: row, onClose })),
      ),
    },
  ]);
}

/**
 * @param {AccessData} data
 * @param {Opener | false} opener
 */
function quotas(data, opener) {
  return dataTable(data.quotas, { label: "Quotas", none: noneOr("No quotas.") }, [
    { title: "Entity", cell: entityName },
    { title: "Limits", wraps: true, cell: limitList },
    opener && {
      title: "Change",
      isNumber: true,
      cell: (row) => inline(
        opener("Edit", (onClose) => h(EditQuota, { quota: row, onClose })),
        opener("Delete", (onClose) => h(DeleteQuota, { quota: row, onClose })),
      ),
    },
  ]);
}

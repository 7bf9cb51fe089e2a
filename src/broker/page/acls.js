// The ACLs of the cluster, read-only.

import { ask } from "./api.js";
import { h } from "./dom.js";
import { listView } from "./list.js";
import { line } from "./text.js";
import { badge, empty, table } from "./widgets.js";

const OTHER_GRANTS = "The settings super.users and allow.everyone.if.no.acl.found grant access without an ACL.";

/** @param {Scope} scope */
export function aclsView(scope) {
  let hasAuthorizer = true;
  return listView(scope, "ACLs", {
    none: async () => empty(hasAuthorizer ? `There are no ACLs. ${OTHER_GRANTS}`
      : "This node has no authorizer, so every client may do everything. Set authorizer.class.name to use ACLs."),
    async load(page, signal) {
      const { has_authorizer, total, acls } = await ask("acls", page, signal);
      hasAuthorizer = has_authorizer;
      return [total, [h("p", { class: "note lead" }, OTHER_GRANTS), table("ACLs", acls, (it) => JSON.stringify(it), [
        { title: "Principal", field: "principal", cell: (it) => line(it.principal) },
        { title: "Permission", field: "permission", kind: "tight", cell: (it) =>
          badge(it.permission, it.permission === "ALLOW" ? "good" : "bad") },
        { title: "Operation", field: "operation", kind: "tight", cell: (it) => it.operation },
        { title: "Resource", field: "type", kind: "tight", cell: (it) => it.type },
        { title: "Name", field: "name", cell: (it) => line(it.name) },
        { title: "Pattern", field: "pattern", kind: "tight", cell: (it) => it.pattern },
        { title: "Host", field: "host", cell: (it) => line(it.host) },
      ])]];
    },
  });
}

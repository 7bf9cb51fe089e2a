// The subjects of the schema registry, and one schema: a version of a subject, or the one with an id.

import { ask } from "./api.js";
import { indented, isJson } from "./bytes.js";
import { differences } from "./compare.js";
import { h } from "./dom.js";
import { listView } from "./list.js";
import { live } from "./poll.js";
import { registerButton, subjectActions } from "./register.js";
import { address, whole } from "./route.js";
import { absent, block, digits, line, number } from "./text.js";
import { button, facts, footer, heading, link, section, table, trail } from "./widgets.js";

// A browser needs seconds to lay out a megabyte of coloured text, so a schema is shown piece by piece.
const SHOWN_FIRST = 16 * 1024;
// Versions on either side of the one that is shown.
const NEIGHBOURS = 8;

/** A record names its schema by id alone, so `?id=` shows that one instead of the list. @param {Scope} scope */
export function schemasView(scope) {
  const id = whole(scope.query, "id");
  const context = scope.query.get("context") ?? undefined;
  if (id !== undefined) return [heading(trail("schemas", "Schemas", `Id ${id}`)), schemaView(scope, { id, context })];
  return listView(scope, "Schemas", {
    none: "There are no subjects to show yet. One appears when a client registers a schema.",
    action: registerButton(scope),
    async load(page, signal) {
      const { total, subjects } = await ask("subjects", page, signal);
      return [total, table("Subjects", subjects, (it) => it.name, [
        { title: "Subject", field: "name", kind: "wide", cell: (it) => link("schemas", it.name) },
        { title: "Type", field: "type", kind: "tight", cell: (it) => it.type },
        { title: "Compatibility", field: "compatibility", kind: "tight", cell: (it) => it.compatibility },
        { title: "Versions", field: "versions", kind: "number", cell: (it) => number(it.versions.length) },
        { title: "Latest id", field: "id", kind: "number", cell: (it) => it.id },
      ])];
    },
  });
}

/** @param {Scope} scope @param {string} subject */
export function subjectView(scope, subject) {
  const version = whole(scope.query, "version");
  return [heading(trail("schemas", "Schemas", subject), subjectActions(scope, subject)),
    schemaView(scope, { subject, version })];
}

/** @param {number} id @param {string} [context] */
export const schemaLink = (id, context) =>
  h("a", { href: address("schemas", undefined, { id: `${id}`, ...(context ? { context } : {}) }) }, `schema ${id}`);

/** @param {Scope} scope @param {{ id: number, context?: string } | { subject: string, version?: number }} which */
function schemaView({ query, signal }, which) {
  const other = whole(query, "compare");
  let shown = SHOWN_FIRST;
  const showMore = () => {
    shown *= 4;
    refresh();
  };
  /** @type {ReturnType<typeof live>} */
  const { element, refresh } = live(signal, async (signal) => {
    const found = await ask("schema", which, signal);
    const text = found.schema;
    const compared = other !== undefined && await ask("schema", { subject: found.subject, version: other }, signal);
    return [
      facts(["Id", found.id], ["Type", found.type], ["Compatibility", found.compatibility],
        ...("id" in which ? [/** @type {[string, Child]} */ (["Subject", link("schemas", found.subject)])] : [])),
      versions(found),
      found.versions.length > 1 && comparisons(found, other),
      compared ? comparison(compared, found)
        : h("pre", { class: "schema", "aria-label": "Schema", role: "region", tabindex: 0 },
          isJson(text) ? indented(text, shown) : block(text.slice(0, shown))),
      !compared && text.length > SHOWN_FIRST && footer(
        `${digits(Math.min(shown, text.length))} of ${digits(text.length)} characters`,
        button("Show more", shown < text.length && showMore)),
      found.references.length > 0 && section("References", references(found.references)),
    ];
  });
  return element;
}

/** The first, the latest, and those around the one that is shown. @param {Schema} schema */
function offered({ version, versions }) {
  const shownAt = versions.indexOf(version);
  return versions.filter((_, at) => at === 0 || at === versions.length - 1 || Math.abs(at - shownAt) <= NEIGHBOURS);
}

/** @param {Schema} schema */
function versions(schema) {
  const { subject, version } = schema;
  return h("nav", { class: "tabs", "aria-label": "Versions" }, offered(schema).map((it) =>
    h("a", { href: address("schemas", subject, { version: `${it}` }), "aria-current": it === version && "page" },
      `v${it}`)),
  offered(schema).length < schema.versions.length
    && absent(`${offered(schema).length} of ${digits(schema.versions.length)} versions`));
}

/**
 * A second click on the version that is compared shows the schema again.
 * @param {Schema} schema @param {number} [other]
 */
function comparisons(schema, other) {
  const { subject, version } = schema;
  return h("div", { class: "offers comparisons" }, absent("Compare with"),
    offered(schema).filter((it) => it !== version).map((it) => h("a", {
      href: address("schemas", subject, { version: `${version}`, ...(it !== other && { compare: `${it}` }) }),
      "aria-label": `Compare with version ${it}`, "aria-current": it === other && "true",
    }, `v${it}`)));
}

/** @param {Schema[]} both */
function comparison(...both) {
  const [older, newer] = both.sort((a, b) => a.version - b.version);
  const [before, after] = [older, newer].map(({ references }) =>
    references.map((it) => `${it.name}: ${it.subject} v${it.version}`).join("\n"));
  return [section(`From v${older.version} to v${newer.version}`, differences(older.schema, newer.schema)),
    before !== after && section("Changed references", differences(before, after))];
}

/** @param {Schema["references"]} rows */
function references(rows) {
  return table("References", rows, (it) => it.name, [
    { title: "Name", cell: (it) => h("code", {}, line(it.name)) },
    { title: "Subject", cell: (it) => link("schemas", it.subject, { version: `${it.version}` }) },
    { title: "Version", kind: "number", cell: (it) => it.version },
  ]);
}

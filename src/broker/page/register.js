// The form that registers a schema: the first of a subject, or a new version.

import { ask, Failure, write } from "./api.js";
import { actions, later, toned } from "./changes.js";
import { differences } from "./compare.js";
import { h, patch } from "./dom.js";
import { announce, field, form, input, select } from "./forms.js";
import { pretty } from "./pretty.js";
import { address } from "./route.js";
import { line } from "./text.js";
import { button, drawer, problem } from "./widgets.js";

const TYPES = [["AVRO", "Avro"], ["PROTOBUF", "Protobuf"], ["JSON", "JSON Schema"]];

/** @param {Scope} scope */
export const registerButton = ({ node }) => node.writes && node.schemas
  && toned("Register a schema", () => drawer("Register a schema", later(async () => registration())), "primary");

/** @param {Scope} scope @param {string} subject */
export function subjectActions({ signal }, subject) {
  const open = () => drawer(["A new version of ", line(subject)],
    later(async () => registration(await ask("schema", { subject }, signal))));
  return actions(signal, { subject }, [["register_schema", "New version", open, "primary"]]);
}

/** @param {Schema} [latest] */
function registration(latest) {
  const subject = input({ required: true, placeholder: "TOPIC-value", value: latest?.subject, readonly: !!latest,
    autofocus: !latest });
  const type = select(TYPES, latest?.type);
  const text = h("textarea", { rows: 16, required: true, spellcheck: "false", autofocus: !!latest });
  const references = h("textarea", { rows: 2, spellcheck: "false",
    placeholder: "NAME SUBJECT VERSION, one on each line" });
  text.value = pretty(latest?.schema ?? "");
  references.value = latest?.references.map((it) => `${it.name} ${it.subject} ${it.version}`).join("\n") ?? "";
  const verdict = h("div", { class: "verdict", role: "status" });
  const body = () => ({ subject: subject.value.trim(), type: type.value, schema: text.value,
    references: references.value.split("\n").filter((it) => it.trim()).map(reference) });

  /** Shows what the registry says, and returns whether it would take the schema. */
  const check = async () => {
    const { reasons } = await write("check_schema", body());
    verdict.replaceChildren(h("div", {},
      reasons.length
        ? h("div", { class: "problem" },
          h("strong", {}, `It is not compatible${latest ? ` (${latest.compatibility})` : ""}.`),
          h("ul", {}, reasons.map((it) => h("li", {}, line(it, 1000)))))
        : h("p", { class: "done" }, "It is compatible."),
      latest && h("section", {}, h("h3", {}, `Changes since v${latest.version}`),
        differences(latest.schema, text.value))));
    verdict.scrollIntoView({ block: "nearest" });
    return !reasons.length;
  };
  const submit = async () => {
    patch(verdict);
    try {
      const asked = body();
      const { id, version } = await write("register_schema", asked);
      announce(`It is schema ${id}, version ${version}.`, address("schemas", asked.subject, { version: `${version}` }));
      element.closest("dialog")?.close();
    } catch (error) {
      // The check has the same reasons, one by one.
      if (!(error instanceof Failure && error.status === 409) || !element.isConnected || await check()) throw error;
    }
    return null;
  };
  const element = form("Register", submit, field("Subject", subject), field("Type", type), field("Schema", text),
    field("References", references));
  element.querySelector(".submit button")?.after(button("Check compatibility", () => element.reportValidity()
    && check().catch((error) => {
      if (!(error instanceof Failure)) throw error;
      patch(verdict, problem(error.message));
    })));
  element.oninput = () => patch(verdict);
  return [element, verdict];
}

/** @param {string} text */
function reference(text) {
  const [, name, subject, version] = /^(\S+)\s+(\S.*)\s(\d+)$/.exec(text.trim()) ?? [];
  if (!name) throw new Failure(400, `A reference is “${text}”: expected NAME SUBJECT VERSION.`);
  return { name, subject: subject.trim(), version: Number(version) };
}

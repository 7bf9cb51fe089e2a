// The test controls that belong to no topic or group: faults, the clock and the reset.

import { control } from "./api.js";
import { destroying, note, question, toned, typed, wide } from "./changes.js";
import { h } from "./dom.js";
import { announce, changeButton, field, form, input, numberInput, numberOf, select, toggle } from "./forms.js";
import { live } from "./poll.js";
import { absent, counted, digits, duration, line, time } from "./text.js";
import { badge, empty, footer, heading, section, table } from "./widgets.js";

const SELECTORS = /** @type {const} */ (["topic", "partition", "group", "transactional_id", "client_id", "node"]);
const EFFECTS = [["error", "Error"], ["delay_ms", "Delay"], ["disconnect", "Disconnect"], ["lose_reply", "Lost reply"]];
const UNITS = [["1000", "seconds"], ["60000", "minutes"], ["3600000", "hours"], ["86400000", "days"]];

/** @param {Scope} scope */
export function controlsView({ node, signal }) {
  if (!node.controls) {
    const why = "These need --test-controls and, with an authorizer, the permission ALTER on the cluster.";
    return [heading("Controls"), empty(why)];
  }
  const { element, refresh } = live(signal, async (signal) => {
    /** @type {{ faults: Fault[] }} */
    const { faults } = await control("GET", "faults", undefined, signal);
    return faults.length ? faultTable(faults, refresh) : empty("No fault is set.");
  });
  return [heading("Controls"), section("Set a fault", faultForm(node, refresh)), section("Faults", element),
    section("Clock", clockForm()), section("Reset", resetCard(node, refresh))];
}

/** @param {NodeInfo} node @param {() => unknown} changed */
function faultForm(node, changed) {
  const api = select([...node.apis.filter((name) => name !== "*").sort(), ["*", "Every API"]], "Produce");
  const effect = select(EFFECTS);
  const error = select([...node.errors].sort(), "NOT_ENOUGH_REPLICAS");
  const delay = numberInput({ value: 1000 });
  const [topic, group, transactionalId, clientId] = Array.from({ length: 4 }, () => input({ placeholder: "any" }));
  const partition = numberInput({ placeholder: "any" });
  const broker = numberInput({ placeholder: "any" });
  const times = numberInput({ min: 1, value: 1, placeholder: "no limit" });
  const period = numberInput({ min: 1, placeholder: "no limit" });
  const [errorField, delayField] = [field("Error", error), field("Delay (ms)", delay)];
  const arrange = () => {
    errorField.hidden = effect.value !== "error";
    delayField.hidden = delay.disabled = effect.value !== "delay_ms";
  };
  effect.onchange = arrange;
  arrange();
  errorField.classList.add("double");

  const submit = async () => {
    const { id } = await control("POST", "faults", {
      api: api.value,
      [effect.value]: effect.value === "error" ? error.value : effect.value === "delay_ms" ? numberOf(delay) : true,
      topic: topic.value || undefined,
      partition: numberOf(partition),
      group: group.value || undefined,
      transactional_id: transactionalId.value || undefined,
      client_id: clientId.value || undefined,
      node: numberOf(broker),
      times: numberOf(times),
      for_ms: numberOf(period),
    });
    changed();
    return `Fault ${id} is set.`;
  };
  return h("div", { class: "card" }, form("Set the fault", submit,
    field("API", api), field("Effect", effect), errorField, delayField, field("Times", times),
    field("For (ms)", period), h("hr"), field("Topic", topic), field("Partition", partition), field("Group", group),
    field("Transactional id", transactionalId), field("Client id", clientId), field("Node", broker)));
}

/** @param {Fault[]} faults @param {() => unknown} changed */
function faultTable(faults, changed) {
  const remove = (/** @type {string} */ path, /** @type {string} */ message) => async () => {
    await control("DELETE", path);
    changed();
    return message;
  };
  return [
    table("Faults", faults, (it) => it.id, [
      { title: "Fault", kind: "tight", cell: (it) =>
        [`Fault ${it.id}`, it.active ? badge("active", "busy") : badge("ended")] },
      { title: "API", kind: "tight", cell: (it) => it.api },
      { title: "Effect", cell: effectOf },
      { title: "Only for", cell: selectors },
      { title: "Limit", kind: "tight", cell: (it) => [it.times && counted(it.times, "time"),
        it.for_ms && duration(it.for_ms)].filter(Boolean).join(", ") || absent() },
      { title: "Hits", kind: "number", cell: (it) => digits(it.hits) },
      { title: "", kind: "number", cell: (it) =>
        changeButton("Remove", remove(`faults/${it.id}`, `Fault ${it.id} is removed.`)) },
    ]),
    footer(counted(faults.length, "fault"), changeButton("Remove all", remove("faults", "All faults are removed."))),
  ];
}

/** @param {Fault} fault */
function effectOf({ error, disconnect, lose_reply, delay_ms }) {
  return error ?? (disconnect ? "disconnect" : lose_reply ? "lost reply" : `delay of ${duration(delay_ms ?? 0)}`);
}

/** @param {Fault} fault */
function selectors(fault) {
  const set = SELECTORS.filter((key) => (fault[key] ?? null) !== null);
  return set.length ? set.map((key) => h("div", {}, absent(`${key.replace("_", " ")} `), line(`${fault[key]}`)))
    : absent();
}

function clockForm() {
  const amount = numberInput({ value: 1, step: "any", required: true });
  const unit = select(UNITS, "3600000");
  const submit = async () => {
    const clock = await control("POST", "clock", { advance_ms: Math.round(amount.valueAsNumber * Number(unit.value)) });
    return [`The clock is ${duration(clock.ahead_ms)} ahead, at `, time(clock.now_ms), "."];
  };
  return h("div", { class: "card" },
    h("p", {}, "Sessions, offsets and transactions expire, and retention deletes records, as if that time had passed."),
    form("Advance the clock", submit, field("Advance by", amount), field("Unit", unit)));
}

/** @param {NodeInfo} node @param {() => unknown} changed */
function resetCard(node, changed) {
  const open = () => question("Reset the cluster?", async (close) => {
    /** @type {{ snapshots: { name: string }[] }} */
    const { snapshots } = await control("GET", "snapshots");
    const snapshot = select([["", "None"], ...snapshots.map((it) => it.name)]);
    const keep = toggle("Keep the topics, without their records", false, () => {});
    const submit = async () => {
      await control("POST", "reset",
        { snapshot: snapshot.value || undefined, keep_topics: keep.box.checked || undefined });
      close();
      changed();
      announce(snapshot.value ? ["The snapshot ", line(snapshot.value), " is restored."] : "The cluster is reset.");
      return null;
    };
    return destroying("Delete everything", submit,
      note("All topics, records, groups, transactions, schemas and faults of the cluster ",
        h("code", {}, line(node.cluster_id)), " are deleted for good. Dynamic configuration, ACLs, quotas and SCRAM ",
        "users return to those of the start, or of the snapshot."),
      keep.element, snapshots.length > 0 && wide(field("Then restore a snapshot", snapshot)),
      typed("Type “reset”", "reset"));
  });
  return h("div", { class: "card" },
    h("p", {}, "Deletes all data and faults, and sets the clock back. Snapshots stay, and one can be restored."),
    toned("Reset the cluster", open, "danger"));
}

// Creates, configures, empties and deletes topics. Each form changes the topic that it shows, by its id.

import { ask, Failure, write } from "./api.js";
import { actions, destroying, even, later, note, question, toned, typed, warning, wide } from "./changes.js";
import { h } from "./dom.js";
import { announce, field, form, input, numberInput, numberOf, select } from "./forms.js";
import { openProducer } from "./produce.js";
import { address } from "./route.js";
import { settingsEditor } from "./settings.js";
import { absent, counted, duration, line, number, sum } from "./text.js";
import { drawer, facts } from "./widgets.js";

/** Another value of these may let the broker delete records. */
const DELETING_KEYS =
  /retention\.|^cleanup\.policy|^min\.compaction\.lag|^remote\.(storage\.enable|log\.delete\.on\.disable)/;

/** @param {Scope} scope */
export const createButton = ({ node }) =>
  node.writes && node.may_create_topics && toned("Create a topic", openCreator, "primary");

/** @param {Scope} scope @param {string} name @param {() => unknown} changed */
export function topicActions({ signal }, name, changed) {
  const load = () => ask("topic", { topic: name }, signal);
  return actions(signal, { topic: name }, [
    ["produce", "Produce a record", () => openProducer(name, changed), "primary"],
    ["configure_topic", "Configure", () => openConfiguration(name, load, changed)],
    ["add_partitions", "Add partitions", () => askToGrow(name, load, changed)],
    ["empty_topic", "Empty", () => askToEmpty(name, load, changed), "danger"],
    ["delete_topic", "Delete", () => askToDelete(name, load), "danger"],
  ]);
}

export function openCreator() {
  drawer("Create a topic", later(async () => {
    const editor = settingsEditor(await write("settings", {}));
    const name = input({ required: true, autofocus: true, maxlength: 249 });
    const [partitions, replicas] = [1, 2].map(() => numberInput({ min: 1, placeholder: "the broker’s default" }));
    const submit = async () => {
      const topic = name.value.trim();
      const config = Object.fromEntries(editor.changes());
      const body = { topic, partitions: numberOf(partitions), replicas: numberOf(replicas), config };
      await write("create_topic", body).catch((error) => {
        // The permission may be for some names only, so the button does not promise this one.
        if (error.status === 403) error.message += " You need the permission CREATE on this name, or on the cluster.";
        throw error;
      });
      announce(["The topic ", line(topic), " is created."], address("topics", topic));
      return null;
    };
    return even(form("Create", submit, wide(field("Name", name)), field("Partitions", partitions),
      field("Replicas", replicas), wide(h("h3", {}, "Configuration")), editor.element));
  }));
}

/** @typedef {(name: string, load: () => Promise<Topic>, changed: () => unknown) => void} Opener */

/** @type {Opener} */
function openConfiguration(name, load, changed) {
  const dialog = drawer(["Configure ", line(name)], later(async () => {
    const [{ id }, settings] = await Promise.all([load(), write("settings", { topic: name })]);
    const editor = settingsEditor(settings);
    const submit = async () => {
      const changes = editor.changes();
      if (!changes.length) throw new Failure(400, "Nothing is changed.");
      const save = async () => {
        await write("configure_topic", { topic: name, id, config: Object.fromEntries(changes) });
        dialog.close();
        changed();
        announce("The configuration is saved.");
        return null;
      };
      if (!changes.some(([key]) => DELETING_KEYS.test(key))) return save();
      const before = new Map(settings.set);
      const shown = (/** @type {string | null | undefined} */ it) => (it == null ? absent("default") : line(it));
      question(["Change what ", line(name), " keeps?"], async (close) =>
        destroying("Change it", () => save().then(() => void close()),
          note("Records that the new values do not keep are deleted for good."),
          wide(h("ul", {}, changes.map(([key, value]) =>
            h("li", {}, h("code", {}, line(key), ": ", shown(before.get(key)), " → ", shown(value))))))));
      return null;
    };
    return form("Save", submit, note("A key that is not set here has the broker’s value."), editor.element);
  }));
}

/** @type {Opener} */
function askToGrow(name, load, changed) {
  question(["Add partitions to ", line(name)], async (close) => {
    const { id, partitions: { length } } = await load();
    const total = numberInput({ min: length + 1, value: length + 1, required: true, autofocus: true });
    const submit = async () => {
      await write("add_partitions", { topic: name, id, partitions: numberOf(total) });
      close();
      changed();
      announce(`The topic has ${counted(total.valueAsNumber, "partition")} now.`);
      return null;
    };
    return form("Add them", submit,
      note(`It has ${counted(length, "partition")}. None can be removed later, and the records of a key may go to `,
        "another partition than before."),
      wide(field("Partitions in all", total)));
  });
}

/** @type {Opener} */
function askToEmpty(name, load, changed) {
  question(["Empty ", line(name), "?"], async (close) => {
    const topic = await load();
    const which = select([["", "All"], ...topic.partitions.map((it) => `${it.partition}`)]);
    const submit = async () => {
      const partition = which.value === "" ? undefined : Number(which.value);
      await write("empty_topic", { topic: name, id: topic.id, partition }).finally(changed);
      close();
      // A new view, because the list of records keeps the rows that it has.
      dispatchEvent(new HashChangeEvent("hashchange"));
      announce(partition === undefined ? "The topic is emptied." : `Partition ${partition} is emptied.`);
      return null;
    };
    return [summary(topic), destroying("Delete the records", submit,
      note("The records are deleted for good. The topic and its configuration stay, and offsets go on counting."),
      topic.partitions.length > 1 && wide(field("Partition", which)), typed("Type the topic’s name", name))];
  });
}

/** @param {string} name @param {() => Promise<Topic>} load */
function askToDelete(name, load) {
  question(["Delete ", line(name), "?"], async () => {
    const topic = await load();
    const preview = await write("preview_deletion", { topic: name, id: topic.id });
    const submit = async () => {
      await write("delete_topic", { topic: name, id: topic.id });
      announce(["The topic ", line(name), " is deleted."], address("topics"));
      return null;
    };
    return [summary(topic), destroying("Delete the topic", submit,
      note("The topic is deleted with its records, its configuration and the offsets of its groups. ",
        undoing(preview)),
      name === "_schemas" && warning("It holds every schema of the registry."),
      typed("Type the topic’s name", name))];
  });
}

/** Says whether a deletion can be undone. @param {Changes["preview_deletion"]} preview */
function undoing({ kept_ms, too_full, is_tiered, free_percent, is_active_controller }) {
  if (kept_ms === null) return "This cannot be undone.";
  if (too_full.length > 0) {
    return [is_tiered ? "Only its records in remote storage can be undeleted" : "This cannot be undone",
      `, because broker ${too_full.join(", ")} ${too_full.length > 1 ? "have" : "has"} too little free disk space `,
      "to keep deleted topics."];
  }
  return [`It can be undeleted for ${duration(kept_ms)}, unless `,
    free_percent > 0 ? `less than ${free_percent} % of a disk is free.` : "a disk becomes full.",
    !is_active_controller && " That assumes that the active controller has this node’s settings."];
}

/** @param {Topic} topic */
function summary({ id, partitions }) {
  const records = sum(partitions.map(({ start, end }) => (start === null || end === null ? null : end - start)));
  return facts(["Records", number(records)], ["Partitions", number(partitions.length)],
    ["Topic id", h("code", {}, id)]);
}

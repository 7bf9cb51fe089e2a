// The transactional ids, with the state of each one's last transaction.

import { ask, control } from "./api.js";
import { changeButton } from "./forms.js";
import { listView } from "./list.js";
import { coordinatorNotice, isIncomplete } from "./missing.js";
import { duration, line, time } from "./text.js";
import { assigned, state, table } from "./widgets.js";

/** @type {Column<Transaction>[]} */
const COLUMNS = [
  { title: "Transactional id", field: "id", cell: (it) => line(it.id) },
  { title: "State", field: "state", kind: "tight", cell: (it) => state(it.state) },
  { title: "Partitions", field: "partitions", cell: (it) => assigned(it.partitions) },
  { title: "Started", field: "started_ms", kind: "tight", cell: (it) => time(it.started_ms) },
  { title: "Timeout", field: "timeout_ms", kind: "number", cell: (it) => duration(it.timeout_ms) },
  { title: "Producer id", field: "producer_id", kind: "number", cell: (it) => it.producer_id },
  { title: "Epoch", field: "producer_epoch", kind: "number", cell: (it) => it.producer_epoch },
];
/** @type {Column<Transaction>} */
const FENCE = { title: "", kind: "number", cell: (it) => fenceButton(it.id) };

/** @param {Scope} scope */
export function transactionsView(scope) {
  return listView(scope, "Transactions", {
    none: "There are no transactions to show yet. A producer with a transactional.id appears here.",
    async load(page, signal) {
      const { total, transactions, missing } = await ask("transactions", page, signal);
      const columns = scope.node.controls ? [...COLUMNS, FENCE] : COLUMNS;
      return [total, table("Transactions", transactions, (it) => it.id, columns),
        coordinatorNotice(missing, "transaction", "__transaction_state", "their rows are missing"),
        isIncomplete(missing)];
    },
  });
}

/** @param {string} id */
export const fenceButton = (id) => changeButton("Fence", () => fence(id));

/** @param {string} id */
async function fence(id) {
  await control("POST", "fence", { transactional_id: id });
  return ["The producer of ", line(id), " is fenced."];
}

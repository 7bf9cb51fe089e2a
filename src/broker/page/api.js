// Calls to the node that served the page, and the credentials that go with them.

const PATIENCE_MS = 15_000;
// The controls return when their work is done, and that may be the compaction of every log.
const CONTROL_PATIENCE_MS = 120_000;
/** The routes under `write/` that only prepare a form. */
const QUESTIONS = ["may", "settings", "serializer", "preview_deletion", "preview_offsets", "check_schema"];
const STORED = "ottla.authorization";

/** Its status is that of HTTP, or 0 if the node could not be reached. */
export class Failure extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** No response of the node has arrived, so it may or may not have handled the request. */
class NoResponse extends Failure {}

let authorization = storage()?.getItem(STORED) ?? "";

/** @param {string} user @param {string} password */
export function logIn(user, password) {
  // btoa takes one character for each byte.
  authorization = `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
  storage()?.setItem(STORED, authorization);
}

export function logOut() {
  authorization = "";
  storage()?.removeItem(STORED);
}

/** A browser that blocks cookies throws here. Credentials then last until the page is loaded again. */
function storage() {
  try {
    return sessionStorage;
  } catch {
    return null;
  }
}

/**
 * @template {keyof Answers} Name
 * @param {Name} name @param {object} body @param {AbortSignal} signal @returns {Promise<Answers[Name]>}
 */
export function ask(name, body, signal) {
  return send("POST", `api/${name}`, body, AbortSignal.any([signal, AbortSignal.timeout(PATIENCE_MS)]));
}

/**
 * A change, or a question of its form. Leaving the view does not end a change.
 * @template {keyof Changes} Name
 * @param {Name} name @param {object} body @param {AbortSignal} [signal] @returns {Promise<Changes[Name]>}
 */
export function write(name, body, signal = AbortSignal.timeout(CONTROL_PATIENCE_MS)) {
  return (QUESTIONS.includes(name) ? send : change)("POST", `api/write/${name}`, body, signal);
}

/** @param {string} method @param {string} path @param {object} [body] @param {AbortSignal} [signal] */
export function control(method, path, body, signal = AbortSignal.timeout(CONTROL_PATIENCE_MS)) {
  return (method === "GET" ? send : change)(method, `control/${path}`, body, signal);
}

/** @type {typeof send} */
async function change(method, path, body, signal) {
  // A browser may send a request again by itself. The node recognizes that by the id.
  const id = { "ottla-change-id": `${crypto.getRandomValues(new BigUint64Array(1))[0]}` };
  try {
    return await send(method, path, body, signal, id);
  } catch (error) {
    if (!(error instanceof NoResponse)) throw error;
    throw new Failure(error.status,
      `The outcome is unknown. ${error.message} The change may have been made, so check before you repeat it.`);
  }
}

/** @param {string} method @param {string} path @param {object | undefined} body @param {AbortSignal} signal */
async function send(method, path, body, signal, moreHeaders = {}) {
  const headers = { "content-type": "application/json", ...(authorization && { authorization }), ...moreHeaders };
  let response, answer;
  try {
    response = await fetch(path, { method, headers, signal, body: body && JSON.stringify(body), cache: "no-store" });
    answer = await response.json();
  } catch {
    if (!response || response.ok) throw signal.reason?.name === "TimeoutError"
      ? new NoResponse(504, "The node did not respond in time.") : new NoResponse(0, "The node does not respond.");
  }
  if (response.ok) return answer;
  // Such an error is from a proxy, which may have passed the request on.
  const Kind = response.status >= 500 && !answer?.error ? NoResponse : Failure;
  throw new Kind(response.status, answer?.error ?? `The node answered ${response.status}.`);
}

// What differs between Unix and Windows: processes and the terminal.
"use strict";

const { openSync, writeSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { ReadStream, WriteStream, isatty } = require("node:tty");

/**
 * @typedef {object} System
 * @property {string} executable
 * @property {() => NodeJS.ProcessEnv} variables What every child needs in its environment.
 * @property {NodeJS.ProcessEnv} serverVariables What `requestStop` needs in the server's environment.
 * @property {(server: import("node:child_process").ChildProcess) => void} requestStop
 * @property {NodeJS.Signals[]} forwardedSignals The signals that the command `ottla` passes on to the binary.
 * @property {NodeJS.Signals[]} sharedSignals The signals that reach the binary by themselves.
 * @property {(text: string) => ReadStream} prompt Shows the text and returns the keyboard. Throws without a terminal.
 */

/** @type {System} */
const unix = {
  executable: "ottla",
  variables: () => ({ TMPDIR: tmpdir() }),
  serverVariables: {},
  requestStop: (server) => server.kill("SIGTERM"),
  forwardedSignals: ["SIGINT", "SIGTERM", "SIGHUP"],
  sharedSignals: [],
  prompt(text) {
    const terminal = openSync("/dev/tty", "r+");
    writeSync(terminal, text);
    return new ReadStream(terminal);
  },
};

/** @type {System} */
const windows = {
  executable: "ottla.exe",
  // The SYSTEM account takes its temporary directory from SystemTemp. Node.js adds SystemRoot, which sockets need.
  variables: () => ({ TMP: tmpdir(), TEMP: tmpdir(), SystemTemp: tmpdir() }),
  serverVariables: { OTTLA_STOP_WITH_STDIN: "1" },
  // Any signal would kill the server, and leave its data behind.
  requestStop: (server) => server.stdin?.destroy(),
  forwardedSignals: [],
  sharedSignals: ["SIGINT", "SIGBREAK", "SIGHUP"],
  prompt(text) {
    const screen = new WriteStream(openSync("\\\\.\\CONOUT$", "r+"));
    const keys = new ReadStream(openSync("\\\\.\\CONIN$", "r+"));
    screen.on("error", () => {}).write(text, () => screen.destroy());
    // In CI or an IDE, the console may be hidden.
    if (!isatty(2)) writeSync(2, text);
    return keys;
  },
};

module.exports = { system: process.platform === "win32" ? windows : unix };

#!/usr/bin/env node
// The command `ottla`. It ignores $OTTLA_BIN, which may name this very command.
"use strict";

const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { packed } = require("./packed");
const { system } = require("./system");

// process.execve is experimental and missing on Windows, so this process stays and forwards signals and the exit code.
for (const signal of system.forwardedSignals) process.on(signal, () => child.kill(signal));
for (const signal of system.sharedSignals) process.on(signal, () => {});
const child = spawn(packed(), process.argv.slice(2), { stdio: "inherit" });
child.on("exit", (code, signal) => process.exit(signal ? 128 + constants.signals[signal] : code));

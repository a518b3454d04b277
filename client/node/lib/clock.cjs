// The real clock and timers. They are taken at load time, so that the fake timers of a test do not stop the library.
"use strict";
const { perfHooks: { performance }, timerPromises: { scheduler }, timers } = require("#builtins");

const BUSY_MS = 1; // After this much work on records, the event loop gets a turn, so that signal handlers can run.

const { clearTimeout, setImmediate, setInterval, setTimeout } = timers;
const now = performance.now.bind(performance);

/** Resolves after the event loop has polled its sockets. The first turn may end before it does. */
const poll = () => scheduler.yield().then(() => scheduler.yield());

module.exports = { BUSY_MS, clearTimeout, now, poll, setImmediate, setInterval, setTimeout };

// The real clock and timers. They are taken at load time, so that the fake timers of a test do not stop the library.
"use strict";
const { perfHooks: { performance }, timerPromises: { scheduler }, timers } = require("#builtins");

const { clearTimeout, setImmediate, setInterval, setTimeout } = timers;
const now = performance.now.bind(performance);

/** Resolves after the event loop has polled its sockets. The first turn may end before it does. */
const poll = () => scheduler.yield().then(() => scheduler.yield());

module.exports = { clearTimeout, now, poll, setImmediate, setInterval, setTimeout };

// A client for logbroker's HTTP gateway. `import` and `require` both load this file, so a program has one copy of each class.
"use strict";
// npm only warns of an older Node.js. This file must keep to syntax that those can parse.
if (parseInt(process.versions.node) < 26)
	throw new Error(`logbroker needs Node.js 26 or later, but ${process.execPath} is ${process.versions.node}`);

const { LogbrokerError, OutcomeUnknown, Refused, Unavailable } = require("./lib/errors.cjs");
const { Topic } = require("./lib/topic.cjs");

module.exports = { Topic, LogbrokerError, Refused, Unavailable, OutcomeUnknown };

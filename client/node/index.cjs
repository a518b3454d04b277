// A client for logbroker's HTTP gateway. `import` and `require` both load this file, so a program has one copy of each class.
"use strict";
const { LogbrokerError, OutcomeUnknown, Refused, Unavailable } = require("./lib/errors.cjs");
const { Topic } = require("./lib/topic.cjs");

module.exports = { Topic, LogbrokerError, Refused, Unavailable, OutcomeUnknown };

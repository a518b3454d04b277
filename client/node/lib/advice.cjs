// The `logbroker seek` commands that errors and warnings name. A command ends its message, so that it is easy to copy.
"use strict";
const { describe } = require("./errors.cjs");

const STEP_ADVICE = 'to step over it, run this (or see "Edit a position by hand" in logbroker-consumers(7))';
const SKIP_ADVICE = 'to skip such records always, pass onGap: "earliest"';
const REMOVAL = /^.*: 410 offset \d+ is gone; the log starts at \d+ in partition (\d+)/;
const DAMAGE = /^.*: 500 the record at offset (\d+) is damaged in partition (\d+)/;
const GAP = /^(.*: 500 offset \d+ has no record in partition (\d+)); go on at offset (\d+)/;

/** @param {string} word */
const quoteForShell = (word) => /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'"'"'`)}'`;

/** @param {string} path @param {string} selection */
const formatSeek = (path, selection) => `logbroker seek --checkpoint ${quoteForShell(path)} ${quoteForShell(selection)}`;

/** @param {string} path @param {string} topic @param {number} partition @param {number} next */
function adviseStep(path, topic, partition, next) {
	return `${STEP_ADVICE}: ${formatSeek(path, `${topic}/${partition}`)} --to ${next}`;
}

/** Replaces that advice if the records are good. @param {import("./gateway.cjs").Gateway} gateway @param {unknown} error */
function announceRepeat({ name, warn }, error) {
	warn(`${name}: these records will come again at the next start: ${describe(error)}`);
}

/** Returns the words that follow REWIND_ADVICE. @param {string} path @param {string} topic */
function adviseRewind(path, topic) {
	return `for the POSITION in: ${formatSeek(path, topic)} --at-most POSITION`;
}

/**
 * Adds the ways past records that retention has removed. Returns nothing for any other error.
 * Without a path, the program stores the position itself.
 * @param {string} message @param {string | undefined} path @param {string} topic
 */
function explainRemoval(message, path, topic) {
	const found = REMOVAL.exec(message);
	if (!found) return undefined;
	const how = path ? "run" : "write the position into a FILE, and store its new content after this";
	const command = `${formatSeek(path ?? "FILE", `${topic}/${found[1]}`)} --to earliest --apply`;
	return `${found[0]}; ${SKIP_ADVICE}; to skip only these, ${how}: ${command}`;
}

/**
 * Replaces the gateway's advice for a damaged record or a gap in Kafka. Returns nothing for any other error.
 * @param {string} message @param {string} path @param {string} topic
 */
function explainUnreadable(message, path, topic) {
	const damage = DAMAGE.exec(message);
	if (damage) return `${damage[0]}; ${adviseStep(path, topic, Number(damage[2]), Number(damage[1]) + 1)}`;
	const gap = GAP.exec(message);
	if (gap) return `${gap[1]}; ${adviseStep(path, topic, Number(gap[2]), Number(gap[3]))}`;
	return undefined;
}

module.exports = { SKIP_ADVICE, adviseRewind, adviseStep, announceRepeat, explainRemoval, explainUnreadable };

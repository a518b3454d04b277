// Asks the gateway for partitions and places. A place is an offset with an optional fingerprint, or "@" and a time.
"use strict";
const { Unavailable } = require("./errors.cjs");
const { makeForeignAnswerError } = require("./page.cjs");

const POSITION_PARTITIONS_MAX = 128;
const CLOCK_SLACK_SECONDS = 5;
const GENERAL_NAME =
	/^&reader=(\.?(checkpoint|consumer|cursor|data|follower|offset|pos|position|progress|state)s?(\.(dat|json|pos|txt))?)$/i;

/**
 * @import { Deadline } from "./deadline.cjs"
 * @import { Gateway } from "./gateway.cjs"
 * @typedef {Map<number, { start: number, end: number }>} Logs A closed partition ends at -1.
 * @typedef {(set: number[]) => string} Query Returns the parameters for one set of partitions.
 */

const isPlace = (/** @type {string} */ text) => /^(\d{1,20}(:\d{1,10}:[\da-f]{8})?|@\d{1,19})$/i.test(text);
/** Returns -1 for a time. */
const toOffset = (/** @type {string} */ place) => place.startsWith("@") ? -1 : parseInt(place, 10);
/** The first 10 digits of a time are its seconds, also in milliseconds. */
const isInFuture = (/** @type {string} */ place) =>
	place.startsWith("@") && Number(place.slice(1, 11)) > Date.now() / 1000 + CLOCK_SLACK_SECONDS;

/** Returns true if the reader skips records that retention has removed. @param {unknown} onGap */
function checkOnGap(onGap = "fail") {
	if (onGap !== "fail" && onGap !== "earliest") throw new TypeError('onGap must be "fail" or "earliest"');
	return onGap === "earliest";
}

/** Both values pass the gaps that skippable_gaps allows. */
const encodeOnGap = (/** @type {boolean} */ skipsRemoved) => `&on_gap=${skipsRemoved ? "earliest" : "skippable"}`;

/** Returns sets that each fit a position. @param {number[]} partitions */
function divide(partitions) {
	const rest = [...partitions], sets = [];
	while (rest.length > 0) sets.push(rest.splice(0, POSITION_PARTITIONS_MAX));
	return sets;
}

/** @param {Gateway} gateway @param {number[] | string} closed */
function throwIfClosed(gateway, closed) {
	if (closed.length > 0) throw new Unavailable(`${gateway.name}: closed partitions: ${closed}`);
}

/** @param {Gateway} gateway @param {Deadline} deadline */
async function fetchPartitions(gateway, deadline) {
	const { body } = await gateway.attempt("", undefined, deadline);
	/** @type {Logs} */
	const logs = new Map();
	try {
		for (const { partition, status, start, watermark } of JSON.parse(body.toString()).partitions)
			logs.set(partition, { start, end: status === "closed" ? -1 : watermark ?? -1 });
	} catch (cause) {
		throw makeForeignAnswerError(gateway, cause);
	}
	return logs;
}

/**
 * @param {Gateway} gateway @param {string} path @param {string} reader The result of encodeReader.
 * @param {Logs} logs @param {Map<number, string>} starts
 */
function warnOfFirstStart({ name, warn }, path, reader, logs, starts) {
	let following = 0, leftOut = 0;
	for (const [partition, { start, end }] of logs) {
		const place = starts.get(partition);
		if (!place || end < 0) continue;
		const offset = Math.min(Math.max(toOffset(place), start), end);
		following += end - offset;
		leftOut += offset - start;
	}
	const general = GENERAL_NAME.exec(reader);
	const advice = general ? `; other consumers may also be named "${general[1]}", so pass the option name` : "";
	if (following + leftOut > 0)
		warn(`${name}: first start, because ${path} had no position; `
			+ `records that follow: ${following}, left out: ${leftOut}${advice}`);
}

/**
 * Makes one attempt. A time such as "5m" moves, so it asks for all sets at once.
 * @param {Gateway} gateway @param {number[]} partitions @param {Query} query @param {Deadline} deadline
 * @param {boolean} isWholeTopic It omits partitions=, so that the gateway refuses the position of a wider topic.
 */
async function fetchPlaces(gateway, partitions, query, deadline, isWholeTopic = false) {
	const answers = await Promise.all(divide(partitions).map((set) =>
		gateway.attempt(`/offsets?${isWholeTopic ? query(set).slice(1) : `partitions=${set}${query(set)}`}`,
			undefined, deadline)));
	const words = answers.flatMap(({ body }) => body.toString().trim().split(","));
	const found = new Map(words.map((word) => [parseInt(word, 10), /^\d+:(.*)$/.exec(word)?.[1]]));
	const places = new Map(partitions.map((partition) => [partition, found.get(partition) ?? ""]));
	if (![...places.values()].every(isPlace)) throw makeForeignAnswerError(gateway);
	return places;
}

/**
 * Like fetchPlaces, but returns numbers, so a closed partition is an error.
 * @param {Gateway} gateway @param {number[]} partitions @param {Query} query @param {Deadline} deadline
 */
async function fetchOffsets(gateway, partitions, query, deadline) {
	const places = await fetchPlaces(gateway, partitions, query, deadline);
	const offsets = new Map([...places].map(([partition, place]) => [partition, toOffset(place)]));
	throwIfClosed(gateway, partitions.filter((partition) => offsets.get(partition) === -1));
	return offsets;
}

module.exports = {
	POSITION_PARTITIONS_MAX, checkOnGap, divide, encodeOnGap, fetchOffsets, fetchPartitions, fetchPlaces, isInFuture, isPlace,
	throwIfClosed, toOffset, warnOfFirstStart,
};

// Turns the options `since` and `until` into parameters, whose meaning does not depend on the gateway's time zone.
"use strict";
const { now } = require("./clock.cjs");

/** @import { Time } from "../index.cjs" */

const FIRST_MARGIN_MS = 100;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const DAYS_AHEAD = new Map([["yesterday", -1], ["tomorrow", 1]]);
const AGE = /^(?:now|-?(\d[\d.]* *[a-z\xb5].*)(?<!left))$/i;
const UNDATED = /^(?:yesterday|today|tomorrow|\d\d?:)/i;
const WITHOUT_ZONE =
	/^(?:(yesterday|today|tomorrow)|([a-z]+ *)?(\d{4}-\d\d-\d\d))?(?:T(\d\d)|(?:T| *)(\d\d?):(\d\d)(:[\d.,]+)?)?$/i;
// The gateway would read these in its own zone: an abbreviation such as CST, and a form of date(1) without a zone.
const UNCLEAR_ZONES = [
	/(?:[:T-]\d\d(?:[.,]\d+)?(?: [AP]M)?|(?i:yesterday|today|tomorrow)) *(?!UTC|GMT)[A-Z]{3,6}(?: +\d{4})?$/,
	/ \d{4} +\d\d?:\d\d:\d\d(?: [AP]M)?$/,
];

/** Returns the milliseconds east of UTC. @param {number} moment */
const findEast = (moment) => -new Date(moment).getTimezoneOffset() * MINUTE_MS;

/**
 * Returns the milliseconds east of UTC at a local time. A change of daylight saving time repeats or skips some times, which
 * then have two meanings. An end gets the later one.
 * @param {number} asUtc @param {boolean} isEnd
 */
function chooseEast(asUtc, isEnd) {
	const around = [findEast(asUtc - DAY_MS), findEast(asUtc + DAY_MS)];
	const fitting = around.filter((east) => findEast(asUtc - east) === east);
	return (isEnd ? Math.min : Math.max)(...fitting.length > 0 ? fitting : around);
}

/**
 * Adds the date and this program's zone to a time that has no zone. The gateway judges all other text.
 * @param {string} text @param {boolean} isEnd
 */
function addZone(text, isEnd) {
	const [whole, word = "", weekday = "", date, onlyHour = "00", hour = onlyHour, minute = "00", seconds = ""] =
		WITHOUT_ZONE.exec(text.trim()) ?? [];
	if (!whole) return text;
	const day = Date.now() + findEast(Date.now()) + (DAYS_AHEAD.get(word.toLowerCase()) ?? 0) * DAY_MS;
	const local = `${date ?? new Date(day).toISOString().slice(0, 10)}T${hour.padStart(2, "0")}:${minute}`;
	const east = chooseEast(Date.parse(`${local}Z`), isEnd);
	if (Number.isNaN(east)) return text;
	return `${weekday}${local}${seconds}${east < 0 ? "-" : "+"}${new Date(Math.abs(east)).toISOString().slice(11, 16)}`;
}

/** @param {string} text */
function checkZone(text) {
	if (AGE.test(text.trim()) || !UNCLEAR_ZONES.some((form) => form.test(text.trim()))) return text;
	throw new RangeError(`the time "${text}" has no clear zone; `
		+ "write an offset such as +08:00, UTC, or a name such as Asia/Shanghai");
}

/** Node.js can be built without Temporal, so this does not name the class. @param {any} time @returns {time is Temporal.Instant} */
const isInstant = (time) => time?.[Symbol.toStringTag] === "Temporal.Instant";

/** @param {string} parameter @param {Time | undefined} time @param {string} option Its name for the caller. */
function encodeTime(parameter, time, option = parameter) {
	if (time === undefined) return "";
	if (time === "now") return "&offset=now"; // As a time, "now" would be exact only to a second.
	if (typeof time === "string" && time !== "")
		return `&${parameter}=${encodeURIComponent(checkZone(addZone(time, parameter === "until")))}`;
	const ms = time instanceof Date ? time.getTime() : isInstant(time) ? time.epochMilliseconds : NaN;
	if (Number.isNaN(ms)) throw new TypeError(`${option} must be a valid Date, a Temporal.Instant, or text such as "5m"`);
	return `&${parameter}=%40${(Math.max(0, ms) / 1000).toFixed(3)}`;
}

/** Does `since` name another time in each run of the program? @param {unknown} since */
const isRelative = (since) => typeof since === "string" && (AGE.test(since.trim()) || UNDATED.test(since.trim()));

/** Where a consumer or follower begins without a position. "now" and "5m" count from the creation of this object. */
class Start {
	#parameters;
	#isTime;
	#age;
	#created = now();

	/** @param {Time | undefined} since @param {string} otherwise The parameters without `since`. */
	constructor(since, otherwise = "") {
		this.#parameters = encodeTime("since", since) || otherwise;
		this.#isTime = since !== undefined;
		/** The parameter of a `since` that names the same time in each run, or empty. */
		this.fixed = this.#isTime && !isRelative(since) ? this.#parameters : "";
		this.#age = typeof since === "string" ? AGE.exec(since.trim()) : null;
	}

	/**
	 * Returns the result of `ask` for the start's parameters.
	 * The gateway gets an age, because its clock may differ from ours. That age includes a margin for the way of the request.
	 * A request that takes longer, as in an outage, has named too late a time, and is repeated.
	 * @template T
	 * @param {(parameters: string) => Promise<T>} ask
	 * @param {boolean} skipsRemoved Whether a period that has lost its start gives the rest.
	 */
	async fetch(ask, skipsRemoved) {
		const isNow = this.#age && !this.#age[1];
		const onGap = skipsRemoved || isNow ? "&on_gap=earliest" : "&on_gap=fail";
		if (!this.#age) return ask((this.#isTime ? onGap : "") + this.#parameters);
		for (let margin = FIRST_MARGIN_MS; ; margin *= 2) {
			const due = now() + margin;
			const age = `${Math.ceil(due - this.#created)}ms ${this.#age[1] ?? ""}`;
			const result = await ask(`${onGap}&since=${encodeURIComponent(age.trim())}`);
			if (now() <= due) return result;
		}
	}
}

module.exports = { Start, encodeTime, isInstant, isRelative };

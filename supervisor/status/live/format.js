// Numbers and times as text.

export const UNKNOWN = "–";

/** @type {[number, string][]} */
const TIME_UNITS = [[86400, "day"], [3600, "hour"], [60, "minute"]];
const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

/** @param {?(number | bigint)} value */
export function number(value) {
	return value === null ? UNKNOWN : (value < 100 ? short : whole).format(value);
}

/**
 * @param {number} value
 * @param {string} noun
 */
export function count(value, noun) {
	return `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/**
 * @param {?number} value
 * @param {number} base
 * @param {string[]} units
 * @returns {string}
 */
function scale(value, base, [unit, ...larger]) {
	if (value === null)
		return UNKNOWN;
	return value < base || larger.length === 0 ? `${number(value)} ${unit}` : scale(value / base, base, larger);
}

/** @param {?number} value */
export function bytes(value) {
	return scale(value, 1024, ["B", "KiB", "MiB", "GiB", "TiB", "PiB"]);
}

/** @param {?number} value Bytes per second. */
export function rate(value) {
	return value === null ? UNKNOWN : `${bytes(value)}/s`;
}

/** @param {import("./api.js").Consumer} consumer */
export function reader(consumer) {
	return consumer.reader ?? "unnamed readers";
}

/** @param {?number} microseconds */
export function latency(microseconds) {
	return scale(microseconds, 1000, ["µs", "ms", "s"]);
}

/** @param {number} seconds */
export function duration(seconds) {
	const [size, name] = TIME_UNITS.find(([length]) => seconds >= 2 * length) ?? [1, "second"];
	return count(Math.max(0, Math.round(seconds / size)), name);
}

/**
 * For a setting, which must not be rounded.
 * @param {number} seconds
 */
export function exactDuration(seconds) {
	const [size, name] = TIME_UNITS.find(([length]) => seconds % length === 0) ?? [1, "second"];
	return count(seconds / size, name);
}

/**
 * HH:MM:SS in the browser's time zone.
 * @param {number} unixMs
 */
export function clock(unixMs) {
	return new Date(unixMs).toTimeString().slice(0, 8);
}

// The charts of the last 15 minutes. They share one cursor, which follows the pointer or the arrow keys.
import { find, setText } from "./dom.js";
import * as format from "./format.js";

/**
 * @import {History, Sample} from "./api.js"
 * @typedef {(sample: Sample) => ?number} Series
 * @typedef {object} Chart
 * @property {string} title
 * @property {Series} value
 * @property {Series} [second] Another line on the same axis.
 * @property {(value: number) => string} print
 * @property {(sample: Sample) => string} extra The text beside the value.
 * @property {number} base The factor between two units.
 * @property {boolean} [isGauge] The value is that of a moment, not a mean.
 * @typedef {{x: (ageMs: number) => number, y: (value: number) => number, step: number, width: number}} Scale
 */

const MINUTE_MS = 60000;
const WINDOW_MS = 15 * MINUTE_MS;
const GAP_MS = 15000; // A longer sample means that the supervisor did not run.
const MARGIN = { left: 68, top: 10, bottom: 20 };

/** @type {(amount: number, sample: Sample) => number} */
const perSecond = (amount, sample) => amount * 1000 / Math.max(1, sample.duration_ms);

/** @type {Chart[]} */
const CHARTS = [
	{
		title: "Produce", print: format.rate, base: 1024,
		value: (sample) => perSecond(sample.produced_bytes, sample),
		extra: (sample) => `${format.count(perSecond(sample.produced_records, sample), "record")}/s`,
	},
	{
		title: "Fetch", print: format.rate, base: 1024,
		value: (sample) => perSecond(sample.fetched_bytes, sample),
		extra: () => "sent to consumers",
	},
	{
		title: "Mean fsync latency", print: format.latency, base: 1000,
		value: (sample) => sample.fsync_mean_us,
		second: (sample) => sample.fsync_p99_us,
		extra: (sample) => sample.fsync_p99_us === null ? "no fsync" :
			`99% within ${format.latency(sample.fsync_p99_us)} · ` +
			`${format.count(perSecond(sample.fsyncs, sample), "fsync")}/s`,
	},
	{
		title: "Largest lag", print: format.number, base: 1000, isGauge: true,
		value: (sample) => sample.consumer?.lag ?? sample.reader_lag,
		extra: describeLag,
	},
];

/** @param {Sample} sample */
function describeLag({ consumer, reader_lag: lag }) {
	if (consumer?.lag)
		return `records: ${format.reader(consumer)} on ${consumer.topic}`;
	if (lag === null)
		return "no connected reader";
	return `records${consumer ? "" : " in one partition"}; connected readers only`;
}

/** @type {Sample[]} */
let samples = [];
let nowMs = 0;
/** @type {?number} The time under the cursor. */
let cursorMs = null;

/**
 * @param {string} tag
 * @param {Record<string, string | number>} attributes
 */
function createShape(tag, attributes, text = "") {
	const shape = document.createElementNS("http://www.w3.org/2000/svg", tag);
	for (const [name, value] of Object.entries(attributes))
		shape.setAttribute(name, String(value));
	shape.textContent = text;
	return shape;
}

/**
 * The value axis has two steps of a round size.
 * @param {Chart} chart
 * @param {DOMRect} box
 * @returns {Scale}
 */
function chooseScale(chart, { width, height }) {
	const half = Math.max(2, ...samples.flatMap((sample) => [chart.value(sample) ?? 0, chart.second?.(sample) ?? 0])) / 2;
	const unit = chart.base ** Math.floor(Math.log(half) / Math.log(chart.base));
	const sizes = [1, 2, 3, 5, 10, 15, 20, 30, 50, 100, 150, 200, 300, 500];
	const step = unit * (sizes.find((size) => size * unit >= half) ?? chart.base);
	return {
		step, width,
		x: (ageMs) => width - (width - MARGIN.left) * ageMs / WINDOW_MS,
		y: (value) => MARGIN.top + (height - MARGIN.top - MARGIN.bottom) * (1 - value / (2 * step)),
	};
}

/**
 * @param {Chart} chart
 * @param {Scale} scale
 */
function* drawAxes(chart, { x, y, step, width }) {
	for (const value of [0, step, 2 * step]) {
		yield createShape("path", { class: "grid", d: `M${MARGIN.left},${y(value)}H${width}` });
		yield createShape("text", { x: MARGIN.left - 8, y: y(value) + 4, "text-anchor": "end" },
			value ? chart.print(value) : "0");
	}
	const tickMs = (width < 450 ? 5 : 3) * MINUTE_MS;
	for (let age = nowMs % tickMs; age <= WINDOW_MS; age += tickMs) {
		yield createShape("path", { class: "grid", d: `M${x(age)},${y(0)}v5` });
		yield createShape("text", { x: Math.min(x(age), width - 15), y: y(0) + 18, "text-anchor": "middle" },
			format.clock(nowMs - age).slice(0, 5));
	}
}

/**
 * A line breaks where there is no measurement.
 * @param {Series} series
 * @param {Scale} scale
 * @param {boolean} isSecond
 */
function* drawSeries(series, { x, y }, isSecond) {
	/** @type {[number, number][][]} */
	const runs = [[]];
	for (const sample of samples) {
		const value = series(sample);
		if (value === null || sample.duration_ms > GAP_MS)
			runs.push([]);
		if (value !== null)
			runs[runs.length - 1].push([x(sample.age_ms), y(value)]);
	}
	for (const run of runs.filter((points) => points.length > 0)) {
		const d = run.length > 1 ? `M${run.join("L")}` : `M${run[0]}h-2`;
		if (!isSecond)
			yield createShape("path", { class: "area", d: `${d}V${y(0)}H${run[0][0]}Z` });
		yield createShape("path", { class: isSecond ? "line second" : "line", d });
	}
}

/** The index of the sample nearest to the cursor, or of the newest one; -1 without samples. */
function findSelected() {
	const distances = samples.map((sample) => Math.abs(nowMs - sample.age_ms - (cursorMs ?? nowMs)));
	return distances.indexOf(Math.min(...distances));
}

/**
 * @param {HTMLElement} figure
 * @param {Chart} chart
 * @param {Sample | undefined} sample
 */
function showReading(figure, chart, sample) {
	const value = sample ? chart.value(sample) : null;
	const time = format.clock(nowMs - (sample?.age_ms ?? 0));
	setText(find(".value", figure), value === null ? format.UNKNOWN : chart.print(value));
	setText(find(".extra", figure), sample ? chart.extra(sample) : "no samples yet");
	const period = sample && !chart.isGauge ? `${Math.round(sample.duration_ms / 1000)} s` : null;
	const [latest, earlier] = period ? [`${period} mean`, `${period} to ${time}`] : ["latest", `at ${time}`];
	setText(find(".when", figure), cursorMs === null ? latest : earlier);
	find(".extra", figure).classList.toggle("key", Boolean(sample && chart.second?.(sample)));
	find(".plot", figure).setAttribute("aria-valuenow", String(-Math.round((sample?.age_ms ?? 0) / 1000)));
	find(".plot", figure).setAttribute("aria-valuetext", `${time}: ${find(".reading", figure).textContent}`);
}

/**
 * @param {HTMLElement} figure
 * @param {Chart} chart
 */
function drawChart(figure, chart) {
	const svg = find("svg", figure);
	const scale = chooseScale(chart, svg.getBoundingClientRect());
	const sample = samples.at(findSelected());
	showReading(figure, chart, sample);
	svg.replaceChildren(...drawAxes(chart, scale), ...(chart.second ? drawSeries(chart.second, scale, true) : []),
		...drawSeries(chart.value, scale, false));
	if (!sample)
		return;
	const cx = scale.x(sample.age_ms);
	const value = chart.value(sample);
	if (cursorMs !== null)
		svg.append(createShape("path", { class: "cursor", d: `M${cx},${MARGIN.top}V${scale.y(0)}` }));
	if (value !== null)
		svg.append(createShape("circle", { class: "dot", cx, cy: scale.y(value), r: 3 }));
}

function drawCharts() {
	find("#charts").querySelectorAll("figure").forEach((figure, i) => drawChart(figure, CHARTS[i]));
}

/** @param {?number} unixMs */
function moveCursor(unixMs) {
	cursorMs = unixMs;
	drawCharts();
}

/** @param {KeyboardEvent} event */
function handleKey(event) {
	const index = findSelected();
	const target = { ArrowLeft: index - 1, ArrowRight: index + 1, Home: 0, End: samples.length - 1 }[event.key];
	if (event.key === "Escape")
		moveCursor(null);
	if (target === undefined || !samples[target] || event.altKey)
		return;
	event.preventDefault();
	moveCursor(nowMs - samples[target].age_ms);
}

/** @param {HTMLElement} plot */
function attachCursor(plot) {
	plot.onpointerdown = plot.onpointermove = (event) => {
		const { right, width } = plot.getBoundingClientRect();
		moveCursor(nowMs - WINDOW_MS * (right - event.clientX) / (width - MARGIN.left));
	};
	// After a touch the values stay, until the next touch elsewhere.
	plot.onpointerleave = (event) => {
		if (event.pointerType !== "touch")
			moveCursor(null);
	};
	plot.onblur = (event) => {
		if (!(event.relatedTarget instanceof Element && event.relatedTarget.matches(".plot")))
			moveCursor(null);
	};
	plot.onkeydown = handleKey;
}

export function setUpCharts() {
	for (const chart of CHARTS) {
		const copy = document.importNode(/** @type {HTMLTemplateElement} */ (find("#chart")).content, true);
		setText(find("h2", copy), chart.title);
		find(".plot", copy).setAttribute("aria-label", chart.title);
		attachCursor(find(".plot", copy));
		find("#charts").append(copy);
	}
	document.addEventListener("pointerdown", () => moveCursor(null), { capture: true });
	document.addEventListener("pointercancel", () => moveCursor(null));
	addEventListener("resize", drawCharts);
}

/** @param {History} history */
export function showCharts(history) {
	samples = history.samples.filter((sample) => sample.age_ms <= WINDOW_MS);
	nowMs = history.unix_ms;
	drawCharts();
}

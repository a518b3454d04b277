// A consumer whose function appends to a gateway that the test controls, and a clock that the test can hurry.
// Import this file before the library, which takes its clock and timers at load time.
import http from "node:http";
import timers from "node:timers";
import { library, listen, makeDirectory, readPlace, serveLog } from "./kit.mjs";

const realNow = performance.now.bind(performance), { setInterval, setTimeout } = timers;
let skew = 0;
/** @type {Set<{ due: number, fire: () => void }>} */
const pending = new Set();

export const now = performance.now = () => realNow() + skew;

/** Each timer runs in real time, and also fires when `pass` reaches it. */
function addTimer(start, work, ms, period) {
	const entry = { due: now() + ms, fire() {
		if (period) entry.due = now() + period;
		else timers.clearTimeout(timer);
		work();
	} };
	const timer = Object.assign(start(entry.fire, ms), { entry });
	pending.add(entry);
	return timer;
}

const { clearTimeout } = timers;
timers.setTimeout = (work, ms) => addTimer(setTimeout, work, ms);
timers.setInterval = (work, ms) => addTimer(setInterval, work, ms, ms);
timers.clearTimeout = (timer) => {
	pending.delete(timer?.entry);
	clearTimeout(timer);
};

export const { LogbrokerError, OutcomeUnknown, Refused, Topic, Unavailable } = await import(library);

const breathe = () => new Promise((resolve) => setTimeout(resolve, 1));

/** Waits in real time. */
export async function waitFor(condition) {
	while (!condition()) await breathe();
}

/** Moves the clock in steps, until the condition holds or for so many milliseconds. */
export async function pass(goal, stepMs = 100) {
	for (const began = now(); typeof goal === "number" ? now() - began < goal : !goal();) {
		skew += stepMs;
		for (const entry of [...pending]) if (entry.due <= now() && pending.has(entry)) entry.fire();
		await breathe();
	}
}

const ANSWERS = {
	ok: (response) => response.writeHead(204, { "Logbroker-Partition": 0, "Logbroker-First-Offset": 7 }).end(),
	down: (response) => response.writeHead(503, { "Logbroker-Stored": "no" }).end("down"),
	lost: (response) => response.destroy(),
	hang() {},
};

/**
 * Serves the topics "events" with `end` records, and "out". `post` and `get` have the answers of "out": a name from ANSWERS, a
 * status or a function. The last one repeats. `requests` has "GET" or the text of each POST's first record.
 */
export async function makeScene(t, post, { get = [200], end = 1 } = {}) {
	const scene = { post, get, requests: [], warnings: [], outWarnings: [], directory: makeDirectory(t) };
	scene.url = await serveLog(t, end, { async other(request, response) {
		const body = Buffer.concat(await request.toArray()), script = scene[request.method.toLowerCase()];
		scene.requests.push(body.length > 0 ? body.toString("utf8", 4, 4 + body.readUInt32BE()) : "GET");
		const answer = script.length > 1 ? script.shift() : script[0];
		if (typeof answer === "number") response.writeHead(answer, { "Logbroker-Version": "3.0.0" }).end("answer");
		else (ANSWERS[answer] ?? answer)(response, scene.requests.at(-1));
	} });
	scene.outUrl = scene.url.replace("events", "out");
	scene.out = new Topic(scene.outUrl, { warn: (text) => scene.outWarnings.push(text) });
	scene.warn = (text) => text.includes("first start") || scene.warnings.push(text.replace(/^\S+ /, ""));
	scene.isSaved = () => parseInt(readPlace(scene.directory)) === end;

	/** Starts the consumer. It stops after the last record, and `result` is then "ended" or the error. */
	scene.start = (work, { method = "run", ...options } = {}) => {
		const consumer = scene.consumer = new Topic(scene.url, { warn: (text) => scene.warn(text) })
			.consumer(scene.directory, options);
		const watcher = setInterval(() => scene.calls > 0 && scene.isSaved() && consumer.stop(), 5);
		t.after(() => consumer.stop());
		scene.calls = 0;
		scene.result = undefined;
		return scene.ended = consumer[method]((argument) => {
			scene.calls++;
			return work(argument);
		}).then(() => "ended", (error) => error).then((result) => {
			clearTimeout(watcher);
			return scene.result = result;
		});
	};

	/** Waits for so many requests in real time, so that the clock cannot overtake them. */
	scene.see = (count = 1) => waitFor(() => scene.requests.length >= count);

	/** Hurries the clock until the run ends, and returns the seconds that this took. */
	scene.finish = async () => {
		const began = now();
		await pass(() => scene.result || now() - began > 100_000);
		return (now() - began) / 1000;
	};
	return scene;
}

/** Returns the URL of a gateway that stores nothing, and an array that counts its requests. */
export async function serveOutage(t) {
	const requests = [];
	const url = await listen(t, http.createServer(({ url: path }, response) => ANSWERS.down(response, requests.push(path))));
	return { url, requests };
}

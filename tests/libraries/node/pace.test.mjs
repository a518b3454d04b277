// How a read shares the event loop. Only the work of the test moves the clock, so the counts are exact.
import assert from "node:assert/strict";
import http from "node:http";
import test from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { library, listen, makePage } from "./kit.mjs";

let now = 0;
performance.now = () => now;
const { Topic } = await import(library);
const count = (text, letter) => text.split(letter).length - 1;

/** Returns "r" for each record of 1 ms, "s" for each millisecond of other work, and "|" for each turn of the loop. */
async function trace(t, readers, load, wait = () => {}) {
	const ends = '{"partitions":[{"partition":0,"watermark":1001}]}', page = makePage([...Array(1001).keys()]);
	const topic = new Topic(await listen(t, http.createServer(({ url }, response) =>
		response.setHeader("Stream-Next-Offset", "end").end(url.includes("records") ? page : ends))));
	const reads = Array.from({ length: readers }, () => topic.read({ timeout: Infinity }));
	await Promise.all(reads.map((read) => read.next()));
	let text = "", isDone = false;
	const work = (letter, ms) => {
		text += letter.repeat(ms);
		now += ms;
	};
	const reading = Promise.all(reads.map(async (read) => {
		while (!(await read.next()).done) {
			await wait();
			work("r", 1);
		}
	})).finally(() => isDone = true);
	for (let turn = 0; !isDone; turn++) {
		text += "|";
		work("s", load(turn));
		await nextTurn();
	}
	await reading;
	return text;
}

test("readers get about half of a busy loop", async (t) => {
	for (const readers of [1, 4]) {
		for (const load of [() => 10, (turn) => turn % 6 ? 0 : 30]) {
			const text = await trace(t, readers, load), ratio = count(text, "r") / count(text, "s");
			assert.ok(ratio > 0.5 && ratio < 2, `${readers} readers: ${ratio}`);
		}
	}
});

test("a loop that waits pays for few further turns", async (t) => {
	for (const readers of [1, 8]) {
		const turns = count(await trace(t, readers, () => 10, nextTurn), "|");
		assert.ok(turns < 1400, `${readers} readers: ${turns}`);
	}
});

test("readers do not take each other for load, and forget an old one", async (t) => {
	for (const readers of [1, 2, 8]) {
		const text = await trace(t, readers, (turn) => turn < 30 ? 10 : 0);
		assert.doesNotMatch(text.slice(-500), new RegExp(`r{${readers + 1}}`));
	}
});

test("a stall or a huge load does not make a reader block the loop", async (t) => {
	assert.doesNotMatch(await trace(t, 1, (turn) => turn === 50 ? 1000 : 0), /r{15}/);
	assert.doesNotMatch(await trace(t, 1, () => 200), /r{102}/);
});

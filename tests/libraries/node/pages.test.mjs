// Which pages a consumer asks for, and when. The test of maxBytes needs logsupervisor in PATH.
import assert from "node:assert/strict";
import fs from "node:fs";
import http from "node:http";
import test from "node:test";
import { library, listen, makeDirectory, makePage, readPlace } from "./kit.mjs";

// The library takes its clock at load time. This one moves only when a test says so.
const realNow = performance.now;
let time = 0;
performance.now = () => time;
const { Topic } = await import(library);
const { startBroker } = await import(library.replace("index.cjs", "testing.cjs"));
performance.now = realNow;

const patient = { timeout: 60_000 };

async function waitFor(condition) {
	while (!condition()) await new Promise((resolve) => setTimeout(resolve, 1));
}

/** Serves one partition, and notes the offset of each request for records. `disturb` may take over such a request. */
async function makeScene(t, end, { later = 0, disturb = () => false } = {}) {
	const scene = { offsets: [], queries: [], warnings: [], directory: makeDirectory(t) };
	const url = await listen(t, http.createServer(({ url: path }, response) => {
		const query = new URL(path, "http://localhost").searchParams, from = query.get("offset") ?? "0:0";
		const offset = from === "now" ? end : parseInt(from.slice(2)), limit = Number(query.get("limit"));
		if (path.includes("/offsets")) return response.end(`0:${offset}\n`);
		if (!path.includes("/records"))
			return response.end(JSON.stringify({ partitions: [{ partition: 0, watermark: end }] }));
		if (limit > 0) {
			scene.offsets.push(offset);
			scene.queries.push(query);
			if (disturb(scene.offsets.length, response)) return;
		}
		const next = Math.min(offset + limit, end + later);
		if (next < end + later) response.setHeader("Logbroker-Unread", end + later - next);
		response.setHeader("Stream-Next-Offset", `0:${next}`);
		response.end(makePage(Array.from({ length: next - offset }, (_, i) => offset + i)));
	}));
	const topic = new Topic(url, { warn: (text) => text.includes("first start") || scene.warnings.push(text) });
	scene.consumer = topic.consumer(scene.directory, { until: "now" });
	scene.runBatches = (work) => scene.consumer.runBatches((batch) => work(batch[0].offset), { limit: 1 });
	scene.getSaved = () => parseInt(readPlace(scene.directory));
	return scene;
}

test("maxBytes lets a batch of large records reach its limit", async (t) => {
	await using broker = await startBroker(["events"], patient);
	const topic = new Topic(broker.url("events"), { warn() {} });
	await topic.appendMany(Array(100).fill(Buffer.alloc(50_000)), patient);
	for (const [options, isWhole] of [[{}, false], [{ maxBytes: 8 << 20 }, true]]) {
		const sizes = [];
		await topic.consumer(makeDirectory(t), { until: "now" }).runBatches((batch) => sizes.push(batch.length), options);
		const followed = await Array.fromAsync(topic.follow({ until: "now", ...options }), (batch) => batch.length);
		for (const found of [sizes, followed]) assert.ok(isWhole ? found[0] === 100 : found[0] <= 21, `${found}`);
	}
});

test("a wrong or misplaced maxBytes is a bad argument", async () => {
	const topic = new Topic("http://127.0.0.1:0/topics/unused"), signal = AbortSignal.abort();
	const wrong = new RangeError("maxBytes must be from 1 to 8388608");
	for (const maxBytes of [0, (8 << 20) + 1, 1.5, "1"]) {
		assert.throws(() => topic.follow({ maxBytes }), wrong);
		await assert.rejects(topic.consumer("unused", { signal }).runBatches(() => {}, { maxBytes }), wrong);
	}
	assert.throws(() => topic.consumer("unused", { maxBytes: 1 }), /has no option "maxBytes"/);
	assert.throws(() => topic.read({ maxBytes: 1 }), /has no option "maxBytes"/);
});

test("the next page is asked for early, but not in the first batch or the last", { timeout: 20_000 }, async (t) => {
	for (const later of [0, 5]) {
		const scene = await makeScene(t, 4, { later }), seen = [];
		await scene.runBatches(async (offset) => {
			await waitFor(() => t.signal.aborted || scene.offsets.length >= [1, 3, 4, 4][offset]);
			seen.push(scene.offsets.length);
		});
		assert.deepEqual([seen, scene.offsets], [[1, 3, 4, 4], [0, 1, 2, 3]]);
		assert.ok(scene.queries.every((query) => !query.has("max_bytes")));
	}
});

test("the early request leaves before a function that blocks", async (t) => {
	const scene = await makeScene(t, 3), write = t.mock.method(process.getBuiltinModule("node:net").Socket.prototype, "write");
	const isAsked = (offset) => write.mock.calls.some((call) => call.arguments[0].includes(`offset=0:${offset}:`));
	const seen = [];
	await scene.runBatches((offset) => {
		seen.push(isAsked(offset + 1));
	});
	assert.deepEqual(seen, [false, true, false]);
});

test("a slow function gets no old page", { timeout: 20_000 }, async (t) => {
	const scene = await makeScene(t, 5);
	await scene.runBatches(async (offset) => {
		if (offset === 1) await waitFor(() => t.signal.aborted || scene.offsets.length === 3);
		if (offset > 0) time += 1000;
	});
	assert.deepEqual(scene.offsets, [0, 1, 2, 2, 3, 4]);
});

for (const [name, answer] of Object.entries({ refused: (response) => response.writeHead(503).end(), unanswered: () => true })) {
	test(`an early request that is ${name} is repeated without a warning`, async (t) => {
		const scene = await makeScene(t, 3, { disturb: (count, response) => count === 3 && answer(response) }), seen = [];
		await scene.runBatches((offset) => seen.push(offset));
		assert.deepEqual([seen, scene.offsets, scene.warnings], [[0, 1, 2], [0, 1, 2, 2], []]);
	});
}

for (const [name, saved] of [["stop", 2], ["a failure", 1]]) {
	test(`${name} ends the early request, and saves nothing of it`, { timeout: 20_000 }, async (t) => {
		let early;
		const scene = await makeScene(t, 5, { disturb: (count, response) => count === 3 && (early = response) });
		const result = await scene.runBatches(async (offset) => {
			if (offset === 0) return;
			await waitFor(() => t.signal.aborted || early);
			if (name === "stop") scene.consumer.stop();
			else throw new Error(name);
		}).then(() => "stop", (error) => error.message);
		await waitFor(() => early.closed);
		assert.deepEqual([result, scene.getSaved(), scene.offsets], [name, saved, [0, 1, 2]]);
	});
}

test("a stop in the next turn of the event loop comes before a batch that is already fetched", { timeout: 20_000 }, async (t) => {
	const scene = await makeScene(t, 3), seen = [];
	await scene.runBatches(async (offset) => {
		seen.push(offset);
		if (offset === 0) return;
		await waitFor(() => t.signal.aborted || scene.offsets.length === 3);
		for (let i = 0; i < 10; i++) await new Promise(setImmediate); // The early page arrives.
		setImmediate(() => scene.consumer.stop());
	});
	assert.deepEqual([seen, scene.getSaved()], [[0, 1], 2]);
});

test("only a quick function gets larger pages from run", async (t) => {
	const scene = await makeScene(t, 2300);
	await scene.consumer.run(({ offset }) => {
		if (offset === 500) time += 50;
	});
	assert.deepEqual(scene.offsets, [0, 100, 1100, 1200, 2200]);
});

const replace = (file) => {
	fs.writeFileSync(`${file}.new`, "0");
	fs.renameSync(`${file}.new`, file);
};

/** Each row has what the function does at its second record, and how many of five records it gets. */
const changes = {
	"an edit of the file fails the next save": [(file) => fs.writeFileSync(file, "0"), 2],
	"a replaced file fails the end of the page": [replace, 5],
	"a replaced file fails a save 1 ms later": [(file) => [replace(file), time++], 2],
	"a replaced file fails a stop": [(file, consumer) => [replace(file), consumer.stop()], 2],
};
for (const [name, [change, expected]] of Object.entries(changes)) {
	test(`in run, ${name}`, async (t) => {
		const { consumer, directory } = await makeScene(t, 5);
		let count = 0;
		await assert.rejects(consumer.run(() => ++count === 2 && change(`${directory}/0`, consumer)), /was changed while/);
		assert.equal(count, expected);
	});
}

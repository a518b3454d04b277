// The library uses its buffers again, which must change no record. logsupervisor must be in PATH.
import assert from "node:assert/strict";
import http from "node:http";
import test from "node:test";
import { Topic } from "../../../client/node/index.cjs";
import { AnswerParser } from "../../../client/node/lib/answer.cjs";
import { startBroker } from "../../../client/node/testing.cjs";
import { listen, makeDirectory, serveGateway, start } from "./kit.mjs";

const patient = { timeout: 60_000 }, quiet = { warn() {} };
const SIZES = [1, 100, 5000, 20_000, 100_000, 300_000, 1_100_000];
const makeRecords = (count) => Array.from({ length: count }, (_, n) => Buffer.alloc(SIZES[n % SIZES.length], `${n},`));
const assertSame = (found, expected) =>
	assert.ok(found.length === expected.length && expected.every((record, i) => record.equals(Buffer.from(found[i]))));

test("kept records stay valid while other pages are read and appended", async (t) => {
	await using broker = await startBroker(["events", "out"], patient);
	const [events, out] = ["events", "out"].map((name) => new Topic(broker.url(name), quiet));
	const records = makeRecords(42), kept = [];
	await events.appendMany(records, patient);
	const [read] = await Promise.all([
		Array.fromAsync(events.read(patient)),
		events.consumer(makeDirectory(t), { until: "now" }).runBatches((batch) => {
			kept.push(...batch);
			return out.appendMany(batch.map(({ data }) => data));
		}),
	]);
	for (const found of [read, kept, await Array.fromAsync(out.read(patient))]) {
		assertSame(found.map(({ data }) => data), records);
		assert.ok(found.every(({ data }) => data.buffer.byteLength <= Math.max(data.length, 8192)));
	}
});

/** Each begins a call, and returns its promise. */
const writers = {
	append: (topic, record, key) => topic.append(record, { key, ...patient }),
	appendBatch: (topic, record) => topic.appendBatch([record], patient),
	appendMany: (topic, record, key) => topic.appendMany([record], { keys: [key], ...patient }),
};
for (const [name, write] of Object.entries(writers)) {
	test(`overlapping calls of ${name} store what the buffers held when each began`, async (t) => {
		const { url, frames } = await serveGateway(t), topic = new Topic(url), records = makeRecords(14);
		for (let round = 0; round < 2; round++) {
			await Promise.all(makeRecords(14).map((record) => {
				const key = Buffer.from("key"), call = write(topic, record, key);
				for (const buffer of [record, key]) buffer.fill("?");
				return call;
			}));
			const stored = frames.splice(0).filter((frame) => frame !== "key");
			assertSame(stored.sort(), records.toSorted(Buffer.compare));
		}
	});
}

test("a generator may reuse its buffer, and any view is a record", async (t) => {
	const { url, frames } = await serveGateway(t), buffer = Buffer.alloc(4);
	function* reuse(letters) {
		for (const letter of letters) yield new Uint16Array(buffer.fill(letter).buffer, 2, 1);
	}
	await new Topic(url).appendMany(reuse("ab"), { keys: reuse("kl"), ...patient });
	await new Topic(url).appendMany([new DataView(buffer.buffer, 1, 3), "é"], { keys: ["", "€"], ...patient });
	assert.deepEqual(frames, ["kk", "aa", "ll", "bb", "", "lll", "€", "é"]);
});

for (const bufferBytes of [1000, 8 << 20]) {
	test(`a producer with ${bufferBytes} bytes stores what the buffers held when each send began`, async (t) => {
		const { url, frames } = await serveGateway(t), producer = new Topic(url).producer({ bufferBytes });
		await Promise.all(makeRecords(70).map((record) => {
			const key = Buffer.from("key"), call = producer.send(record, { key, ...patient });
			for (const buffer of [record, key]) buffer.fill("?");
			return call;
		}));
		await producer.close(patient);
		assertSame(frames, makeRecords(70).flatMap((record) => [Buffer.from("key"), record]));
	});
}

test("a repeated request has its own records, although others were sent meanwhile", async (t) => {
	const other = new Topic((await serveGateway(t)).url), record = Buffer.alloc(100_000, "a"), bodies = [];
	const topic = new Topic(await listen(t, http.createServer(async (request, response) => {
		bodies.push(Buffer.concat(await request.toArray()).subarray(4));
		for (const size of [100_000, 200_000]) await other.append(Buffer.alloc(size, "b"), patient);
		response.writeHead(bodies.length % 2 === 0 ? 204 : 503, { "Logbroker-Stored": "no" }).end();
	})), quiet);
	await topic.appendMany([record], patient);
	const producer = topic.producer();
	await producer.send(record);
	await producer.close(patient);
	assertSame(bodies, Array(4).fill(record));
});

test("the parser keeps none of its input", () => {
	const text = "HTTP/1.1 200 OK|A: b|Transfer-Encoding: chunked||3|abc|2|de|0||".replaceAll("|", "\r\n");
	for (let size = 1; size <= text.length; size++) {
		const buffer = Buffer.alloc(size), receive = (at) => buffer.subarray(0, buffer.write(text.slice(at)));
		const parser = new AnswerParser(receive(0)).parse();
		let answer;
		for (let at = 0; at < text.length; at += size) answer = parser.next(receive(at)).value;
		buffer.fill("?");
		assert.deepEqual([answer.headers.a, String(answer.body)], ["b", "abcde"]);
	}
});

test("the parser keeps none of an error that has no length", () => {
	const buffer = Buffer.from("HTTP/1.1 502 Bad Gateway\r\n\r\ntext");
	const answer = new AnswerParser(buffer).parse().next(buffer).value;
	buffer.fill("?");
	assert.equal(String(answer.body), "text");
});

test("large appends use their memory again, and a collection frees it", async (t) => {
	const { url } = await serveGateway(t);
	const { stdout, stderr } = await start(t, url, `
		const record = Buffer.alloc(1_000_000, "a"), measure = () => process.memoryUsage().arrayBuffers;
		const before = measure();
		let most = 0;
		for (let i = 0; i < 20; i++) {
			await topic.appendMany([record], { timeout: 60_000 });
			most = Math.max(most, measure() - before);
		}
		const held = measure();
		await new Promise((resolve) => setTimeout(resolve));
		for (let i = 0; i < 2; i++) gc();
		console.log(most < 5e6, held - measure() >= 1e6, record.length);
	`, `require("node:v8").setFlagsFromString("--expose-gc"); const gc = require("node:vm").runInNewContext("gc");`).ended;
	assert.equal(stdout + stderr, "true true 1000000\n");
});

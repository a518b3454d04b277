// The consumer and the binary framing beside the event loop, signals, clusters and fake timers.
import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import fs from "node:fs";
import test from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Topic } from "../../../client/node/index.cjs";
import { makeDirectory, readPlace, serveLog, start } from "./kit.mjs";

test("the handler of SIGTERM runs between two slow synchronous records", async (t) => {
	const directory = makeDirectory(t);
	const { ended } = start(t, await serveLog(t), `const consumer = topic.consumer("${directory}");
		process.on("SIGTERM", () => consumer.stop());
		await consumer.run(({ offset }) => {
			process.kill(process.pid, "SIGTERM");
			Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
			console.log(offset);
		});`);
	assert.deepEqual(await ended, { status: 0, stdout: "0\n", stderr: "" });
	assert.equal(readPlace(directory), "1:1:c1d04330");
});

test("the handler of SIGTERM can abort a read between two slow synchronous records", async (t) => {
	const { ended } = start(t, await serveLog(t), `const stopping = new AbortController();
		process.on("SIGTERM", () => stopping.abort());
		try {
			for await (const { offset } of topic.read({ signal: stopping.signal, timeout: 60_000 })) {
				process.kill(process.pid, "SIGTERM");
				Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
				console.log(offset);
			}
		} catch ({ name }) {
			console.log(name);
		}`);
	assert.deepEqual(await ended, { status: 0, stdout: "0\nUnavailable\n", stderr: "" });
});

test("the workers of a cluster handle each record once, also with fake timers", async (t) => {
	const { ended } = start(t, await serveLog(t), `const cluster = require("node:cluster");
		if (cluster.isPrimary) return [1, 2].forEach(() => cluster.fork());
		for (const owner of [globalThis, require("node:timers")])
			owner.setTimeout = owner.setInterval = owner.setImmediate = () => 1;
		Date.now = performance.now = () => 0;
		await topic.consumer(__dirname + "/mailer", { until: "now" }).run(({ offset }) => {
			Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
			console.log(offset);
		});
		console.log("done");
		cluster.worker.disconnect();`);
	assert.equal((await ended).stdout, "0\n1\n2\ndone\ndone\n");
});

test("a signal stops a consumer after the save, and no listener or lock stays", async (t) => {
	const directory = makeDirectory(t), controller = new AbortController(), { signal } = controller;
	await new Topic(await serveLog(t)).consumer(directory, { signal }).run((record) => {
		Object.assign(record, { offset: 7, data: "changed" });
		controller.abort();
	});
	assert.equal(readPlace(directory), "1:1:c1d04330");
	assert.deepEqual([getEventListeners(signal, "abort"), fs.readdirSync(`${directory}/locks/0.locks`)], [[], []]);
});

test("any rejection of the function passes unchanged, also after stop", async (t) => {
	const directory = makeDirectory(t), consumer = new Topic(await serveLog(t)).consumer(directory);
	await assert.rejects(consumer.run(() => Promise.reject(consumer.stop())), (reason) => reason === undefined);
	assert.equal(readPlace(directory), "0");
});

test("a flush runs during a long poll, and its failure ends the consumer", async (t) => {
	const directory = makeDirectory(t), handle = await fs.promises.open(directory);
	await handle.close();
	const fail = () => Promise.reject(Object.assign(new Error("EIO"), { syscall: "fdatasync" }));
	const consumer = new Topic(await serveLog(t, 1)).consumer(directory);
	const run = consumer.run(() => t.mock.method(Object.getPrototypeOf(handle), "datasync", fail));
	await assert.rejects(run, { message: `EIO '${directory}/0'` });
});

test("a value that would silently change the result is refused", async (t) => {
	const topic = new Topic(await serveLog(t)), directory = makeDirectory(t);
	const calls = [
		() => topic.read({ offsets: new Map([[0, 1]]) }),
		() => topic.follow({ offsets: Promise.resolve({ 0: 1 }) }),
		() => topic.follow({ at: "now" }),
		() => topic.offsets("now"),
		() => topic.offsets({ since: "now" }),
		() => topic.appendBatch("abc"),
		() => topic.consumer(directory, { share: ["1", 3] }),
		() => topic.consumer(directory, { partitions: [1] }),
		() => topic.consumer(directory, { signal: new AbortController() }),
		() => topic.consumer(directory, { until: "now" }).run(async function* (record) { yield record; }),
	];
	for (const call of calls) await assert.rejects(async () => call(), { name: /^(Type|Range)Error$/ }, String(call));
});

test("a page that is cut in a header or a payload yields no record", async (t) => {
	for (const cut of [1, 2, 20]) {
		const topic = new Topic(await serveLog(t, 3, { edit: (page) => page.subarray(0, -cut) }));
		await assert.rejects(topic.read({ timeout: 60_000 }).next(), { name: "LogbrokerError" });
	}
});

test("a record does not keep its whole page in memory", async (t) => {
	const texts = [];
	for await (const { data } of new Topic(await serveLog(t, 2000)).read({ timeout: 60_000 })) {
		assert.ok(data.buffer.byteLength <= 8192);
		texts.push(data.toString());
	}
	assert.equal(texts.join(""), "a".repeat(2000));
});

test("a transfer harms no other record", async (t) => {
	const texts = [];
	await new Topic(await serveLog(t)).consumer(makeDirectory(t), { until: "now" }).run(({ data }) => {
		texts.push(data.toString());
		try {
			structuredClone(data, { transfer: [data.buffer] });
		} catch (error) {
			assert.equal(error.name, "DataCloneError"); // Newer releases of Node.js refuse, and older ones copy.
		}
	});
	assert.deepEqual(texts, ["a", "a", "a"]);
});

test("the end of `await using` waits until the current record is saved", async (t) => {
	const directory = makeDirectory(t), handling = Promise.withResolvers(), handled = [];
	{
		await using consumer = new Topic(await serveLog(t), { warn() {} }).consumer(directory);
		consumer.run(async ({ offset }) => {
			handling.resolve();
			await nextTurn();
			handled.push(offset);
		});
		await handling.promise;
	}
	assert.deepEqual([handled, readPlace(directory)], [[0], "1:1:c1d04330"]);
});

test("`await using` does not repeat the error of run, and needs no run", async (t) => {
	const topic = new Topic(await serveLog(t), { warn() {} }), failure = new Error("bad record");
	await topic.consumer(makeDirectory(t))[Symbol.asyncDispose]();
	await assert.rejects(async () => {
		await using consumer = topic.consumer(makeDirectory(t));
		await consumer.run(() => Promise.reject(failure));
	}, (error) => error === failure);
});

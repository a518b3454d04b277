// The library inside a program that patches modules, fakes timers, uses streams or ends abruptly.
import assert from "node:assert/strict";
import dns from "node:dns/promises";
import { getEventListeners, once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import net from "node:net";
import { Readable } from "node:stream";
import test from "node:test";
import tls from "node:tls";
import { Topic } from "../../../client/node/index.cjs";
import { library, listen, makeDirectory, makePage, serveGateway, start } from "./kit.mjs";

const patient = { timeout: 60_000 };

const endings = {
	"an exception": 'await topic.producer().send("a"); throw new Error("bug");',
	"a send in an exit listener": 'process.on("exit", () => topic.producer().send("a"));',
	"the exit of a worker thread": `const { isMainThread, Worker } = require("node:worker_threads");
		if (isMainThread) return new Worker(__filename);
		await topic.producer().send("a");
		process.exit();`,
};
for (const [name, body] of Object.entries(endings)) {
	test(`the loss is counted after ${name}`, async (t) => {
		const { ended } = start(t, (await serveGateway(t)).url, body);
		assert.match((await ended).stderr, /the program ends: .*records not acknowledged: 1\n/);
	});
}

test("a warning goes to standard error if its function throws or rejects", async (t) => {
	const { url } = await serveGateway(t);
	const { ended } = start(t, url, `for (const warn of [() => {}, () => { throw 1; }, async () => { throw 1; }]) {
		const producer = new Topic("${url}", { warn }).producer();
		await producer.send("a");
		await producer.close({ signal: AbortSignal.abort("enough") }).catch(() => {});
	}`);
	assert.match((await ended).stderr, /^(logbroker: \S+ 1 records may not be stored: enough\n){2}$/);
});

test("a call leaves no listener on its signal", async (t) => {
	const { signal } = new AbortController();
	await new Topic((await serveGateway(t)).url).append("a", { ...patient, signal });
	assert.deepEqual(getEventListeners(signal, "abort"), []);
});

test("a request passes a patched node:http, and has the version of the package", async (t) => {
	const { url, server } = await serveGateway(t), request = once(server, "request");
	t.mock.method(http, "request", () => assert.fail("the mock has the request"));
	await new Topic(url).append("a", patient);
	const { version } = JSON.parse(fs.readFileSync(library.replace("index.cjs", "package.json")));
	assert.equal((await request)[0].headers["user-agent"], `logbroker-node/${version}`);
});

test("fake timers stop no call", async (t) => {
	const { url, frames } = await serveGateway(t);
	await start(t, url, `for (const owner of [globalThis, require("node:timers")])
			owner.setTimeout = owner.setInterval = owner.setImmediate = () => 1;
		await topic.append("a", { timeout: 60000 });
		await topic.append("b", { timeout: 60000 });
		await topic.producer().send("c");`).ended;
	assert.deepEqual(frames, ["a", "b", "c"]);
});

test("queued and waiting records keep no slabs of the Buffer pool", async (t) => {
	const { ended } = start(t, await listen(t, net.createServer({ pauseOnConnect: true })), `
		require("node:v8").setFlagsFromString("--expose-gc");
		const gc = require("node:vm").runInNewContext("gc"), producer = topic.producer({ bufferBytes: 10000 });
		for (let i = 0; i < 4000; i++) {
			producer.send("a");
			for (let j = 0; j < 3; j++) Buffer.allocUnsafe(3000);
		}
		gc();
		gc();
		console.log(process.memoryUsage().arrayBuffers < 4 << 20 ? "small" : "large");
		process.exit();`);
	assert.equal((await ended).stdout, "small\n");
});

test("null and a harmless option of another call are ignored", async (t) => {
	const { url, frames } = await serveGateway(t), options = { ...patient, key: null, signal: null, ack: "forced" };
	const topic = new Topic(url), producer = topic.producer(options);
	await topic.append("a", options);
	await producer.send("b", options);
	await producer.close(options);
	assert.deepEqual(frames, ["a", "b"]);
});

test("disposal delivers the records, and frees the file without a save", async (t) => {
	const { url, frames } = await serveGateway(t), file = `${makeDirectory(t)}/pos`;
	const topic = new Topic(url), producer = topic.producer(), follower = topic.follow({ file });
	await follower[Symbol.asyncIterator]().next();
	await assert.rejects(topic.follow({ file })[Symbol.asyncIterator]().next(), { code: "FILE_IN_USE" });
	await producer.send("a");
	for (const resource of [producer, follower, topic]) await resource[Symbol.asyncDispose]();
	assert.deepEqual([frames, fs.readdirSync(`${file}.locks`), fs.readFileSync(file, "utf8")], [["a"], [], "start\n"]);
	await assert.rejects(producer.send("b"), { code: "PRODUCER_CLOSED" });
});

test("destroying a stream stops its idle follower", async (t) => {
	const { url, server } = await serveGateway(t), file = `${makeDirectory(t)}/pos`;
	fs.writeFileSync(file, "end\n");
	for (const error of [undefined, new Error("enough")]) {
		const stream = Readable.from(new Topic(url).follow({ file })).on("error", () => {}).resume();
		await once(server, "request");
		await new Promise((resolve) => stream.on("close", resolve).destroy(error));
		assert.deepEqual(fs.readdirSync(`${file}.locks`), []);
	}
});

test("a signal ends a read in the middle of a page", async (t) => {
	const ends = '{"partitions":[{"partition":0,"watermark":2}]}', controller = new AbortController();
	const page = makePage([0, 1]);
	const server = http.createServer(({ url }, response) =>
		response.setHeader("Stream-Next-Offset", "end").end(url.includes("records") ? page : ends));
	const records = new Topic(await listen(t, server)).read({ ...patient, signal: controller.signal });
	await records.next();
	controller.abort("enough");
	await assert.rejects(records.next(), { name: "Unavailable", cause: "enough" });
});

test("only the first connection waits for a lookup", async (t) => {
	const topic = new Topic((await serveGateway(t)).url.replace("127.0.0.1", "broker.test"));
	const { mock } = t.mock.method(dns, "lookup", async () => [{ address: "127.0.0.1" }]);
	await Promise.all([topic.append("a", patient), topic.append("b", patient)]);
	assert.equal(mock.callCount(), 1);
	mock.mockImplementation(() => new Promise(() => {}));
	topic.close();
	await topic.append("c", patient);
	await assert.rejects(new Topic("http://broker.test/topics/t").append("a", { timeout: 500 }), /look up broker.test: timed/);
});

test("all connections of a topic share one TLS context", async (t) => {
	const controller = new AbortController(), { mock } = t.mock.method(tls, "createSecureContext");
	let count = 0;
	const server = net.createServer((socket) => ++count < 3 ? socket.destroy() : controller.abort());
	const topic = new Topic(await listen(t, server, "https"));
	await assert.rejects(topic.append("a", { ...patient, signal: controller.signal }));
	assert.equal(mock.callCount(), 1);
});

test("one object may have the options of a topic, its producer and a send", async (t) => {
	const { url, frames } = await serveGateway(t), options = { ...patient, key: "k", ack: "forced", file: "pos", since: "5m" };
	const producer = new Topic(url, options).producer(options);
	await producer.send("a", options);
	await producer.close(options);
	assert.deepEqual(frames, ["k", "a"]);
});

test("a warning that is too large for its own producer causes no further warning", async (t) => {
	const url = await listen(t, http.createServer((_, response) => response.writeHead(413).end()));
	let count = 0;
	const producer = new Topic(url, { warn: (text) => ++count < 3 && producer.send(text) }).producer();
	await producer.send("a");
	for (let i = 0; i < 3; i++) await producer.flush(patient).catch(() => {});
	assert.equal(count, 1);
});

test("a save gives another group no rights, and its error names the file", async (t) => {
	const topic = new Topic((await serveGateway(t)).url), file = `${makeDirectory(t)}/pos`;
	const handle = await fs.promises.open(file, "w"), methods = Object.getPrototypeOf(handle);
	await handle.chmod(0o664).finally(() => handle.close());
	const saveDespite = async (syscall) => {
		t.mock.method(methods, syscall, () => Promise.reject(Object.assign(new Error("failed"), { syscall })));
		fs.writeFileSync(file, "start\n");
		const follower = topic.follow({ file });
		for await (const batch of follower) if (batch.position === "end") follower.stop();
	};
	await saveDespite("chown");
	assert.equal(fs.statSync(file).mode & 0o777, 0o644);
	await assert.rejects(saveDespite("sync"), ({ message }) => message.includes(file));
});

test("a generator may reuse its buffer", async (t) => {
	const { url, frames } = await serveGateway(t), topic = new Topic(url);
	function* refill(...texts) {
		const buffer = Buffer.alloc(1);
		for (const text of texts) yield buffer.fill(text);
	}
	await topic.appendBatch(refill("a", "b"), patient);
	await topic.appendMany(refill("c", "d"), { ...patient, keys: refill("k", "l") });
	assert.equal(frames.join(""), "abkcld");
});

test("a late removal of a socket that did not listen yet frees no lock", async (t) => {
	const topic = new Topic((await serveGateway(t)).url), file = `${makeDirectory(t)}/pos`;
	const follow = () => topic.follow({ file })[Symbol.asyncIterator]();
	const { mock } = t.mock.method(net.Server.prototype, "listen"), first = follow();
	await first.next();
	fs.rmSync(mock.calls[0].arguments[0].path, { force: true });
	await assert.rejects(follow().next(), { code: "FILE_IN_USE" });
	await first.return();
});

test("an append that gets its connection too late says that it waited", async (t) => {
	const topic = new Topic((await serveGateway(t)).url), controller = new AbortController();
	const append = (options) => topic.append("a", options).catch(String);
	for (let i = 0; i < 32; i++) append({ ...patient, signal: controller.signal });
	const late = Array.from({ length: 40 }, () => append({ timeout: 1000 }));
	controller.abort();
	Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
	for (const text of await Promise.all(late)) assert.match(text, /^Unavailable: .*waiting for a connection/);
});

test("the first append of a burst that outlasts its timeout says that it waited, on a new or a kept connection", async (t) => {
	const topic = new Topic((await serveGateway(t)).url);
	for (let round = 0; round < 2; round++) {
		const first = topic.append("a", { timeout: 20 });
		Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30);
		await assert.rejects(first, /^Unavailable: .*waiting for a connection/);
		await topic.append("b", patient);
	}
});

// What keeps a program alive, how it ends, and the lock between processes.
import assert from "node:assert/strict";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import net from "node:net";
import test from "node:test";
import { Topic } from "../../../client/node/index.cjs";
import { listen, makeDirectory, serveGateway, start } from "./kit.mjs";

/** @type {Record<string, (t: import("node:test").TestContext) => Promise<void>>} */
const cases = {
	async "idle connections, timers and a lock keep no program alive"(t) {
		const { ended } = start(t, (await serveGateway(t)).url, `
			await topic.append("a", { timeout: 1e6 });
			await topic.follow({ file: __filename + ".pos" })[Symbol.asyncIterator]().next();
			const producer = topic.producer();
			await producer.send("b");
			await producer.flush({ timeout: Infinity });
			const list = () => process.getActiveResourcesInfo().filter((name) => !/Immediate|Pipe/.test(name));
			setImmediate(() => console.log(list()));
			process.on("exit", () => process.exitCode = process.listenerCount("beforeExit"));`);
		assert.deepEqual(await ended, { status: 0, stdout: "[]\n", stderr: "" });
	},

	async "a call without a timeout keeps the program alive through an outage"(t) {
		let count = 0;
		const server = http.createServer((_, response) => response.writeHead(++count < 3 ? 429 : 204).end());
		const { ended } = start(t, await listen(t, server), `
			const producer = topic.producer();
			await producer.send("a");
			process.once("beforeExit", () => console.log("idle"));
			await producer.flush({ timeout: Infinity });
			console.log("flushed");`);
		assert.equal((await ended).stdout, "flushed\nidle\n");
	},

	async "a program that ends without close first delivers"(t) {
		const { url, frames } = await serveGateway(t);
		const { ended } = start(t, url, 'topic.producer().send("a");');
		assert.deepEqual(await ended, { status: 0, stdout: "", stderr: "" });
		assert.deepEqual(frames, ["a"]);
	},

	async "a timer that keeps sending, but keeps no program alive, does not prevent the end"(t) {
		const server = http.createServer((request, response) => {
			request.resume();
			setTimeout(() => response.writeHead(204).end(), 300);
		});
		const { ended } = start(t, await listen(t, server), `
			const producer = topic.producer();
			await producer.send("a");
			setInterval(() => producer.send("tick").catch(() => {}), 1).unref();
			setTimeout(() => process.exit(9), 30_000).unref();`);
		assert.equal((await ended).status, 1);
	},

	async "a program ends and counts its loss although its upload stands still"(t) {
		const url = await listen(t, net.createServer({ pauseOnConnect: true }));
		const { ended } = start(t, url, "topic.producer().send(Buffer.alloc(8_000_000));");
		assert.match((await ended).stderr, /the program ends: .*records not acknowledged: 1\n$/);
	},

	async "stop in a signal handler ends the program with its position saved"(t) {
		const file = `${makeDirectory(t)}/events.pos`;
		const { child, ended } = start(t, (await serveGateway(t)).url, `
			const follower = topic.follow({ file: ${JSON.stringify(file)} });
			process.on("SIGTERM", () => follower.stop());
			for await (const batch of follower) console.log(batch.length);`);
		await once(child.stdout, "data");
		child.kill("SIGTERM");
		assert.deepEqual(await ended, { status: 0, stdout: "1\n", stderr: "" });
		assert.equal(fs.readFileSync(file, "utf8"), "end\n");
	},

	async "the lock holds through a link to the directory, and SIGKILL frees it"(t) {
		const { url } = await serveGateway(t), directory = makeDirectory(t);
		fs.symlinkSync(".", `${directory}/link`);
		const { child, ended } = start(t, url, `
			for await (const batch of topic.follow({ file: ${JSON.stringify(`${directory}/events.pos`)} }))
				await new Promise((resolve) => process.stdin.on("data", resolve) && console.log(batch.length));`);
		await once(child.stdout, "data");
		const follow = () => new Topic(url).follow({ file: `${directory}/link/events.pos` })[Symbol.asyncIterator]();
		await assert.rejects(follow().next(), /another follower uses/);
		child.kill("SIGKILL");
		await ended;
		const loop = follow();
		assert.equal((await loop.next()).value.position, "end");
		await loop.return();
	},

	async "one of three followers that start together gets the lock, also on a long path"(t) {
		const topic = new Topic((await serveGateway(t)).url), file = `${makeDirectory(t)}/${"x".repeat(200)}`;
		const loops = Array.from({ length: 3 }, () => topic.follow({ file })[Symbol.asyncIterator]());
		const results = await Promise.allSettled(loops.map((loop) => loop.next()));
		await Promise.all(loops.map((loop) => loop.return()));
		assert.deepEqual(results.map(({ status }) => status).sort(), ["fulfilled", "rejected", "rejected"]);
		assert.deepEqual(fs.readdirSync(`${file}.locks`), []);
	},

	async "only one worker of a cluster gets the lock"(t) {
		const { ended } = start(t, (await serveGateway(t)).url, `
			const cluster = require("node:cluster");
			if (cluster.isPrimary) {
				const reports = [1, 2].map(() => require("node:events").once(cluster.fork(), "message"));
				console.log((await Promise.all(reports)).map(([report]) => report).sort().join());
				cluster.disconnect();
			} else {
				const loop = topic.follow({ file: __filename + ".pos" })[Symbol.asyncIterator]();
				process.send(await loop.next().then(() => "follows", (error) => error.name));
			}`);
		assert.equal((await ended).stdout, "LogbrokerError,follows\n");
	},
};

// The cases mostly wait, so they run together.
test("processes", { concurrency: true }, (t) => Promise.all(Object.entries(cases).map(([name, play]) => t.test(name, play))));

test("the time in which a program is frozen is not the broker's silence", { concurrency: true }, async (t) => {
	const endings = { "in close": "const closing = producer.close(); freeze(); await closing;", "at the exit": "" };
	await Promise.all(Object.entries(endings).map(([name, ending]) => t.test(name, async () => {
		let requests = 0;
		const server = http.createServer((_, response) => response.writeHead(++requests > 2 ? 204 : 429).end());
		const url = await listen(t, server);
		const { ended } = start(t, url, `const producer = new Topic("${url}", { warn() {} }).producer();
			let ms = 5100;
			const freeze = () => ms = Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms) && 0;
			await producer.send("a");
			process.once("beforeExit", freeze);
			${ending}`);
		assert.deepEqual([await ended, requests], [{ status: 0, stdout: "", stderr: "" }, 3]);
	})));
});

for (const [name, loops] of [["a loop that awaits only send lets", 1], ["two such loops on one producer let", 2]]) {
	test(`${name} the records leave, and the signal handler run`, async (t) => {
		const { url, server } = await serveGateway(t), request = once(server, "request");
		const { child, ended } = start(t, url, `const producer = topic.producer();
			let isStopped = false, count = 0;
			process.on("SIGTERM", () => isStopped = true);
			await Promise.all(Array.from({ length: ${loops} }, async () => {
				while (!isStopped && count++ < 4000) {
					await producer.send("a");
					Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
				}
			}));
			console.log(isStopped && count < 4000);`);
		await request;
		child.kill("SIGTERM");
		assert.deepEqual(await ended, { status: 0, stdout: "true\n", stderr: "" });
	});
}

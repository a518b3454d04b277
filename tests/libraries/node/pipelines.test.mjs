// A reader waits for its producers before it saves.
import assert from "node:assert/strict";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import test from "node:test";
import { Topic } from "../../../client/node/index.cjs";
import { listen, makeDirectory, serveGateway, serveLog, start } from "./kit.mjs";

const quiet = { warn() {} }, until = "now", patient = { timeout: 60_000 };
const LATE = "the position is not saved, because a producer has not stored its records: .* not acknowledged: 1; .*detached";
// The clock and the timers run 100 times as fast, but only after a call of hurry().
const FAST_CLOCK = `let speed = 1, since = 0;
	const now = performance.now.bind(performance), timers = require("node:timers"), { setTimeout: realTimeout } = timers;
	const hurry = () => [speed, since] = [100, now()];
	performance.now = () => since + speed * (now() - since);
	timers.setTimeout = (work, ms) => realTimeout(work, ms / speed);`;

/** Each calls `work` with the reader for each record, and keeps its position in the file 0 of the directory. */
const readers = {
	run(topic, directory, options, work) {
		const consumer = topic.consumer(directory, options);
		return consumer.run(() => work(consumer));
	},
	runBatches(topic, directory, options, work) {
		const consumer = topic.consumer(directory, options);
		return consumer.runBatches((batch) => batch.map(() => work(consumer)));
	},
	async follow(topic, directory, options, work) {
		const follower = topic.follow({ ...options, file: `${directory}/0` });
		for await (const batch of follower) await Promise.all(batch.map(() => work(follower)));
	},
};

const isSaved = (directory) => /^(1:1:|0:1)/.test(fs.readFileSync(`${directory}/0`, "utf8"));
const serveSilence = (t) => listen(t, http.createServer(() => {}));
const serveRefusals = (t) => listen(t, http.createServer((_, response) => response.writeHead(413).end("too large")));

function makeProducer(t, url, options) {
	const producer = new Topic(url, quiet).producer(options);
	t.after(() => producer.close({ timeout: 0 }).catch(() => {}));
	return producer;
}

for (const [call, read] of Object.entries(readers)) {
	test(`${call} saves only after each producer has its acknowledgement`, async (t) => {
		const directory = makeDirectory(t), topic = new Topic(await serveLog(t, 1), quiet), seen = [];
		const url = await listen(t, http.createServer((_, response) => {
			seen.push(isSaved(directory));
			response.writeHead(204).end();
		}));
		// The second record of each producer waits for room.
		const producers = [1, 2].map(() => makeProducer(t, url, { bufferBytes: 1 }));
		await read(topic, directory, { until }, () => {
			for (const producer of [...producers, ...producers]) producer.send("copy", patient);
		});
		assert.deepEqual([seen, isSaved(directory)], [[false, false, false, false], true]);
	});

	test(`${call} fails without a save after a producer's loss, also if the program has caught it`, async (t) => {
		const directory = makeDirectory(t), topic = new Topic(await serveLog(t, 1), quiet);
		const message = /^the position is not saved, because a producer has lost a record: .*detached: true$/;
		const losses = [
			[serveRefusals, () => {}, { name: "Refused", status: 413 }],
			[serveRefusals, (producer) => producer.flush(patient), { name: "Refused", status: 413 }],
			[serveSilence, (producer) => producer.close({ timeout: 0 }), { name: "OutcomeUnknown" }],
		];
		for (const [serve, lose, error] of losses) {
			const producer = makeProducer(t, await serve(t));
			const work = () => producer.send("copy").then(() => lose(producer)).catch(() => {});
			await assert.rejects(read(topic, directory, { until }, work), { ...error, message });
			assert.equal(isSaved(directory), false);
		}
	});

	test(`${call} still fails if an earlier record is lost after its own`, async (t) => {
		const directory = makeDirectory(t), topic = new Topic(await serveLog(t, 1), quiet), url = await serveSilence(t);
		const earlier = makeProducer(t, url), own = makeProducer(t, url);
		await earlier.send("old");
		await assert.rejects(read(topic, directory, { until }, async () => {
			await own.send("new");
			for (const producer of [own, earlier]) await assert.rejects(producer.close({ timeout: 0 }));
		}), { name: "OutcomeUnknown", message: /^the position is not saved/ });
		assert.equal(isSaved(directory), false);
	});

	test(`${call} ignores detached producers, and those that took their records earlier`, async (t) => {
		const directory = makeDirectory(t), topic = new Topic(await serveLog(t, 1), quiet), url = await serveSilence(t);
		const earlier = [1, 2].map(() => makeProducer(t, url));
		const detached = [1, 2].map(() => makeProducer(t, url, { detached: true }));
		const healthy = makeProducer(t, (await serveGateway(t)).url);
		for (const producer of earlier) await producer.send("old");
		await read(topic, directory, { until }, async () => {
			for (const producer of [...detached, healthy]) await producer.send("new");
			// A detached producer numbers its records itself, and may be far ahead of the others.
			for (let i = 0; i < 1000; i++) await detached[0].send("new");
			for (const producer of [earlier[0], detached[0]]) await assert.rejects(producer.close({ timeout: 0 }));
		});
		assert.equal(isSaved(directory), true);
	});

	test(`${call} saves nothing if a send without await is refused`, async (t) => {
		const directory = makeDirectory(t);
		const { status, stderr } = await start(t, await serveLog(t, 1), `const producer = topic.producer();
			await ({ ${read} }).${call}(topic, "${directory}", { until: "now" }, () => void producer.send(""));`).ended;
		assert.match(stderr, /RangeError/);
		assert.deepEqual([status, isSaved(directory)], [1, false]);
	});

	/** Starts a program whose producer gets no answer. It prints how the reader has ended, and after how many seconds. */
	const startStalled = async (t, directory, options, work) => start(t, await serveLog(t, 1), `
		const producer = new Topic("${await serveSilence(t)}", { warn() {} }).producer();
		let began;
		const result = await ({ ${read} }).${call}(topic, "${directory}", ${options}, async (reader) => {
			await producer.send("copy");
			hurry();
			began = performance.now();
			${work}
		}).then(() => "stopped", String);
		console.log(JSON.stringify([result, (performance.now() - began) / 1000]));
		process.exit();`, FAST_CLOCK).ended;

	test(`${call} warns of a late producer, and stop ends the wait after 5 s without a save`, async (t) => {
		const directory = makeDirectory(t), { stdout, stderr } = await startStalled(t, directory, "{}", "reader.stop();");
		const [result, seconds] = JSON.parse(stdout);
		assert.deepEqual([result, seconds >= 5, isSaved(directory)], ["stopped", true, false]);
		assert.match(stderr, RegExp(LATE));
	});

	test(`${call} with until fails after 30 s without an acknowledgement`, async (t) => {
		const directory = makeDirectory(t), { stdout, stderr } = await startStalled(t, directory, '{ until: "now" }', "");
		const [result, seconds] = JSON.parse(stdout);
		assert.match(result, RegExp(`^Unavailable: ${LATE}`));
		const count = (text) => stderr.match(RegExp(text + LATE, "g"))?.length ?? 0;
		assert.deepEqual([seconds >= 30, count("logbroker: "), isSaved(directory)], [true, 2, false]);
		assert.equal(count("these records will come again at the next start: "), call === "follow" ? 0 : 1);
	});
}

test("a consumer advises no seek after a producer has dropped a record", async (t) => {
	for (const read of [readers.run, readers.runBatches]) {
		const warnings = [], topic = new Topic(await serveLog(t, 1), { warn: (text) => warnings.push(text) });
		const producer = makeProducer(t, await serveRefusals(t));
		await assert.rejects(read(topic, makeDirectory(t), { until }, () => producer.send("copy")), { status: 413 });
		assert.match(warnings.at(-1), /: these records will come again at the next start: .* has lost a record: /);
		assert.doesNotMatch(warnings.join(), /seek|limit/);
	}
});

test("a stopped reader still saves if its producer succeeds", async (t) => {
	const directory = makeDirectory(t), server = http.createServer(), producer = makeProducer(t, await listen(t, server));
	const consumer = new Topic(await serveLog(t, 1), quiet).consumer(directory);
	const run = consumer.run(() => producer.send("copy")), [, response] = await once(server, "request");
	consumer.stop();
	assert.equal(isSaved(directory), false);
	response.writeHead(204).end();
	await run;
	assert.equal(isSaved(directory), true);
});

test("a follower without a file does not wait", async (t) => {
	const producer = makeProducer(t, await serveSilence(t));
	for await (const batch of new Topic(await serveLog(t, 1)).follow({ until })) await producer.send(batch[0].data);
});

test("the wait skips the producer's linger", async (t) => {
	const { url, frames } = await serveGateway(t);
	const { ended } = start(t, await serveLog(t), `const producer = new Topic("${url}").producer();
		await topic.consumer(__dirname + "/copier", { until: "now" }).run(({ data }) => producer.send(data));
		process.exit();`, `const timers = require("node:timers"), { setTimeout: realTimeout } = timers;
		timers.setTimeout = (work, ms) => realTimeout(work, ms === 5 ? 1e6 : ms);`);
	assert.deepEqual([(await ended).status, frames], [0, ["a", "a", "a"]]);
});

test("detached must be a boolean", () => {
	assert.throws(() => new Topic("http://localhost/topics/events").producer({ detached: "false" }), TypeError);
});

// The batches of consumers and followers: a position moves only for finished work.
import assert from "node:assert/strict";
import fs from "node:fs";
import test from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Topic } from "../../../client/node/index.cjs";
import { makeDirectory, readPlace, serveLog } from "./kit.mjs";

const METHODS = ["forEach", "filter", "some", "every", "find", "findIndex", "findLast", "findLastIndex"];
const quiet = { warn() {} };
const listPlaces = (batch) => batch.map(({ partition, offset }) => `${partition}:${offset}`).join(" ");
const readOffsets = (directory) => [0, 1].map((partition) => parseInt(readPlace(directory, partition)));

/** Each gives the first batch of three records to `work`, with a function that stops. It returns the saved offset. */
const readers = {
	async consumer(t, work) {
		const directory = makeDirectory(t);
		const consumer = new Topic(await serveLog(t), quiet).consumer(directory, { until: "now" });
		await consumer.runBatches((batch) => void work(batch, () => consumer.stop()));
		return parseInt(readPlace(directory));
	},
	async follower(t, work) {
		const file = `${makeDirectory(t)}/pos`;
		const follower = new Topic(await serveLog(t), quiet).follow({ file, until: "now" });
		for await (const batch of follower) work(batch, () => follower.stop());
		return parseInt(fs.readFileSync(file, "utf8").slice(2));
	},
};

test("a batch mixes partitions up to its limit, and they are saved after the function", async (t) => {
	const directory = makeDirectory(t), seen = [], topic = new Topic(await serveLog(t, 3, { partitions: 2 }), quiet);
	await topic.consumer(directory, { until: "now" }).runBatches(async (batch) => {
		await nextTurn();
		seen.push([listPlaces(batch), readOffsets(directory)]);
		Object.assign(batch.pop(), { offset: 7, data: "changed" });
	}, { limit: 4 });
	assert.deepEqual(seen, [["0:0 0:1 0:2 1:0", [0, 0]], ["1:1 1:2", [3, 1]]]);
	assert.equal(readPlace(directory, 1), "3:1:c1d04330");
});

test("a batch has 500 records by default, ends at until, and follows run in the same directory", async (t) => {
	const directory = makeDirectory(t), sizes = [], topic = new Topic(await serveLog(t, 600, { later: 5 }), quiet);
	const consumer = topic.consumer(directory);
	await consumer.run(() => consumer.stop());
	await assert.rejects(consumer.runBatches(() => {}), /only once/);
	await topic.consumer(directory, { until: "now" }).runBatches((batch) => sizes.push(batch.length));
	assert.deepEqual([sizes, readPlace(directory)], [[500, 99], "600:1:c1d04330"]);
});

test("an error saves nothing of its batch, and only a batch of one record gets a seek command", async (t) => {
	const directory = makeDirectory(t), failure = new Error("bad record"), warnings = [];
	const topic = new Topic(await serveLog(t), { warn: (text) => warnings.push(text) });
	const work = (batch) => assert.ok(batch.every(({ offset }) => offset !== 1), failure);
	await assert.rejects(topic.consumer(directory).runBatches(work), (error) => error === failure);
	assert.equal(readPlace(directory), "0");
	assert.match(warnings.at(-1), /: the function failed in a batch, which will come again; [^;]* run with limit: 1$/);
	await assert.rejects(topic.consumer(directory).runBatches(work, { limit: 1 }), (error) => error === failure);
	assert.match(warnings.at(-1), /failed at offset 1 in partition 0; .* logbroker seek .* events\/0 --to 2$/);
});

test("a batch is not handed out after an edit of its file, or if its page leaves out a record", async (t) => {
	const directory = makeDirectory(t), edits = [
		[(page) => page.subarray(21), /not from a topic/],
		[(page) => Buffer.concat([page.subarray(0, 21), page.subarray(42)]), /not from a topic/],
		[(page) => fs.writeFileSync(`${directory}/0`, "2") ?? page, /was changed while/],
	];
	for (const [edit, message] of edits) {
		const consumer = new Topic(await serveLog(t, 3, { edit }), quiet).consumer(directory);
		await assert.rejects(consumer.runBatches(() => assert.fail("handled")), message);
	}
});

test("runBatches refuses bad arguments", async () => {
	const consumer = new Topic("http://localhost/topics/events").consumer("unused", { signal: AbortSignal.abort() });
	const work = () => {};
	for (const values of [[], [function* () {}], [work, 10], [work, { limit: 0 }], [work, { linger: 5 }]])
		await assert.rejects(consumer.runBatches(...values), { name: /^(Type|Range)Error$/ });
});

for (const call of ["run", "runBatches"]) {
	test(`${call} awaits all promises of a returned array, also after one has failed`, async (t) => {
		const directory = makeDirectory(t), topic = new Topic(await serveLog(t), quiet), slow = Promise.withResolvers();
		const called = Promise.withResolvers(), failure = new Error("bad record");
		const run = topic.consumer(directory, { until: "now" })[call](() => {
			called.resolve();
			return [Promise.reject(failure), slow.promise];
		});
		await Promise.race([called.promise, run]);
		await nextTurn();
		assert.equal(fs.readdirSync(`${directory}/locks/0.locks`).length, 1);
		slow.resolve();
		await assert.rejects(run, (error) => error === failure);
		assert.equal(readPlace(directory), "0");
	});

	test(`${call} awaits each returned thenable once, also in a nested array`, async (t) => {
		const directory = makeDirectory(t), topic = new Topic(await serveLog(t, 1), quiet), saves = [];
		const query = { then: (resolve) => nextTurn().then(() => resolve(saves.push(readPlace(directory)))) };
		await topic.consumer(directory, { until: "now" })[call](() => [query, [query], Promise.resolve([query])]);
		assert.deepEqual(saves, ["0", "0", "0"]);
	});

	test(`${call} refuses a returned iterator, whose work has not run`, async (t) => {
		const directory = makeDirectory(t), topic = new Topic(await serveLog(t), quiet);
		for (const lazy of [[1].values().map(String), (async function* () {})()])
			await assert.rejects(topic.consumer(directory, { until: "now" })[call](() => lazy), /returned an iterator/);
		assert.equal(readPlace(directory), "0");
	});
}

test("a function that leaves its work unfinished gets no advice to step over a record", async (t) => {
	const warnings = [], topic = new Topic(await serveLog(t, 1), { warn: (text) => warnings.push(text) });
	for (const work of [(batch) => batch.values(), (batch) => batch.forEach(async () => {})])
		await assert.rejects(topic.consumer(makeDirectory(t), { until: "now" }).runBatches(work), TypeError);
	assert.doesNotMatch(warnings.join(), /step over/);
});

for (const [reader, read] of Object.entries(readers)) {
	test(`the batch of a ${reader} refuses a callback that returns a promise`, async (t) => {
		await read(t, (batch) => {
			for (const name of METHODS) {
				const refusal = { name: "TypeError", message: RegExp(`^${name} does not wait`) };
				assert.throws(() => batch[name](async () => {}), refusal);
				if (name in Iterator.prototype)
					assert.throws(() => [...batch.values()[name](async () => {})], refusal);
			}
		});
	});

	test(`a ${reader} saves no batch whose loop has ended early after stop`, async (t) => {
		const isLast = ({ offset }) => offset === 2, loops = [
			(batch) => batch[Symbol.iterator]().next(),
			(batch) => batch.entries().next(),
			(batch) => batch.keys().next(),
			(batch) => batch.some(isLast),
			(batch) => batch.every((record) => !isLast(record)),
			(batch) => batch.find(isLast),
			(batch) => batch.findIndex(isLast),
			(batch) => batch.findLast(isLast),
			(batch) => batch.findLastIndex(isLast),
			(batch) => batch.values().some(isLast),
			(batch) => assert.throws(() => batch.forEach(() => assert.fail())),
		];
		for (const loop of loops) assert.equal(await read(t, (batch, stop) => [stop(), loop(batch)]), 0, String(loop));
	});

	test(`a ${reader} saves after whole loops and stop, and after a search without stop`, async (t) => {
		const isBad = () => false;
		assert.equal(await read(t, (batch, stop) => {
			stop();
			batch.forEach(function (record, i, all) { assert.deepEqual([this, all[i]], [isBad, record]); }, isBad);
			assert.deepEqual([batch.some(isBad), batch.every(Boolean), batch.findIndex(isBad)], [false, true, -1]);
			assert.deepEqual(batch.filter(Boolean), batch.values().filter(Boolean).toArray());
		}), 3);
		assert.equal(await read(t, (batch) => assert.equal(batch.find(Boolean), batch[0])), 3);
	});
}

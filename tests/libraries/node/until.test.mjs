// A reader with `until` ends normally only at its ends, or after `stop`.
import assert from "node:assert/strict";
import test from "node:test";
import { Topic } from "../../../client/node/index.cjs";
import { makeDirectory, serveLog, start } from "./kit.mjs";

/** Each calls `work` with the offset of each record, and with the reader. */
const readers = {
	run(topic, path, options, work) {
		const consumer = topic.consumer(path, options);
		return consumer.run(({ offset }) => work(offset, consumer));
	},
	runBatches(topic, path, options, work) {
		const consumer = topic.consumer(path, options);
		return consumer.runBatches((batch) => work(batch[0].offset, consumer), { limit: 1 });
	},
	async follow(topic, path, options, work) {
		const follower = topic.follow({ ...options, file: `${path}/pos`, limit: 1 });
		for await (const batch of follower) work(batch[0].offset, follower);
	},
};

for (const [call, read] of Object.entries(readers)) {
	test(`${call} fails if its signal comes before the ends, and keeps the finished work`, async (t) => {
		const topic = new Topic(await serveLog(t), { warn() {} }), path = makeDirectory(t), seen = [];
		const cut = { name: "Unavailable", message: /: the signal came before the time of until$/, cause: "reason" };
		await assert.rejects(read(topic, path, { until: "now", signal: AbortSignal.abort("reason") }, assert.fail), cut);
		for (const isLast of [false, false, true]) {
			const controller = new AbortController();
			const run = read(topic, path, { until: "now", signal: controller.signal }, (offset) => {
				seen.push(offset);
				controller.abort("reason");
			});
			await (isLast ? run : assert.rejects(run, cut));
		}
		assert.deepEqual(seen, [0, 1, 2]);
	});

	test(`${call} ends silently after stop, and after a signal without until`, async (t) => {
		const topic = new Topic(await serveLog(t), { warn() {} });
		for (const until of ["now", undefined]) {
			const controller = new AbortController();
			await read(topic, makeDirectory(t), { until, signal: controller.signal }, (_, reader) => {
				if (until) reader.stop();
				controller.abort();
			});
		}
	});

	test(`${call} does not count the time in which the program was frozen`, async (t) => {
		let requests = 0;
		const url = await serveLog(t, 1, { isDown: () => ++requests <= 2 });
		const { ended } = start(t, url, `const frozen = new Topic("${url}", { warn: () => skew += 60_000 });
			await ({ ${read} }).${call}(frozen, __dirname, { until: "now" }, (offset) => console.log(offset));`,
		"let skew = 0; const now = performance.now.bind(performance); performance.now = () => now() + skew;");
		assert.deepEqual(await ended, { status: 0, stdout: "0\n", stderr: "" });
	});
}

test("a follower fails if its signal makes the program leave the last batch", async (t) => {
	const controller = new AbortController(), topic = new Topic(await serveLog(t));
	await assert.rejects(async () => {
		for await (const batch of topic.follow({ until: "now", signal: controller.signal }))
			batch.some(() => controller.abort() ?? true);
	}, /the signal came before/);
});

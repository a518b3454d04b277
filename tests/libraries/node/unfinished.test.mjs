// A consumer waits for the appends that its function has left unfinished, and for the promises in its result.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import test from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { listen, start } from "./kit.mjs";
import { Topic, makeScene, pass, serveOutage, waitFor } from "./scene.mjs";

const AGAIN = /these records will come again at the next start: \S+ 403 answer\n/;
const until = "now";

/** Each appends one record for each of a batch, and does not wait. */
const forgetters = {
	"a forgotten await"(out, batch) {
		for (const { data } of batch) out.append(data);
	},
	"forEach with an async callback"(out, batch) {
		[...batch].forEach(async ({ data }) => await out.append(data));
	},
	"a helper that awaits others before its append"(out, batch) {
		[...batch].forEach(async ({ data }) => {
			for (let step = 0; step < 20; step++) await step;
			await out.append(data);
		});
	},
	"an async function that is not awaited"(out, batch) {
		(async () => {
			for (const { data } of batch) await out.appendMany([data]);
		})();
	},
};

/** Runs a consumer in a program of its own, where an unhandled rejection is fatal. It prints how the run has ended. */
const startProgram = (t, scene, url, work) => start(t, scene.url, `const out = new Topic("${url}");
	const consumer = topic.consumer("${scene.directory}", { until: "now" });
	console.log(await consumer.runBatches((batch) => ${work}).then(() => "ended", ({ name }) => name));`).ended;

test("run also waits for an append that begins a few promises after the function's end", async (t) => {
	const scene = await makeScene(t, ["down"]);
	scene.start((record) => forgetters["a helper that awaits others before its append"](scene.out, [record]));
	await scene.see();
	assert.equal(scene.isSaved(), false);
	scene.post = ["ok"];
	assert.equal(await scene.ended, "ended");
});

for (const [name, forget] of Object.entries(forgetters)) {
	const work = `({ ${forget} })["${name}"](out, batch)`;

	test(`after ${name}, the consumer saves only when the outage is over and all is stored`, async (t) => {
		const scene = await makeScene(t, ["down"], { end: 3 }), saves = [];
		scene.start((batch) => forget(scene.out, batch), { method: "runBatches" });
		await scene.see();
		assert.equal(scene.isSaved(), false);
		await pass(10_000);
		scene.post = [(response) => {
			saves.push(scene.isSaved());
			response.writeHead(204, { "Logbroker-Partition": 0, "Logbroker-First-Offset": 7 }).end();
		}];
		assert.deepEqual([await scene.ended, saves, scene.calls], ["ended", [false, false, false], 1]);
	});

	test(`after ${name}, a refusal prevents the save, with one warning`, async (t) => {
		const scene = await makeScene(t, [403], { end: 3 });
		const { status, stdout, stderr } = await startProgram(t, scene, scene.outUrl, work);
		// The library cannot handle the promise of the program's own async function.
		assert.deepEqual([status, stdout], name === "a forgotten await" ? [0, "Refused\n"] : [1, ""]);
		assert.deepEqual([scene.isSaved(), stderr.split(AGAIN).length, /seek|limit/.test(stderr)], [false, 2, false]);
	});

	test(`after ${name}, an unhandled error of another gateway ends the program before the save`, async (t) => {
		const scene = await makeScene(t, ["ok"], { end: 3 }), other = await makeScene(t, [403]);
		const { status, stderr } = await startProgram(t, scene, other.outUrl, work);
		assert.match(stderr, /Refused: \S+ 403 answer/);
		assert.deepEqual([status, scene.isSaved()], [1, false]);
	});
}

test("a forgotten append that fails before the function returns stays an unhandled rejection", async (t) => {
	const scene = await makeScene(t, [403]), works = [
		['void out.append("")', /RangeError/],
		['void out.append("a", { partition: -1 })', /RangeError/],
		['new Promise((resolve) => [out.append("a"), setTimeout(resolve, 20_000)])', /Refused/],
	];
	for (const [work, error] of works) {
		const { status, stderr } = await startProgram(t, scene, scene.outUrl, work);
		assert.match(stderr, error);
		assert.deepEqual([status, scene.isSaved()], [1, false]);
	}
});

test("a handler does not hide the failure of an unfinished append to the same gateway", async (t) => {
	const scene = await makeScene(t, [413]);
	assert.equal((await scene.start(() => void scene.out.append("a").catch(() => {}))).status, 413);
	assert.equal(scene.isSaved(), false);
	assert.match(scene.warnings.join("\n"), /^these records will come again at the next start: \S+ 413 answer$/);
});

test("an error that the function has awaited and caught is its own business", async (t) => {
	const scene = await makeScene(t, [413]);
	assert.equal(await scene.start(() => scene.out.append("a").catch(() => {})), "ended");
	assert.deepEqual([scene.isSaved(), scene.warnings], [true, []]);
});

test("stop ends the wait for forgotten appends without an unhandled rejection", async (t) => {
	for (const awaitsOne of [false, true]) {
		const scene = await makeScene(t, ["down"]);
		scene.start(async () => {
			scene.out.append("a");
			if (awaitsOne) await scene.out.append("b");
		});
		await scene.see();
		scene.consumer.stop();
		await scene.finish();
		assert.deepEqual([scene.result, scene.isSaved()], ["ended", false]);
	}
});

test("a forgotten send waits for room through an outage", async (t) => {
	const scene = await makeScene(t, ["down"]), producer = scene.out.producer({ bufferBytes: 1 });
	scene.start(() => ["a", "b"].forEach((text) => void producer.send(text)));
	await scene.see();
	await pass(9000);
	scene.post = ["ok"];
	await scene.finish();
	assert.deepEqual([scene.result, scene.isSaved(), scene.requests.at(-1)], ["ended", true, "b"]);
});

test("a send that yields to the event loop does not hide the later sends of a forgotten helper", async (t) => {
	for (const method of ["run", "runBatches"]) {
		const saves = [], scene = await makeScene(t, [(response) => {
			saves.push(scene.isSaved());
			response.writeHead(204).end();
		}]);
		const producer = scene.out.producer();
		const helper = async () => {
			await producer.send("a");
			await producer.send("b");
		};
		await pass(100); // The next send yields.
		assert.equal(await scene.start(() => void helper(), { method }), "ended");
		await producer.close();
		assert.deepEqual(new Set(saves), new Set([false]));
	}
});

test("the consumer waits for a healthy second gateway", async (t) => {
	const scene = await makeScene(t, ["ok"]), saves = [];
	const other = await makeScene(t, [(response) => response.writeHead(204).end(void saves.push(scene.isSaved()))]);
	await scene.start(() => void other.out.appendMany(["a"]));
	assert.deepEqual([saves, scene.isSaved()], [[false], true]);
});

test("a logging handler for an absent second broker delays the consumer only once", async (t) => {
	const scene = await makeScene(t, ["ok"], { end: 50 }), { url, requests } = await serveOutage(t), logs = new Topic(url);
	let failures = 0;
	scene.start(() => void logs.append("log").catch(() => failures++));
	await waitFor(() => requests.length > 0);
	assert.equal(scene.calls, 1);
	await pass(() => failures > 0);
	assert.deepEqual([await scene.ended, scene.isSaved(), scene.warnings], ["ended", true, []]);
	await pass(() => failures === 50);
});

test("the consumer does not wait for a web server's appends, nor for one with a timeout", async (t) => {
	const scene = await makeScene(t, ["hang"]), appends = [];
	const server = http.createServer(() => appends.push(scene.out.append("web").catch(({ name }) => name)));
	const url = await listen(t, server);
	const result = await scene.start(async () => {
		http.get(url).on("error", () => {});
		await once(server, "request");
		appends.push(scene.out.append("own", { timeout: 60_000 }).catch(({ name }) => name));
		await scene.see(2);
	});
	assert.deepEqual([result, scene.isSaved()], ["ended", true]);
	assert.equal(await Promise.race([...appends, nextTurn("waiting")]), "waiting");
	await pass(61_000, 1000);
	assert.deepEqual(await Promise.all(appends), ["OutcomeUnknown", "OutcomeUnknown"]);
});

test("a follower does not wait for appends", async (t) => {
	const scene = await makeScene(t, ["hang"]);
	let append;
	for await (const batch of new Topic(scene.url, { warn() {} }).follow({ file: `${scene.directory}/pos`, until }))
		append = scene.out.append(batch[0].data).catch(({ name }) => name);
	assert.equal(await Promise.race([append, nextTurn("waiting")]), "waiting");
	await pass(6000);
});

const results = {
	"a Set": (promise) => new Set([1, promise]),
	"the keys of a Map": (promise) => new Map([[promise, 1]]),
	"the values of a Map": (promise) => new Map([[1, [promise]]]),
	"a plain object": (promise) => ({ id: 1, promise }),
	"an object without a prototype": (promise) => Object.assign(Object.create(null), { promise }),
	"an object in an array": (promise) => [Promise.resolve({ promise })],
	"a large Set": (promise) => new Set([...Array(100).keys(), promise]),
	"a Set that contains itself"(promise) {
		const set = new Set([promise]);
		return set.add(set).add(Promise.resolve(set));
	},
};
for (const [name, wrap] of Object.entries(results)) {
	test(`the consumer awaits a promise in ${name}`, async (t) => {
		for (const method of ["run", "runBatches"]) {
			const scene = await makeScene(t, ["ok"]), failure = new Error("bad record");
			const late = { then: (_, reject) => nextTurn(failure).then(reject) };
			assert.equal(await scene.start(() => wrap(late), { method }), failure);
			assert.equal(scene.isSaved(), false);
		}
	});
}

test("the consumer looks only one level into an object, and not into an instance", async (t) => {
	const promise = new Promise(() => {}), scene = await makeScene(t, ["ok"]);
	const result = [{ inner: { promise }, list: [promise], rows: [1].values() }, Object.assign(new Date(), { promise })];
	assert.equal(await scene.start(() => result), "ended");
});

test("a growing Map that the function returns is not searched after each record", async (t) => {
	const scene = await makeScene(t, ["ok"], { end: 300 }), cache = new Map();
	let looks = 0;
	cache.set("probe", { get then() { return void looks++; } });
	assert.equal(await scene.start(({ offset }) => cache.set(offset, "a"), { until }), "ended");
	assert.ok(looks < 100, `${looks} looks`);
});

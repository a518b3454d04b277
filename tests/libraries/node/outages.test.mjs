// An append of a consumer's function waits through an outage of the consumer's gateway.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import test from "node:test";
import { makeDirectory } from "./kit.mjs";
import { Topic, makeScene, now, pass, serveOutage, waitFor } from "./scene.mjs";

const AGAIN = "these records will come again at the next start: ";
const refuse = (response) => response.writeHead(503, { "Logbroker-Stored": "no" }).end();
const succeed = (response) => response.writeHead(204).end();
const listRepeats = ({ warnings }) => warnings.filter((text) => !/retrying$|answers again$/.test(text));

/** The run has saved nothing, and has warned only once that the records come again. */
function checkAbandoned(scene, error = /./) {
	const [warning, ...others] = listRepeats(scene);
	assert.deepEqual([scene.isSaved(), scene.calls, warning?.slice(0, AGAIN.length), others], [false, 1, AGAIN, []]);
	assert.match(warning, error);
}

/** A busy machine adds real time to the hurried clock, so the upper bound only tells the limits apart. */
const checkSeconds = (seconds, least) => assert.ok(seconds >= least && seconds < least + 20, `${seconds} s`);

const appends = {
	append: (out) => out.append("a"),
	appendBatch: (out) => out.appendBatch(["a", "b"], { timeout: undefined, signal: null }),
	appendMany: (out) => out.appendMany(["a", "b"]),
};
const producerWaits = {
	async send(producer) {
		await producer.send("a");
		await producer.send("b");
	},
	flush: (producer) => producer.send("a").then(() => producer.flush()),
	close: (producer) => producer.send("a").then(() => producer.close()),
};

function makeProducer(t, topic, options) {
	const producer = topic.producer({ bufferBytes: 1, ...options });
	t.after(() => producer.close({ timeout: 0 }).catch(() => {}));
	return producer;
}

for (const [name, append] of Object.entries(appends)) {
	test(`${name} outlasts an outage of a minute, and the function runs once`, async (t) => {
		const scene = await makeScene(t, ["down"]);
		scene.start(() => append(scene.out), { method: name === "append" ? "run" : "runBatches" });
		await scene.see();
		await pass(60_000);
		scene.post = ["ok"];
		await scene.finish();
		assert.deepEqual([scene.result, scene.calls, scene.isSaved(), scene.outWarnings], ["ended", 1, true, []]);
		assert.ok(!scene.requests.includes("GET"));
	});
}

test("many appends give the consumer one warning in 10 s, and one at the end", async (t) => {
	const scene = await makeScene(t, ["down"], { end: 5 }), times = [], { warn } = scene;
	scene.warn = (text) => text.endsWith("retrying") ? times.push(now()) && warn(text) : warn(text);
	scene.start((batch) => batch.map(() => new Topic(scene.outUrl).append("a")), { method: "runBatches" });
	await scene.see();
	await pass(() => times.length === 3 || scene.result);
	scene.post = ["ok"];
	await scene.finish();
	assert.deepEqual(scene.warnings, [...Array(3).fill("503 down; retrying"), "the gateway answers again"]);
	assert.ok(times[1] - times[0] > 9900 && times[2] - times[1] > 9900, `${times}`);
});

test("appends that succeed beside a closed partition cause no flood of warnings", async (t) => {
	const scene = await makeScene(t, ["down", "ok", "down", "ok", "down", "ok"], { end: 3 }), began = now();
	assert.equal(await scene.start(() => scene.out.append("a")), "ended");
	assert.ok(scene.warnings.length >= 2 && scene.warnings.length <= 2 + (now() - began) / 5000, `${scene.warnings}`);
});

// The answers to the POSTs and GETs, the requests that follow from them, and the end of the run.
const resends = {
	"an unknown outcome is sent again after a GET": [["lost", "ok"], [200], "a GET a", /^ended$/],
	"a refused GET is an answer": [["lost", "ok"], [403], "a GET a", /^ended$/],
	"a proxy's errors use up no tries": [[502, "ok"], [502, "lost", 503, 504, 502, 200], `a ${"GET ".repeat(6)}a`, /^ended$/],
	"the fourth try may succeed": [["lost", "lost", "lost", "ok"], [200], "a GET a GET a GET a", /^ended$/],
	"the fourth unknown outcome is the last": [["lost"], [200], "a GET a GET a GET a", /^OutcomeUnknown: [^;]*; [^;]*stored$/],
	"a refusal fails at once": [["down", 403], [200], "a a", /^Refused: .* 403 answer$/],
	"a refusal after an unknown outcome says that the append may be stored":
		[["lost", 400], [200], "a GET a", /^OutcomeUnknown: .* 400 answer; the append may be stored$/],
};
for (const [name, [post, get, requests, result]] of Object.entries(resends)) {
	test(name, async (t) => {
		const scene = await makeScene(t, post, { get });
		scene.start(() => scene.out.append("a"));
		await scene.see();
		await scene.finish();
		assert.match(String(scene.result), result);
		assert.equal(scene.requests.join(" "), requests);
		if (scene.result !== "ended") checkAbandoned(scene);
	});
}

test("an append with expect waits for an outage, but is never sent twice", async (t) => {
	const scene = await makeScene(t, ["down"]);
	scene.start(() => scene.out.append("a", { partition: 0, expect: 7 }));
	await scene.see();
	await pass(10_000);
	scene.post = ["lost", "ok"];
	await scene.finish();
	assert.deepEqual([scene.result.name, scene.requests.includes("GET")], ["OutcomeUnknown", false]);
});

test("an append waits for a slow answer without a second request", async (t) => {
	let held;
	const scene = await makeScene(t, [(response) => held = response]);
	scene.start(() => scene.out.append("a"));
	await scene.see();
	await pass(20_000);
	held.writeHead(204, { "Logbroker-Partition": 0, "Logbroker-First-Offset": 7 }).end();
	assert.deepEqual([await scene.ended, scene.requests], ["ended", ["a"]]);
});

test("an append takes 40 s of silence for an unknown outcome", async (t) => {
	const scene = await makeScene(t, ["hang", "ok"]), { mock } = t.mock.method(net.Socket.prototype, "setTimeout");
	scene.start(() => scene.out.append("a"));
	await scene.see();
	// The hurried clock does not reach the timers of sockets.
	const last = mock.calls.findLast((call) => call.this.remotePort === Number(new URL(scene.url).port));
	assert.deepEqual(last.arguments, [40_000]);
	last.this.emit("timeout");
	assert.deepEqual([await scene.ended, scene.requests], ["ended", ["a", "GET", "a"]]);
});

const ownLimits = {
	"a timeout": { timeout: 60_000 },
	"a timeout of Infinity": { timeout: Infinity },
	"a signal": { signal: new AbortController().signal },
};
for (const [name, options] of Object.entries(ownLimits)) {
	test(`an append with ${name} is never sent twice`, async (t) => {
		const scene = await makeScene(t, ["lost", "ok"]);
		assert.equal((await scene.start(() => scene.out.append("a", options))).name, "OutcomeUnknown");
		assert.deepEqual(scene.requests, ["a"]);
	});
}

/** Each returns a topic that an append in the function reaches without waiting for the consumer. */
const others = {
	"another port": async (t) => new Topic((await serveOutage(t)).url),
	"another path prefix": (_, scene) => new Topic(scene.outUrl.replace("/topics", "/second/topics")),
	"another socket": (t, scene) => new Topic(scene.outUrl, { socket: `${makeDirectory(t)}/absent` }),
};
for (const [name, makeTopic] of Object.entries(others)) {
	test(`an append to ${name} keeps its 5 s, and a caught error is saved`, async (t) => {
		const scene = await makeScene(t, ["down"]), topic = await makeTopic(t, scene);
		scene.start(() => topic.append("a").catch(() => {}));
		await waitFor(() => scene.calls > 0);
		checkSeconds(await scene.finish(), 0);
		assert.deepEqual([scene.result, scene.isSaved(), scene.warnings], ["ended", true, []]);
	});
}

test("the same socket is the same gateway, whatever the host", async (t) => {
	const scene = await makeScene(t, ["lost", "ok"]), socket = `${makeDirectory(t)}/gateway`;
	const server = http.createServer((request, response) => request.pipe(
		http.request(new URL(request.url, scene.url), request.method === "POST" ? { method: "POST" } : {}, (answer) =>
			answer.pipe(response.writeHead(answer.statusCode, answer.headers))).on("error", () => response.destroy())));
	await once(server.listen(socket), "listening");
	t.after(() => server.close().closeAllConnections());
	const out = new Topic("http://one/topics/out", { socket });
	await new Topic("http://two/topics/events", { socket, warn() {} }).consumer(scene.directory, { until: "now" })
		.run(() => out.append("a"));
	assert.deepEqual(scene.requests, ["a", "GET", "a"]);
});

// The answers of the gateway, and the error that the append gives up with. It may do so during a request.
const outages = {
	"a 503": [["down"], [200], /^(Unavailable: .* 503 down|OutcomeUnknown: .* timed out; .*)$/],
	"a hanging request": [["hang"], [200], /^OutcomeUnknown: .* timed out; the append may be stored$/],
	"an unknown outcome": [["lost"], [503, "hang"], /^OutcomeUnknown: .* 503 answer; the append may be stored$/],
};
for (const [name, [post, get, message]] of Object.entries(outages)) {
	for (const isCaught of [false, true]) {
		const start = async (t, options) => {
			const scene = await makeScene(t, post, { get: [...get] });
			scene.start(() => {
				scene.began = now();
				return scene.out.append("a").catch((error) => {
					scene.error = error;
					if (!isCaught) throw new Error("cannot copy", { cause: error });
				});
			}, options);
			await scene.see();
			if (post[0] === "lost") await scene.see(3);
			return scene;
		}, how = isCaught ? "although the function catches the error" : "and the function wraps the error";

		test(`stop ends the wait after ${name} in 5 s without a save, ${how}`, async (t) => {
			const scene = await start(t);
			await pass(8000);
			scene.consumer.stop();
			checkSeconds(await scene.finish(), 5);
			assert.equal(scene.result, "ended");
			assert.match(String(scene.error), message);
			checkAbandoned(scene);
		});

		test(`until ends the wait after ${name} in 30 s without a save, ${how}`, async (t) => {
			const scene = await start(t, { until: "now" });
			await scene.finish();
			checkSeconds((now() - scene.began) / 1000, 30);
			assert.equal(scene.result, scene.error);
			assert.match(String(scene.error), message);
			checkAbandoned(scene);
		});
	}
}

test("the signal ends the wait too, and fails a run with until", async (t) => {
	for (const [until, result] of [[undefined, /^ended$/], ["now", /the signal came before the time of until$/]]) {
		const scene = await makeScene(t, ["down"]), controller = new AbortController();
		scene.start(() => scene.out.append("a"), { until, signal: controller.signal });
		await scene.see();
		controller.abort();
		checkSeconds(await scene.finish(), 5);
		assert.match(String(scene.result), result);
		checkAbandoned(scene);
	}
});

test("stop interrupts the wait for a connection, and later appends make no request", async (t) => {
	const scene = await makeScene(t, ["hang"]), append = () => scene.out.append("a").catch(({ name }) => name);
	let names;
	scene.start(async () => names = [...await Promise.all(Array.from({ length: 33 }, append)), await append()]);
	await scene.see(32);
	scene.consumer.stop();
	await scene.finish();
	assert.deepEqual(names, [...Array(32).fill("OutcomeUnknown"), "Unavailable", "Unavailable"]);
	assert.deepEqual([scene.result, scene.requests.length], ["ended", 32]);
	checkAbandoned(scene);
});

test("another error of an abandoned function is not swallowed", async (t) => {
	const scene = await makeScene(t, ["down"]), bug = new Error("bug");
	scene.start(() => scene.out.append("a").catch(() => Promise.reject(bug)));
	await scene.see();
	scene.consumer.stop();
	await scene.finish();
	assert.equal(scene.result, bug);
	checkAbandoned(scene);
});

/** Stops if there is no `until`, and makes 20 appends in turn. Each gets `answer` for 2 s, and then succeeds. */
async function appendSlowly(t, answer, options = {}) {
	let due;
	const scene = await makeScene(t, [(response) => now() >= due ? succeed(response) : answer(response, due)]);
	scene.start(async () => {
		if (!options.until) scene.consumer.stop();
		for (let i = 0; i < 20; i++) {
			due = now() + 2000;
			await scene.out.appendMany(["a"]);
		}
	}, options);
	// The clock waits for each request, so that a busy machine does not make one late.
	for (let count = 0; !scene.result; count = scene.requests.length) {
		await waitFor(() => scene.requests.length > count || scene.result);
		await pass(() => now() >= due);
	}
	return scene;
}

const delay = (response, due) => waitFor(() => now() >= due).then(() => succeed(response));

test("after stop, a slow function whose appends succeed is saved", async (t) => {
	const scene = await appendSlowly(t, delay);
	assert.deepEqual([scene.result, scene.isSaved(), scene.warnings], ["ended", true, []]);
});

test("after stop, the appends that meet errors share 5 s", async (t) => {
	const scene = await appendSlowly(t, refuse);
	assert.equal(scene.result, "ended");
	checkAbandoned(scene);
});

test("with until, an append waits for as long as others succeed", async (t) => {
	let isDown = true;
	const scene = await makeScene(t, [(response, text) => text === "a" && isDown ? refuse(response) : succeed(response)]);
	scene.start(async () => {
		const late = scene.out.appendMany(["a"]);
		for (let i = 0; i < 5; i++) await pass(10_000).then(() => scene.out.appendMany(["b"]));
		isDown = false;
		await late;
	}, { until: "now" });
	assert.deepEqual([await scene.ended, scene.isSaved()], ["ended", true]);
});

test("with until, a flush waits while acknowledgements arrive", async (t) => {
	const held = [], scene = await makeScene(t, [(response) => held.push(response)]), producer = scene.out.producer();
	scene.start(async () => {
		await producer.send("a");
		await scene.see();
		await producer.send("b");
		await producer.flush();
	}, { until: "now" });
	for (let i = 0; i < 2; i++) {
		await scene.see(i + 1);
		await pass(18_000);
		succeed(held[i]);
	}
	assert.deepEqual([await scene.ended, scene.isSaved()], ["ended", true]);
});

test("after a stop, an append waits while others succeed", async (t) => {
	const held = [], scene = await makeScene(t, [(response) => held.push(response)]);
	scene.start(() => {
		scene.consumer.stop();
		return Promise.all(["a", "b", "c"].map((record) => scene.out.appendMany([record])));
	});
	await scene.see(3);
	for (const response of held) {
		await pass(3000);
		succeed(response);
		await scene.out.offsets({ timeout: 60_000 }).catch(() => {}); // The answer arrives before this one.
	}
	assert.deepEqual([await scene.ended, scene.isSaved()], ["ended", true]);
});

test("the time in which the program was frozen does not count", async (t) => {
	const scene = await makeScene(t, ["down"]);
	scene.start(() => scene.out.append("a"), { until: "now" });
	await scene.see();
	await pass(60_000, 60_000);
	await scene.see(scene.requests.length + 2);
	scene.post = ["ok"];
	assert.equal(await scene.ended, "ended");
});

test("an append that outlives a failed function gets 5 s more, and is not sent again", async (t) => {
	for (const post of [["down"], ["lost", "ok"]]) {
		const isLost = post[0] === "lost", scene = await makeScene(t, post, { get: [503] });
		let error, began;
		await scene.start(async () => {
			scene.out.append("a").catch((reason) => error = reason);
			await scene.see(2);
			began = now();
			throw new Error("bad record");
		});
		scene.get = [200];
		await pass(() => error || now() - began > 60_000);
		assert.match(error?.name, isLost ? /^OutcomeUnknown$/ : /^(Unavailable|OutcomeUnknown)$/);
		if (isLost) assert.equal(scene.requests.filter((text) => text === "a").length, 1);
		else checkSeconds((now() - began) / 1000, 5);
		assert.match(listRepeats(scene).join("\n"), /^the function failed at offset 0[^\n]*$/);
	}
});

test("a task that outlives its call is an ordinary caller, also during the next call", async (t) => {
	const scene = await makeScene(t, ["down", "lost", "ok"], { end: 2 }), next = Promise.withResolvers();
	let task, result;
	await scene.start(async ({ offset }) => {
		if (offset === 0) return void (task = next.promise.then(() => scene.out.append("a")).catch(({ name }) => name));
		next.resolve();
		result = await task;
	});
	assert.deepEqual([result, scene.requests, scene.warnings, scene.isSaved()], ["OutcomeUnknown", ["a", "a"], [], true]);
});

test("an append in the warn of a consumer or of a producer is ordinary", async (t) => {
	for (const isProducer of [false, true]) {
		const answer = (response, text) => text === "log" ? response.destroy() : succeed(response);
		const scene = await makeScene(t, ["down", answer]), logs = [];
		const warn = (text) => text.endsWith("retrying") && logs.push(scene.out.append("log").catch(({ name }) => name));
		const producer = makeProducer(t, new Topic(scene.outUrl, { warn }));
		scene.warn = warn;
		const work = isProducer ? () => producerWaits.flush(producer) : () => scene.out.appendMany(["a"]);
		assert.equal(await scene.start(() => work().then(() => logs)), "ended");
		assert.deepEqual([await Promise.all(logs), scene.requests.includes("GET")], [["OutcomeUnknown"], false]);
	}
});

test("waiting appends hold no connection in their pauses", async (t) => {
	const scene = await makeScene(t, [(response, text) => text === "a" ? refuse(response) : succeed(response)]);
	scene.start(() => Array.from({ length: 40 }, () => scene.out.append("a")));
	await scene.see(40);
	await pass(6000);
	await scene.out.appendMany(["b"], { timeout: 60_000 });
	assert.equal(scene.result, undefined);
	scene.consumer.stop();
	await scene.finish();
});

for (const [name, work] of Object.entries(producerWaits)) {
	test(`${name} outlasts an outage`, async (t) => {
		const scene = await makeScene(t, ["down"]), producer = makeProducer(t, scene.out);
		scene.start(() => work(producer));
		await scene.see();
		await pass(9000);
		scene.post = ["ok"];
		await scene.finish();
		assert.deepEqual([scene.result, scene.calls, scene.isSaved(), scene.warnings], ["ended", 1, true, []]);
	});

	test(`${name} gives up after stop or with until, although the function catches the error`, async (t) => {
		for (const [until, seconds, result] of [[undefined, 5, /^ended$/], ["now", 30, /503 down; records not ack/]]) {
			const scene = await makeScene(t, ["down"]), producer = makeProducer(t, scene.out);
			let began;
			scene.start(() => {
				began = now();
				if (!until) scene.consumer.stop();
				return work(producer).catch(() => {});
			}, { until });
			await scene.see(2);
			await scene.finish();
			checkSeconds((now() - began) / 1000, seconds);
			assert.match(String(scene.result), result);
			checkAbandoned(scene, /503 down/);
		}
	});

	test(`${name} of a detached producer, or to another gateway, keeps its 5 s`, async (t) => {
		for (const detached of [true, false]) {
			const scene = await makeScene(t, ["down"]);
			const topic = detached ? scene.out : new Topic((await serveOutage(t)).url, { warn() {} });
			const producer = makeProducer(t, topic, { detached });
			scene.start(() => work(producer));
			await waitFor(() => scene.calls > 0);
			checkSeconds(await scene.finish(), 0);
			assert.match(scene.result.message, /records not acknowledged/);
		}
	});
}

const endless = {
	append: (topic, options) => topic.append("a", options),
	read: (topic, options) => topic.read(options).next(),
	offsets: (topic, options) => topic.offsets(options),
};
for (const [name, call] of Object.entries(endless)) {
	test(`${name} with a timeout of Infinity warns every 10 s, and with a long one never`, async (t) => {
		for (const [timeout, count] of [[Infinity, 2], [1e6, 0]]) {
			const { url, requests } = await serveOutage(t), warnings = [], controller = new AbortController();
			const topic = new Topic(url, { warn: (text) => warnings.push(text.replace(/^\S+ /, "")) }), began = now();
			const calls = [1, 2].map(() => assert.rejects(call(topic, { timeout, signal: controller.signal })));
			await waitFor(() => requests.length > 0);
			await pass(() => warnings.length === 2 || now() - began > 30_000);
			controller.abort();
			await Promise.all(calls);
			assert.deepEqual([warnings, now() - began >= 10_000], [Array(count).fill("503 down; retrying"), true]);
		}
	});
}

test("an append with a timeout of Infinity warns of silence, and of its end", async (t) => {
	let held;
	const scene = await makeScene(t, [(response) => held = response]);
	const append = scene.out.appendMany(["a"], { timeout: Infinity });
	await scene.see();
	await pass(11_000);
	succeed(held);
	await append;
	assert.match(scene.outWarnings.join("\n"), /^(\S+ no answer; waiting\n)+\S+ the gateway answers again$/);
});

// A consumer advises a seek only if the record can be at fault.
import assert from "node:assert/strict";
import test from "node:test";
import { LogbrokerError, OutcomeUnknown, Refused, Topic, Unavailable, makeScene } from "./scene.mjs";

const SEEK = /^the function failed at offset 0 in partition 0; .* logbroker seek .* events\/0 --to 1$/;
const AGAIN = /^these records will come again at the next start: [^\n]+$/;
const SLICES = "append them in slices, or lower the limit of the consumer";
const patient = { timeout: 60_000 };

function makeCycle(...others) {
	const error = new AggregateError(others, "cycle");
	error.errors.push(new Error("inner", { cause: error }));
	return error;
}

const errors = {
	"Unavailable": [new Unavailable("down"), AGAIN],
	"OutcomeUnknown": [new OutcomeUnknown("lost"), AGAIN],
	"another error of the library": [new LogbrokerError("the producer is closed"), AGAIN],
	"a 403": [new Refused("forbidden", 403), AGAIN],
	"a 404": [new Refused("no such topic", 404), AGAIN],
	"a 409": [new Refused("another offset", 409), AGAIN],
	"the cause of a cause": [new Error("a", { cause: new TypeError("b", { cause: new Unavailable("down") }) }), AGAIN],
	"a group with Unavailable": [new AggregateError([new Refused("bad", 400), new Unavailable("down")], "group"), AGAIN],
	"the last of a SuppressedError": [new SuppressedError(new Unavailable("down"), new Error("a"), "both"), AGAIN],
	"the first of a SuppressedError": [new SuppressedError(new Error("a"), new Unavailable("down"), "both"), AGAIN],
	"a cycle with Unavailable": [makeCycle(new Unavailable("down")), AGAIN],
	"a cycle without it": [makeCycle(), SEEK],
	"a 400": [new Refused("not JSON", 400), SEEK],
	"a wrapped 413": [new Error("a", { cause: new Refused("too large", 413) }), SEEK],
	"a bad argument": [new RangeError("a record must have at least 1 byte"), SEEK],
	"a thrown text": ["bad", SEEK],
};
for (const [name, [error, advice]] of Object.entries(errors)) {
	test(`${name} gives ${advice === SEEK ? "a" : "no"} seek`, async (t) => {
		const scene = await makeScene(t, ["ok"]);
		assert.equal(await scene.start(() => Promise.reject(error)), error);
		assert.match(scene.warnings.join("\n"), advice);
	});
}

for (const [status, advice] of [[404, AGAIN], ["lost", AGAIN], [400, SEEK], [409, SEEK]]) {
	test(`an error with only the text of the answer ${status} gives ${advice === SEEK ? "a" : "no"} seek`, async (t) => {
		const scene = await makeScene(t, [status]);
		await scene.start(() => scene.out.append("a", patient).catch(({ message }) => Promise.reject(new Error(message))));
		assert.match(scene.warnings.join("\n"), advice);
	});
}

test("a batch with good records gets no advice to lower its limit to 1", async (t) => {
	const scene = await makeScene(t, ["ok"], { end: 3 });
	await scene.start(() => Promise.reject(new Unavailable("down")), { method: "runBatches" });
	assert.deepEqual(scene.warnings, ["these records will come again at the next start: down"]);
});

test("a function that fails after a producer has dropped a record gives no seek", async (t) => {
	for (const [detached, replace] of [[true, (error) => error], [false, (error) => error], [false, () => new Error("own")]]) {
		const scene = await makeScene(t, [413]), producer = scene.out.producer({ detached });
		await scene.start(() => producer.send("a").then(() => producer.flush(patient))
			.catch((error) => Promise.reject(replace(error))));
		assert.match(scene.warnings.join("\n"), AGAIN);
	}
});

test("a record that is too large for send gives a seek", async (t) => {
	const scene = await makeScene(t, ["ok"]);
	await scene.start(() => scene.out.producer().send(Buffer.alloc(8 << 20)));
	assert.match(scene.warnings.join("\n"), SEEK);
});

for (const method of ["appendMany", "appendBatch"]) {
	test(`a 413 for ${method} advises slices, unless one record can be the cause`, async (t) => {
		const calls = [
			[["ab", "cde"], `; this call has 2 records with 5 bytes; ${SLICES}`],
			[["ab"], ""],
			[["ab", Buffer.alloc(8 << 20)], ""],
		];
		for (const [records, ending] of calls) {
			const scene = await makeScene(t, [413]), message = `${scene.outUrl.slice(7)}: 413 answer${ending}`;
			await assert.rejects(new Topic(scene.outUrl)[method](records, patient), { message, status: 413 });
			const error = await scene.start(() => scene.out[method](records));
			assert.deepEqual([error.message, scene.requests.length], [message, 2]);
			assert.match(scene.warnings.join("\n"), ending ? AGAIN : SEEK);
		}
	});
}

// Appends eight records to each topic with the npm client, and reads them in each of its modes.
//
//   node library.js GATEWAY_URL
import assert from "node:assert/strict";
import { argv } from "node:process";
import { DurableStream, stream } from "@durable-streams/client";

/** @import {LiveMode, StreamResponse} from "@durable-streams/client" */

/** @type {string} The topic under test. */
let topic;
/** @type {DurableStream} */
let writer;

/**
 * @param {number} number
 * @returns {string | Uint8Array}
 */
function makeRecord(number) {
	return { events: `é ${number}\n`, json: `["é",${number}]`, binary: Uint8Array.of(0, 255, 13, 10, 48 + number) }[topic];
}

/**
 * Yields characters, values or bytes, because an answer may end after any record.
 * @param {StreamResponse} response
 * @returns {AsyncGenerator<unknown>}
 */
async function* readItems(response) {
	if (topic === "json")
		return yield* response.jsonStream();
	for await (const chunk of topic === "events" ? response.textStream() : response.bodyStream())
		yield* chunk;
}

/**
 * @param {AsyncGenerator<unknown>} items
 * @param {number} first
 * @param {number} end
 */
async function expectRecords(items, first, end) {
	for (let number = first; number < end; number++)
		for (const expected of topic === "json" ? [JSON.parse(makeRecord(number))] : makeRecord(number))
			assert.deepEqual((await items.next()).value, expected, `record ${number}`);
}

async function catchUp() {
	const response = await stream({ url: writer.url, live: false });
	const items = readItems(response);
	await expectRecords(items, 0, 2);
	assert.ok((await items.next()).done && response.upToDate);
	assert.equal(response.offset, (await writer.head()).offset);
}

/**
 * Reads from offset 1 to the end, and then two new records.
 * @param {{ live?: LiveMode }} options
 * @param {number} end
 */
async function follow(options, end) {
	const response = await stream({ url: writer.url, offset: "1", ...options });
	const items = readItems(response);
	await expectRecords(items, 1, end);
	for (const number of [end, end + 1]) {
		await writer.append(makeRecord(number));
		await expectRecords(items, number, number + 1);
	}
	response.cancel();
}

for (topic of ["events", "json", "binary"]) {
	writer = await DurableStream.connect({ url: `${argv[2]}/topics/${topic}/0` });
	await Promise.all([writer.append(makeRecord(0)), writer.append(makeRecord(1))]);
	await catchUp();
	await follow({}, 2);
	await follow({ live: "long-poll" }, 4);
	await follow({ live: "sse" }, 6);
}

// Lets the table of cases use the library. Each line of input is one call, and all calls run concurrently.
import fs from "node:fs";
import readline from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { LogbrokerError, Refused, Topic } from "../../../client/node/index.cjs";

const topics = new Map(), readers = new Map(), followers = new Map(), producers = new Map(), consumers = new Map();
const controllers = new Map();

class FunctionError extends Error {}

const toBytes = (text) => typeof text === "string" ? Buffer.from(text, "latin1") : text ?? undefined;
const toRow = ({ partition, offset, data }) => [partition, offset, data.toString("latin1")];
const toMs = (seconds) => seconds === null ? Infinity : seconds && 1000 * seconds;

/** Returns the options that all calls share. */
function makeOptions(call) {
	const given = Object.fromEntries(Object.entries(call).filter(([, value]) => value !== null));
	const getTime = (name) => `${name}_time` in given ? new Date(1000 * given[`${name}_time`]) : given[name];
	return {
		...given,
		...call.position === null && { position: null },
		name: given.label,
		key: toBytes(call.key),
		keys: call.keys?.map(toBytes),
		since: getTime("since"),
		until: getTime("until"),
		at: getTime("at"),
		onGap: given.on_gap,
		bufferBytes: given.buffer_bytes,
		maxBytes: given.max_bytes,
		linger: typeof given.linger === "number" ? toMs(given.linger) : given.linger,
		timeout: toMs(call.timeout),
		signal: controllers.get(call.id).signal,
	};
}

const operations = {
	topic({ name, url, ca_file: caFile, warn }) {
		topics.set(name, new Topic(url, {
			tls: caFile ? { ca: fs.readFileSync(caFile) } : undefined,
			warn: warn ? (text) => fs.writeSync(2, `WARN ${text}\n`) : undefined,
		}));
	},
	close_topic: ({ topic }) => topics.get(topic).close(),
	append: ({ topic, record }, options) => topics.get(topic).append(toBytes(record), options),
	append_many: ({ topic, records }, options) => topics.get(topic).appendMany(records.map(toBytes), options),
	append_batch: ({ topic, records }, options) => topics.get(topic).appendBatch(records.map(toBytes), options),
	offsets: ({ topic }, options) => topics.get(topic).offsets(options),
	read({ topic, name }, options) {
		readers.set(name, topics.get(topic).read(options));
	},
	async take({ reader, count }) {
		const rows = [];
		while (rows.length < (count ?? Infinity)) {
			const { done, value } = await readers.get(reader).next();
			if (done) break;
			rows.push(toRow(value));
		}
		return rows;
	},
	follow({ topic, name, id }, options) {
		const { timeout, ...rest } = options, signal = timeout ? AbortSignal.timeout(timeout) : options.signal;
		followers.set(name, { follower: topics.get(topic).follow({ ...rest, signal }), controller: controllers.get(id) });
	},
	async next({ follower, id, break_at: breakAt }) {
		const state = followers.get(follower);
		controllers.set(id, state.controller);
		state.loop ??= state.follower[Symbol.asyncIterator]();
		const { done, value: batch } = await state.loop.next();
		if (done) return null;
		const records = [];
		for (const record of batch) {
			if (records.length + 1 === breakAt) break;
			records.push(toRow(record));
		}
		return { records, position: batch.position, skipped: batch.skipped };
	},
	async leave({ follower }) {
		const state = followers.get(follower);
		await state.loop?.return();
		state.loop = undefined;
	},
	stop: ({ follower, consumer }) => (consumers.get(consumer) ?? followers.get(follower).follower).stop(),
	consumer({ topic, name, directory }, options) {
		const { timeout, ...rest } = options, signal = timeout ? AbortSignal.timeout(timeout) : options.signal;
		consumers.set(name, topics.get(topic).consumer(directory, { ...rest, signal }));
	},
	run({ consumer, ledger, fail_on: failOn, hold_on: holdOn, pause, output, records }, { signal }) {
		signal.addEventListener("abort", () => consumers.get(consumer).stop());
		return consumers.get(consumer).run(async (record) => {
			const [partition, offset, text] = toRow(record);
			if (text === failOn) throw new FunctionError("bad record");
			if (ledger) fs.appendFileSync(ledger, `${partition} ${offset} ${text}\n`, "latin1");
			while (text === holdOn && !fs.existsSync("release")) await sleep(10);
			if (pause) await sleep(1000 * pause);
			if (output) await topics.get(output).appendMany(records.map(toBytes));
		});
	},
	producer({ topic, name }, options) {
		producers.set(name, topics.get(topic).producer(options));
	},
	async send({ producer, records }, { keys, timeout }) {
		for (const [sent, record] of records.entries()) {
			await producers.get(producer).send(toBytes(record), { key: keys?.[sent], timeout }).catch((error) => {
				throw Object.assign(error, { sent });
			});
		}
	},
	flush: ({ producer }, options) => producers.get(producer).flush(options),
	close: ({ producer }, options) => producers.get(producer).close(options),
	cancel: ({ target }) => controllers.get(target)?.abort(),
};

function nameKind(error) {
	if (error instanceof FunctionError) return "Function";
	if (error instanceof TypeError || error instanceof RangeError) return "BadArgument";
	return error instanceof LogbrokerError && error.name !== "LogbrokerError" ? error.name : "Error";
}

async function perform(call) {
	controllers.set(call.id, new AbortController());
	try {
		return { ok: await operations[call.op](call, makeOptions(call)) ?? null };
	} catch (error) {
		const status = error instanceof Refused ? error.status : null;
		return { error: nameKind(error), status, message: error.message, sent: error.sent };
	} finally {
		controllers.delete(call.id);
	}
}

readline.createInterface({ input: process.stdin }).on("line", async (line) => {
	const call = JSON.parse(line);
	console.log(JSON.stringify({ id: call.id, ...await perform(call) }));
});

// clients_node.mjs SIDE MILLISECONDS PORT: appends one record at a time, and prints the time and processor time of each.
import http from "node:http";
import { createRequire } from "node:module";
import { Topic } from "../../client/node/index.cjs";

const require = createRequire(import.meta.url); // Only `require` looks at NODE_PATH.
const [side, ms, port] = process.argv.slice(2);
const url = `http://127.0.0.1:${port}/topics/t`;
const record = Buffer.alloc(100, "x");

/** Each side returns a function that appends the record. */
const sides = {
	logbroker() {
		const topic = new Topic(url);
		return () => topic.append(record);
	},
	http() {
		const agent = new http.Agent({ keepAlive: true });
		const options = { host: "127.0.0.1", port, path: `${new URL(url).pathname}?framing=none`, method: "POST", agent };
		return () => new Promise((resolve, reject) => http.request(options, (response) => {
			if (response.statusCode !== 204) reject(new Error(`status ${response.statusCode}`));
			response.resume().on("end", resolve);
		}).on("error", reject).end(record));
	},
	async nats() {
		const { jetstream, jetstreamManager } = require("@nats-io/jetstream");
		const connection = await require("@nats-io/transport-node").connect({ servers: `127.0.0.1:${port}` });
		await (await jetstreamManager(connection)).streams.add({ name: "events", subjects: ["events"], storage: "file" });
		const client = jetstream(connection);
		return () => client.publish("events", record);
	},
};

async function measure(append, duration) {
	const began = performance.now(), usage = process.cpuUsage();
	let count = 0;
	for (; performance.now() - began < duration; count++) await append();
	const { user, system } = process.cpuUsage(usage);
	return `append_ns ${1e6 * (performance.now() - began) / count}\nclient_ns ${1e3 * (user + system) / count}`;
}

const append = await sides[side]();
await measure(append, Number(ms)); // The compiler warms up.
process.stdout.write(`${await measure(append, Number(ms))}\n`, () => process.exit());

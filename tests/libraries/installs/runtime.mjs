// What has differed between Node.js, Bun and Deno. It needs the broker of cases.sh, openssl, and node for a server with TLS.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import { Topic } from "logbroker";

const events = new Topic("http://localhost:9094/topics/events", { warn() {} });
const patient = { timeout: 60_000 };

/** Returns a server's process and its port. Its certificate is in the file "cert". */
async function serveTls(names) {
	execFileSync("openssl", ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "key",
		"-subj", "/CN=test", "-out", "cert", "-addext", `subjectAltName=${names}`], { stdio: "ignore" });
	fs.writeFileSync("server.cjs", `const fs = require("fs");
		const server = require("https").createServer({ key: fs.readFileSync("key"), cert: fs.readFileSync("cert") });
		server.on("request", (_, response) => response.writeHead(418).end());
		server.listen(0, "127.0.0.1", () => console.log(String(server.address().port)));`);
	const child = spawn("node", ["server.cjs"]);
	return [child, Number((await once(child.stdout, "data"))[0])];
}

const checks = {
	async "a certificate passes only if it is trusted and has the name"() {
		for (const [names, owner] of [["DNS:localhost", "localhost"], ["IP:127.0.0.1", "127.0.0.1"], ["DNS:other.test"]]) {
			const [child, port] = await serveTls(names), ca = fs.readFileSync("cert");
			const isReached = (host, tls) => new Topic(`https://ann:hush@${host}:${port}/topics/events`, { tls })
				.append("a", { timeout: host === owner && tls.ca ? patient.timeout : 1000 })
				.catch((error) => error.status === 418);
			try {
				await Promise.all(["localhost", "127.0.0.1"].flatMap((host) => [{ ca }, {}].map(async (tls) =>
					assert.equal(await isReached(host, tls), host === owner && "ca" in tls,
						`${host} with ${names} and [${Object.keys(tls)}]`))));
			} finally {
				child.kill();
			}
		}
	},

	async "a consumer continues where it ended"() {
		const texts = [], handle = ({ data }) => texts.push(data.toString());
		// A start at "now" may also get the records of the last second.
		await events.consumer("twice", { since: "now", until: "now" }).run(() => {});
		for (const batch of [["item 1", "item 2"], ["item 3"]]) {
			await events.appendBatch(batch, patient);
			await events.consumer("twice", { until: "now" }).run(handle);
		}
		assert.deepEqual(texts, ["item 1", "item 2", "item 3"]);
	},

	async "a transfer harms no other record"() {
		const offsets = await events.offsets({ ...patient, at: "now" }), texts = [];
		await events.appendBatch(["item 1", "item 2", "item 3"], patient);
		for await (const { data } of events.read({ ...patient, offsets })) {
			texts.push(data.toString());
			try {
				structuredClone(data, { transfer: [data.buffer] });
			} catch (error) {
				assert.equal(error.name, "DataCloneError");
			}
		}
		assert.deepEqual(texts, ["item 1", "item 2", "item 3"]);
	},

	async "one follower has the lock"() {
		const follow = () => events.follow({ file: "events.pos" })[Symbol.asyncIterator]();
		for (const first of [follow(), follow()]) {
			await first.next();
			await assert.rejects(follow().next(), { code: "FILE_IN_USE" });
			await first.return();
			assert.deepEqual(fs.readdirSync("events.pos.locks"), []);
		}
	},
};

for (const [name, check] of Object.entries(checks)) {
	await check().catch((error) => {
		console.error(`${name}:`, error);
		process.exitCode = 1;
	});
}
console.log("done"); // A runtime may end early, with status 0, if it sees nothing to wait for.

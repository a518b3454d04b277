// Stand-ins for the gateway, and programs that run in a process of their own.
import { spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";

export const library = fileURLToPath(new URL("../../../client/node/index.cjs", import.meta.url));

export function makeDirectory(test) {
	const directory = fs.mkdtempSync(`${tmpdir()}/logbroker-node-`);
	test.after(() => fs.rmSync(directory, { recursive: true }));
	return directory;
}

/** Returns the URL of a topic on this server, which ends with the test. */
export async function listen(test, server, scheme = "http") {
	const sockets = [];
	await once(server.on("connection", (socket) => sockets.push(socket)).listen(0, "127.0.0.1"), "listening");
	test.after(() => {
		server.close();
		for (const socket of sockets) socket.destroy();
	});
	return `${scheme}://127.0.0.1:${server.address().port}/topics/events`;
}

/** Returns a binary page with the record "a" at these offsets. */
export function makePage(offsets, partition = 0) {
	const hex = (number, digits) => number.toString(16).padStart(digits, "0");
	return Buffer.from(offsets.map((offset) => `${hex(partition, 8)}${hex(offset, 16)}c1d043300000000161`).join(""), "hex");
}

export const readPlace = (directory, partition = 0) => fs.readFileSync(`${directory}/${partition}`, "utf8").split(/\s/)[0];

/**
 * Serves partitions with `end` records each, and `later` more that came after "now". A read at the end waits.
 * A request gets 503 if `isDown` returns true. `other` serves the topics that are not "events".
 */
export function serveLog(test, end = 3, { partitions = 1, later = 0, edit = (page) => page, isDown = () => false, other } = {}) {
	return listen(test, http.createServer((request, response) => {
		const { url } = request;
		if (!url.startsWith("/topics/events")) return other(request, response);
		const query = new URL(url, "http://localhost").searchParams, from = query.get("offset") ?? "";
		const all = [...Array(partitions).keys()], selected = query.get("partitions")?.split(",").map(Number) ?? all;
		const next = all.map((p) => from === "now" ? end : Number(RegExp(`(?:^|,)${p}:(\\d+)`).exec(from)?.[1] ?? 0));
		if (isDown()) return response.writeHead(503).end();
		if (url.includes("/offsets")) return response.end(selected.map((p) => `${p}:${next[p]}`) + "\n");
		if (!url.includes("/records"))
			return response.end(JSON.stringify({ partitions: all.map((p) => ({ partition: p, watermark: end })) }));
		const limit = Number(query.get("limit") ?? Infinity), records = [];
		for (const p of selected)
			while (next[p] < end + later && records.length < limit) records.push(makePage([next[p]++], p));
		response.setHeader("Stream-Next-Offset", all.map((p) => `${p}:${next[p]}`).join());
		if (records.length > 0 || limit === 0) response.end(edit(Buffer.concat(records)));
	}));
}

/** Acknowledges each POST and keeps its frames as text. A follower gets one record, and then waits. */
export async function serveGateway(test) {
	const frames = [];
	const server = http.createServer({ keepAliveTimeout: 0 }, async (request, response) => {
		const body = Buffer.concat(await request.toArray());
		for (let at = 0; at < body.length; at += 4 + body.readUInt32BE(at))
			frames.push(body.toString("utf8", at + 4, at + 4 + body.readUInt32BE(at)));
		if (request.method === "POST")
			response.writeHead(204, { "Logbroker-Partition": 0, "Logbroker-First-Offset": frames.length - 1 }).end();
		else if (!request.url.includes("/records")) // A first start then cannot count the records, and does not warn.
			response.writeHead(404, { "Logbroker-Version": "1.13.0" }).end();
		else if (request.url.includes("limit=0"))
			response.writeHead(200, { "Stream-Next-Offset": "start" }).end();
		else if (request.url.includes("offset=start"))
			response.writeHead(200, { "Stream-Next-Offset": "end" }).end(makePage([0]));
	});
	return { url: await listen(test, server), frames, server };
}

/** Starts the body of an async function in a new process, where `topic` is a Topic for the URL. The prelude runs first. */
export function start(test, url, body, prelude = "") {
	const file = `${makeDirectory(test)}/program.cjs`;
	fs.writeFileSync(file, `${prelude}
		const { Topic } = require(${JSON.stringify(library)});
		const topic = new Topic(${JSON.stringify(url)});
		(async () => { ${body} })();`);
	const child = spawn(process.execPath, [file], { env: { ...process.env, NODE_TEST_CONTEXT: undefined } });
	test.after(() => child.kill("SIGKILL"));
	const result = { stdout: "", stderr: "" };
	for (const name of ["stdout", "stderr"]) child[name].on("data", (text) => result[name] += text);
	return { child, ended: once(child, "close").then(([status]) => ({ status, ...result })) };
}

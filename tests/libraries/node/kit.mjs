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

/** Returns a binary page with the record "a" at these offsets of partition 0. */
export function makePage(offsets) {
	return Buffer.from(offsets.map((offset) => `${offset.toString(16).padStart(24, "0")}c1d043300000000161`).join(""), "hex");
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

/** Starts the body of an async function in a new process, where `topic` is a Topic for the URL. */
export function start(test, url, body) {
	const file = `${makeDirectory(test)}/program.cjs`;
	fs.writeFileSync(file, `const { Topic } = require(${JSON.stringify(library)});
		const topic = new Topic(${JSON.stringify(url)});
		(async () => { ${body} })();`);
	const child = spawn(process.execPath, [file], { env: { ...process.env, NODE_TEST_CONTEXT: undefined } });
	test.after(() => child.kill("SIGKILL"));
	const result = { stdout: "", stderr: "" };
	for (const name of ["stdout", "stderr"]) child[name].on("data", (text) => result[name] += text);
	return { child, ended: once(child, "close").then(([status]) => ({ status, ...result })) };
}

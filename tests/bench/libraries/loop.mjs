// A web server and a reader in one event loop, for loop_load.py: loop.mjs TREE read|consumer URL.
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";

const [tree, work, url] = process.argv.slice(2);
const { Topic } = await import(`${tree}/client/node/index.cjs`);
const topic = new Topic(url, { warn() {} }), marks = fs.openSync("marks", "w");

/** @param {number} ms */
function compute(ms) {
	const end = performance.now() + ms;
	while (performance.now() < end) continue;
}

function handle() {
	compute(1);
	fs.writeSync(marks, ".");
}

const server = http.createServer({ keepAliveTimeout: 0 }, (_, response) => {
	compute(0.5);
	response.end("!");
});
server.listen(0, "127.0.0.1", () => console.log(`${Object(server.address()).port}`));
await once(process, "SIGUSR2");
if (work === "consumer") await topic.consumer("positions").run(handle);
else for (const records = topic.read(); !(await records.next()).done;) handle();

// Lets the conformance tests create streams: a PUT takes a spare partition, and its body is appended there.
// In any other request, only the path changes. Answers lose only their charset, because the tests compare whole types.
// The first segment of a stream's path names the topic that it gets if its type is text.
import { once } from "node:events";
import http from "node:http";
import { pipeline } from "node:stream";

const NO_SUCH_PARTITION = "/topics/events/999999";

export class StreamProxy {
	/** @type {Map<string, string>} The partition's path for each stream's path. */
	#partitions = new Map();
	/** @type {Record<string, number>} */
	#used = { events: 0, json: 0, binary: 0 };
	// On a busy machine, a timeout could close an idle connection just as a test reuses it.
	#server = http.createServer({ keepAliveTimeout: 0 }, (request, response) => this.#forward(request, response));
	#agent = new http.Agent({ keepAlive: true });
	#gateway;

	/** @param {string} gateway HOST:PORT */
	constructor(gateway) {
		this.#gateway = gateway;
	}

	/** @returns {Promise<string>} The proxy's URL. */
	async listen() {
		await once(this.#server.listen(0, "127.0.0.1"), "listening");
		return `http://127.0.0.1:${this.#server.address().port}`;
	}

	close() {
		this.#server.close();
		this.#server.closeAllConnections();
		this.#agent.destroy();
	}

	/**
	 * @param {string} stream
	 * @param {string} type
	 */
	#takePartition(stream, type) {
		const topic = /^text\//i.test(type) ? stream.split("/")[1] : /^application\/json/i.test(type) ? "json" : "binary";
		return `/topics/${topic}/${this.#used[topic]++}`;
	}

	/**
	 * @param {http.IncomingMessage} request
	 * @param {http.ServerResponse} response
	 */
	#forward(request, response) {
		const [, stream, query] = /^([^?]*)(.*)$/.exec(request.url);
		const creates = request.method === "PUT" && !this.#partitions.has(stream);
		if (creates)
			this.#partitions.set(stream, this.#takePartition(stream, request.headers["content-type"] ?? ""));
		const forwarded = http.request(`http://${this.#gateway}`, {
			agent: this.#agent,
			method: creates ? "POST" : request.method,
			path: (this.#partitions.get(stream) ?? NO_SUCH_PARTITION) + query,
			headers: request.rawHeaders,
		}, (answer) => {
			response.sendDate = false;
			response.writeHead(creates && answer.statusCode === 204 ? 201 : answer.statusCode,
				answer.rawHeaders.map((text) => text.replace(/; charset=utf-8$/, "")));
			pipeline(answer, response, () => {});
		});
		forwarded.on("error", () => response.destroy());
		response.on("close", () => response.writableFinished || forwarded.destroy());
		request.pipe(forwarded);
	}
}

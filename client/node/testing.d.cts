// The interface of "logbroker/testing".
/// <reference lib="esnext.disposable" />

export interface BrokerOptions {
	/** Gives all topics the content type application/json. */
	json?: boolean | undefined;
}

/** It keeps no program alive. It also ends, and deletes its data, if the program exits or is killed. */
export interface Broker {
	/** Returns the URL for `new Topic`. It throws a RangeError for a topic that `startBroker` did not get. */
	url(topic: string): string;

	/** Stops the broker, and waits until it has deleted its data. */
	close(): Promise<void>;
	[Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts an empty broker on free ports. It needs the program logsupervisor in PATH, /usr/local/sbin or /usr/sbin.
 * A topic is a name, or a name with its number of partitions, as in "raw=4". The default is "events".
 *
 *     await using broker = await startBroker(["raw=4", "dead"]);
 *     const raw = new Topic(broker.url("raw"));
 */
export function startBroker(topics?: Iterable<string>, options?: BrokerOptions): Promise<Broker>;

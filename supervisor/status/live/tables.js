// The tables of workers, gateway and partitions. Only one page of partitions is in the document, however many there are.
import { find, setChildren, setText } from "./dom.js";
import * as format from "./format.js";

/**
 * @import {Gateway, Log, Snapshot, Worker} from "./api.js"
 * @typedef {{text: string, tone: "good" | "warning" | "bad"}} State
 * @typedef {Log & {index: number, name: string, shown: State}} Row
 */
/**
 * @template T
 * @typedef {{title: string, cell: (row: T) => string | State, isText?: boolean, hint?: string}} Column
 */

const PAGE_ROWS = 25;
const SILENT_S = 5;

/** @type {Column<Worker & {now: number}>[]} */
const WORKER_COLUMNS = [
	{ title: "Worker", isText: true, cell: (row) => String(row.worker) },
	{ title: "State", isText: true, cell: describeWorker },
	{ title: "Restarts", isText: true, cell: (row) => Object.entries(row.restarts)
		.flatMap(([reason, count]) => count ? `${count} ${reason}` : []).join(", ") || "none" },
	{ title: "Last restart", isText: true, cell: ({ last_restart: last, now }) =>
		last ? `${format.duration(now - last.unix_seconds)} ago (${last.reason})` : format.UNKNOWN },
	{ title: "Clients", cell: (row) => format.number(row.connections) },
	{ title: "PID", cell: (row) => String(row.pid ?? format.UNKNOWN) },
];

/** @type {Column<Gateway>[]} */
const GATEWAY_COLUMNS = [
	{ title: "Address", isText: true, cell: (row) => row.listen.join(", ") },
	{ title: "State", isText: true, cell: ({ state }) =>
		({ text: state, tone: state === "serving" ? "good" : ["starting", "stopping"].includes(state) ? "warning" : "bad" }) },
	{ title: "Restarts", cell: (row) => format.number(row.restarts) },
	{ title: "Clients", cell: (row) => format.number(row.connections) },
	{ title: "Followers", cell: (row) => format.number(row.followers) },
	{ title: "Buffered", cell: (row) => format.bytes(row.buffer_bytes) },
	{ title: "Records appended", cell: (row) => format.number(row.records_appended) },
	{ title: "Records read", cell: (row) => format.number(row.records_read) },
];

/** @type {(Column<Row> & {key: (row: Row) => number | bigint | string})[]} */
const PARTITION_COLUMNS = [
	{ title: "Partition", isText: true, key: (row) => row.index, cell: (row) => row.name },
	{ title: "State", isText: true, key: (row) => `${row.shown.tone} ${row.shown.text}`, cell: (row) => row.shown },
	{ title: "Worker", key: (row) => row.group, cell: (row) => String(row.group) },
	{ title: "Write rate", hint: "Mean over up to 5 minutes", key: (row) => row.rate, cell: (row) => format.rate(row.rate) },
	{ title: "Start", hint: "Offset of the first readable record",
		key: (row) => BigInt(row.log_start ?? -1), cell: (row) => row.log_start ?? format.UNKNOWN },
	{ title: "Watermark", hint: "Offset after the last readable record",
		key: (row) => BigInt(row.high_watermark ?? -1), cell: (row) => row.high_watermark ?? format.UNKNOWN },
	{ title: "Size", key: (row) => row.size_bytes, cell: (row) => format.bytes(row.size_bytes) },
	{ title: "Unsynced", key: (row) => row.unsynced_bytes, cell: (row) => format.bytes(row.unsynced_bytes) },
	{ title: "Segments", key: (row) => row.segments, cell: (row) => format.number(row.segments) },
];

/** @type {Row[]} */
let partitions = [];
// Sorting by state puts problems first.
const view = { column: PARTITION_COLUMNS[1], descending: false, page: 0 };

/**
 * @param {Worker} worker
 * @returns {State}
 */
function describeWorker(worker) {
	if (worker.waiting_for_disk)
		return { text: "waiting for the disk", tone: "bad" };
	if (worker.state !== "serving")
		return { text: `${worker.failing ? "failing" : "down"} (${worker.state})`, tone: "bad" };
	if ((worker.heartbeat_age_seconds ?? 0) >= SILENT_S)
		return { text: "not responding", tone: "bad" };
	if (worker.old_settings || worker.old_program)
		return { text: `serving, old ${worker.old_settings ? "settings" : "program"}`, tone: "warning" };
	return { text: "serving", tone: "good" };
}

/**
 * A partition keeps the state "open" while its worker is down, so the worker's state counts too.
 * @param {Log} log
 * @param {Worker} worker
 * @returns {State}
 */
function describePartition(log, worker) {
	if (log.state !== "open")
		return { text: log.state, tone: "bad" };
	if (describeWorker(worker).tone === "bad")
		return { text: worker.state === "serving" ? "worker stalled" : "worker down", tone: "bad" };
	if (log.writes_refused)
		return { text: `writes refused (${log.writes_refused})`, tone: "bad" };
	return { text: "open", tone: "good" };
}

/**
 * @template T
 * @param {Element} body
 * @param {Column<T>[]} columns
 * @param {T[]} rows
 */
function showRows(body, columns, rows) {
	setChildren(body, "tr", rows, (line, row) => setChildren(line, "td", columns, (cell, column) => {
		const content = column.cell(row);
		setText(cell, typeof content === "string" ? content : content.text);
		cell.className = typeof content === "string" ? "" : `key ${content.tone}`;
		cell.classList.toggle("text", Boolean(column.isText));
	}));
}

function selectPartitions() {
	const words = /** @type {HTMLInputElement} */ (find("#filter")).value.toLowerCase().split(/\s+/);
	// Log lines and /healthz write TOPIC-N, and the tool writes TOPIC/N. Both match.
	return partitions
		.filter((row) => words.every((word) =>
			`${row.name} ${row.topic}-${row.partition} ${row.shown.text}`.toLowerCase().includes(word)))
		.map((row) => ({ row, key: view.column.key(row) }))
		.sort((a, b) => (Number(a.key > b.key) - Number(a.key < b.key)) * (view.descending ? -1 : 1))
		.map(({ row }) => row);
}

/** @param {Partial<typeof view>} change */
function showPartitions(change) {
	Object.assign(view, change);
	const rows = selectPartitions();
	view.page = Math.max(0, Math.min(view.page, Math.ceil(rows.length / PAGE_ROWS) - 1));
	const first = view.page * PAGE_ROWS;
	const end = Math.min(first + PAGE_ROWS, rows.length);
	showRows(find("#partitions tbody"), PARTITION_COLUMNS, rows.slice(first, end));
	setChildren(find("#partitions thead tr"), "th", PARTITION_COLUMNS, (head, column) => {
		if (column === view.column)
			head.setAttribute("aria-sort", view.descending ? "descending" : "ascending");
		else
			head.removeAttribute("aria-sort");
	});
	const range = rows.length > PAGE_ROWS ? `${format.number(first + 1)}–${format.number(end)} of ` : "";
	setText(find("#count"), rows.length > 0 ? range + format.count(rows.length, "partition") : "No partition matches the filter.");
	find("#pager").hidden = rows.length <= PAGE_ROWS;
	// A disabled button would lose the focus.
	find("#previous").setAttribute("aria-disabled", String(first === 0));
	find("#next").setAttribute("aria-disabled", String(end === rows.length));
}

/**
 * @param {string} section
 * @param {{title: string, isText?: boolean}[]} columns
 */
function showHeadings(section, columns) {
	setChildren(find(`${section} thead tr`), "th", columns, (head, column) => {
		head.classList.toggle("text", Boolean(column.isText));
		setText(head, column.title);
	});
}

export function setUpTables() {
	showHeadings("#workers", WORKER_COLUMNS);
	showHeadings("#gateway", GATEWAY_COLUMNS);
	setChildren(find("#partitions thead tr"), "th", PARTITION_COLUMNS, (head, column) => {
		const button = head.appendChild(document.createElement("button"));
		head.classList.toggle("text", Boolean(column.isText));
		setText(button, column.title);
		button.title = column.hint ?? "";
		button.onclick = () =>
			showPartitions({ column, descending: column === view.column ? !view.descending : !column.isText, page: 0 });
	});
	find("#filter").oninput = () => showPartitions({ page: 0 });
	find("#previous").onclick = () => showPartitions({ page: view.page - 1 });
	find("#next").onclick = () => showPartitions({ page: view.page + 1 });
}

/** @param {Snapshot} snapshot */
export function showTables({ status: { workers, gateway }, history, logs }) {
	find("#gateway").hidden = !gateway;
	showRows(find("#gateway tbody"), GATEWAY_COLUMNS, gateway ? [gateway] : []);
	showRows(find("#workers tbody"), WORKER_COLUMNS, workers.map((worker) => ({ ...worker, now: history.unix_ms / 1000 })));
	partitions = logs.map((log, index) =>
		({ ...log, index, name: `${log.topic}/${log.partition}`, shown: describePartition(log, workers[log.group]) }));
	showPartitions({});
}

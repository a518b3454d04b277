// One side of producers.sh: producer.mjs RECORDS BYTES KEYS ADDRESS.
import { Topic } from "../../../client/node/index.cjs";

const [records, bytes, keyCount] = process.argv.slice(2, 5).map(Number);
const record = Buffer.alloc(bytes, "x");
const keys = Array.from({ length: keyCount }, (_, n) => Buffer.from(`user${n}`));
const producer = new Topic(`http://${process.argv[5]}/topics/t`).producer();

const began = performance.now();
for (let n = 0; n < records; n++) await producer.send(record, keyCount > 0 ? { key: keys[n % keyCount] } : {});
await producer.close();
console.log(`bytes_per_s ${1000 * records * bytes / (performance.now() - began)}`);

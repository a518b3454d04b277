/*
 * Kafka's own producer and consumer in one JVM that stays warm between rounds. Kafka's tools need a new JVM for each run.
 *
 * The argument is the address of the cluster. Each line of input is "produce TOPIC MS" or "read TOPIC MS". The answer has
 * lines of "NAME VALUE" with the names of `logbroker bench -o json`, and then an empty line.
 */
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.TreeMap;

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class KafkaLoad {
	static final int RECORD_BYTES = 100;
	static final int RECORDS_PER_SAMPLE = 1000;	// a callback for each record would slow the producer

	static class Tally {
		final long startNs = System.nanoTime();
		final List<Long> latenciesNs = new ArrayList<>();
		final Map<Long, Long> recordsBySecond = new TreeMap<>();
		long records;

		long elapsedMs() {
			return (System.nanoTime() - startNs) / 1000000;
		}

		synchronized void add(long count, long sinceNs) {
			latenciesNs.add(System.nanoTime() - sinceNs);
			recordsBySecond.merge(elapsedMs() / 1000, count, Long::sum);
			records += count;
		}

		synchronized void print() {
			long elapsedMs = elapsedMs(), worst = records;

			for (long second = 0; second < elapsedMs / 1000; second++)
				worst = Math.min(worst, recordsBySecond.getOrDefault(second, 0L));
			Collections.sort(latenciesNs);
			System.out.println("records " + records);
			System.out.println("records_per_s " + records * 1000 / elapsedMs);
			System.out.println("worst_second_records " + worst);
			System.out.printf("p99_ms %.4f%n", latenciesNs.get(latenciesNs.size() * 99 / 100) / 1e6);
			System.out.printf("max_ms %.4f%n%n", latenciesNs.get(latenciesNs.size() - 1) / 1e6);
		}
	}

	static void produce(KafkaProducer<byte[], byte[]> producer, String topic, long ms) {
		var record = new ProducerRecord<byte[], byte[]>(topic, 0, null, "x".repeat(RECORD_BYTES).getBytes());
		var tally = new Tally();

		while (tally.elapsedMs() < ms) {
			for (int i = 1; i < RECORDS_PER_SAMPLE; i++)
				producer.send(record);
			long sentNs = System.nanoTime();
			producer.send(record, (metadata, error) -> {
				if (error != null) {
					error.printStackTrace();
					Runtime.getRuntime().halt(1);
				}
				tally.add(RECORDS_PER_SAMPLE, sentNs);
			});
		}
		producer.flush();
		tally.print();
	}

	/* Reads the log repeatedly. The latency is the time from one batch to the next. */
	static void read(KafkaConsumer<byte[], byte[]> consumer, String topic, long ms) {
		var partition = new TopicPartition(topic, 0);
		long end = consumer.endOffsets(List.of(partition)).get(partition);

		consumer.assign(List.of(partition));
		consumer.seek(partition, 0);
		var tally = new Tally();
		while (tally.elapsedMs() < ms) {
			long askedNs = System.nanoTime(), bytes = 0;

			for (var record : consumer.poll(Duration.ofSeconds(30)))
				bytes += record.value().length;
			tally.add(bytes / RECORD_BYTES, askedNs);
			if (consumer.position(partition) == end)
				consumer.seek(partition, 0);
		}
		tally.print();
	}

	public static void main(String[] arguments) {
		// The buffer holds eight batches. A larger one adds only waiting time.
		var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", arguments[0], "acks", "1",
		    "enable.idempotence", false, "batch.size", 256 << 10, "buffer.memory", 2L << 20, "linger.ms", 5,
		    "send.buffer.bytes", -1), new ByteArraySerializer(), new ByteArraySerializer());
		// A fetch at the end of the log must not delay the next pass.
		var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", arguments[0],
		    "max.poll.records", 10000, "receive.buffer.bytes", -1, "fetch.max.wait.ms", 0),
		    new ByteArrayDeserializer(), new ByteArrayDeserializer());

		for (var input = new Scanner(System.in); input.hasNext();) {
			if (input.next().equals("produce"))
				produce(producer, input.next(), input.nextLong());
			else
				read(consumer, input.next(), input.nextLong());
		}
	}
}

// A team's producer in Java: java History.java SERVERS TOPIC removed|mixed|open FIRST COUNT
// It prints each committed record as a line of the ledger; see client.py.
//
//   removed   sends records, and then deletes all records of the topic
//   mixed     sends in turns: without a transaction, in a committed one, and in an aborted one, with which it ends
//   open      sends in one transaction, creates the file "open", and commits when that file is removed

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class History {
    private static final int TURN = 250;
    private static String servers;
    private static String topic;

    public static void main(String[] args) throws Exception {
        servers = args[0];
        topic = args[1];
        int first = Integer.parseInt(args[3]);
        int count = Integer.parseInt(args[4]);
        try (var plain = connect(Map.of()); var atomic = connect(Map.of("transactional.id", "history-" + topic))) {
            atomic.initTransactions();
            switch (args[2]) {
                case "removed" -> {
                    send(plain, first, count);
                    deleteRecords(plain.partitionsFor(topic).size());
                }
                case "open" -> {
                    atomic.beginTransaction();
                    List<String> lines = send(atomic, first, count);
                    Path signal = Files.createFile(Path.of("open"));
                    while (Files.exists(signal)) {
                        Thread.sleep(20);
                    }
                    atomic.commitTransaction();
                    lines.forEach(System.out::println);
                }
                default -> {
                    for (int number = first; number < first + count; number += 2 * TURN) {
                        send(plain, number, TURN).forEach(System.out::println);
                        atomic.beginTransaction();
                        send(atomic, number + TURN, TURN).forEach(System.out::println);
                        atomic.commitTransaction();
                        atomic.beginTransaction();
                        send(atomic, 5_000_000 + number, TURN);
                        atomic.abortTransaction();
                    }
                }
            }
        }
    }

    private static KafkaProducer<byte[], byte[]> connect(Map<String, Object> settings) {
        var all = new HashMap<>(settings);
        all.put("bootstrap.servers", servers);
        return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
    }

    /** Sends JSON, binary values with newlines, and tombstones. Returns their lines when Kafka has them. */
    private static List<String> send(KafkaProducer<byte[], byte[]> producer, int first, int count) throws Exception {
        var lines = new ArrayList<String>();
        var answers = new ArrayList<Future<?>>();
        for (int number = first; number < first + count; number++) {
            byte[] key = ("customer-" + number % 500).getBytes(ISO_8859_1);
            String text = number % 3 == 0 ? "\n\0\u00ff" + number + "\r\n" : "{\"order\": " + number + "}";
            byte[] value = number % 97 == 1 ? null : text.getBytes(ISO_8859_1);
            var record = new ProducerRecord<>(topic, key, value);
            record.headers().add("trace", new byte[] {(byte) number});
            answers.add(producer.send(record));
            lines.add(HexFormat.of().formatHex(key) + " " + (value == null ? "-" : HexFormat.of().formatHex(value)));
        }
        producer.flush();
        for (var answer : answers) {
            answer.get();
        }
        return lines;
    }

    private static void deleteRecords(int partitions) throws Exception {
        var ends = new HashMap<TopicPartition, RecordsToDelete>();
        for (int partition = 0; partition < partitions; partition++) {
            ends.put(new TopicPartition(topic, partition), RecordsToDelete.beforeOffset(-1));
        }
        try (var admin = Admin.create(Map.of("bootstrap.servers", servers))) {
            admin.deleteRecords(ends).all().get();
        }
    }
}

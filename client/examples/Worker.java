// A worker over plain HTTP, for JDK 17. See "Write a worker in another language" in loggateway(8).
import java.net.*;
import java.net.http.*;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.*;
import java.util.concurrent.*;

public class Worker {
	static final int DEADLINE_SECONDS = 60; // must exceed a long poll (20 s), and the download of the largest record
	static final HttpClient CLIENT = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

	// Put your work here. It must be durable when this returns, and harmless if it is repeated. Throw if it fails.
	static void handle(int partition, long offset, byte[] record) throws Exception {
		System.out.write((partition + "\t" + offset + "\t" + new String(record, "UTF-8") + "\n").getBytes("UTF-8"));
		if (System.out.checkError()) throw new Exception("cannot write to standard output");
	}

	static void follow(String topic, Path file) throws Exception {
		String url = topic.replaceFirst("/$", "") + "/records?framing=binary&on_gap=earliest&reader=worker";
		if (Files.notExists(file)) save(file, header(read(url + "&limit=0"), "Stream-Next-Offset"));
		String position = Files.readString(file).replace("\uFEFF", "").strip(); // an editor may add a byte order mark
		if (position.isEmpty()) throw new Exception(file + " is empty; restore it, or remove it to read from the start");
		while (true) {
			var answer = read(url + "&live=long-poll&offset=" + URLEncoder.encode(position, "UTF-8"));
			String next = header(answer, "Stream-Next-Offset"), skipped = header(answer, "Logbroker-Skipped");
			if (!skipped.isEmpty()) System.err.println("retention removed " + skipped + " unread records");
			for (var body = ByteBuffer.wrap(answer.body()); body.hasRemaining();) {
				int partition = body.getInt();
				long offset = body.getLong();
				body.getInt(); // the CRC-32C
				byte[] record = new byte[body.getInt()];
				body.get(record);
				try {
					handle(partition, offset, record);
				} catch (Exception | Error error) {
					throw new Exception("failed at partition " + partition + ", offset " + offset, error);
				}
			}
			if (!next.equals(position)) save(file, next);
			position = next;
		}
	}

	// Repeats a GET until a whole answer with a position arrives. Throws at an error that waiting cannot fix.
	static HttpResponse<byte[]> read(String url) throws Exception {
		for (;; Thread.sleep(1000)) {
			try {
				var answer = send(HttpRequest.newBuilder(URI.create(url)).build());
				int status = answer.statusCode();
				if (status < 300 && !header(answer, "Stream-Next-Offset").isEmpty()) return answer;
				if (status == 409) throw new Exception("409 in partition " + header(answer, "Logbroker-Partition")
				    + ": the log has changed; see \"Rewind consumers\" in logbroker-operations(7)");
				if (status != 408 && status != 429 && status < 502) throw new Exception(explain(answer));
				System.err.println("retrying: " + explain(answer));
			} catch (ExecutionException | TimeoutException error) {
				System.err.println("retrying " + url + ": " + error);
			}
		}
	}

	// After a crash or a power cut, the file holds the old position or the new one. On Windows, omit the last line.
	static void save(Path file, String position) throws Exception {
		Path fresh = Files.writeString(Path.of(file + ".new"), position + "\n");
		try (var content = FileChannel.open(fresh, StandardOpenOption.WRITE)) { content.force(true); }
		Files.move(fresh, file, StandardCopyOption.ATOMIC_MOVE);
		try (var directory = FileChannel.open(file.toAbsolutePath().getParent())) { directory.force(true); }
	}

	// Sends one POST. HttpClient does not repeat it, unless you set jdk.httpclient.enableAllMethodRetry.
	// After NotStored, a retry is safe. After any other exception, a retry can store the records twice.
	static void append(String topic, byte[] lines) throws Exception {
		var request = HttpRequest.newBuilder(URI.create(topic + "?framing=lines&ack=forced"));
		try {
			var answer = send(request.POST(HttpRequest.BodyPublishers.ofByteArray(lines)).build());
			if (header(answer, "Logbroker-Stored").equals("no")) throw new NotStored(explain(answer));
			if (answer.statusCode() != 204) throw new Exception("outcome unknown: " + explain(answer));
		} catch (ExecutionException | TimeoutException error) {
			if (error.getCause() instanceof ConnectException) throw new NotStored("cannot connect");
			throw new Exception("outcome unknown: " + error);
		}
	}

	@SuppressWarnings("serial") static class NotStored extends Exception { NotStored(String why) { super(why); } }

	// HttpRequest's own timeout ends with the headers. This deadline also covers a body that stalls.
	static HttpResponse<byte[]> send(HttpRequest request) throws Exception {
		var pending = CLIENT.sendAsync(request, HttpResponse.BodyHandlers.ofByteArray());
		try { return pending.get(DEADLINE_SECONDS, TimeUnit.SECONDS); } finally { pending.cancel(true); }
	}

	static String header(HttpResponse<?> answer, String name) { return answer.headers().firstValue(name).orElse(""); }
	static String explain(HttpResponse<byte[]> answer) { return answer.statusCode() + " " + new String(answer.body()).trim(); }

	public static void main(String[] args) throws Exception {
		if (args.length == 3 && args[0].equals("follow")) follow(args[1], Path.of(args[2]));
		else if (args.length == 2 && args[0].equals("append")) append(args[1], System.in.readAllBytes());
		else throw new Exception("usage: java Worker.java follow TOPIC_URL POSITION_FILE | append TOPIC_URL <LINES");
	}
}

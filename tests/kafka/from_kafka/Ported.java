// A ported producer: java Ported URL <LINES. Each line is "KEY RECORD" in hexadecimal, with "-" for no key.

import java.util.HexFormat;

public class Ported {
    public static void main(String[] args) throws Exception {
        var topic = Worker.Topic.parse(args[0]);
        for (String line : new String(System.in.readAllBytes()).lines().toList()) {
            String[] words = line.split(" ");
            byte[] key = words[0].equals("-") ? null : HexFormat.of().parseHex(words[0]);
            Worker.appendRecord(topic, key, HexFormat.of().parseHex(words[1]));
        }
    }
}

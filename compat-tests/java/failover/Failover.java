import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Producers and consumers that measure their pauses. harness/failover.go describes the commands. */
public class Failover {
    /** The pauses of one client on one partition. */
    static class Meter {
        /** Since when each record is awaited, by its number. A consumer awaits one record, the next offset. */
        private final TreeMap<Long, Long> awaited = new TreeMap<>();
        private long records, errors, longest;

        synchronized void expect(long number) {
            awaited.put(number, now());
        }

        synchronized void produced(long number, boolean ok) {
            longest = Math.max(longest, now() - awaited.remove(number));
            records++;
            errors += ok ? 0 : 1;
        }

        synchronized void consumed(long offset) {
            if (!awaited.isEmpty()) produced(awaited.firstKey(), awaited.firstKey() == offset);
            expect(offset + 1);
        }

        synchronized void reset() {
            longest = 0;
        }

        synchronized String report() {
            long current = awaited.isEmpty() ? 0 : now() - awaited.firstEntry().getValue();
            return records + "\t" + errors + "\t" + Math.max(longest, current) + "\t" + current;
        }

        private static long now() {
            return System.nanoTime() / 1_000_000;
        }
    }

    static class Client {
        final Map<Integer, Meter> meters = new TreeMap<>();
        final Map<String, Object> settings = new HashMap<>();
        final String name, topic;
        volatile boolean stopped;
        Thread thread;

        Client(String name, List<String> args) {
            this.name = name;
            topic = args.get(1);
            settings.put("bootstrap.servers", args.get(0));
            for (String partition : args.get(2).split(",")) meters.put(Integer.parseInt(partition), new Meter());
            for (String setting : args.subList(4, args.size())) settings.put(setting.split("=")[0], setting.split("=")[1]);
        }

        void produce(long every) {
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                for (long next = 0; !stopped; next++) {
                    long number = next;
                    meters.forEach((partition, meter) -> {
                        meter.expect(number);
                        var record = new ProducerRecord<String, String>(topic, partition, null, name + " " + partition + " " + number);
                        producer.send(record, (result, error) -> meter.produced(number, error == null));
                    });
                    Thread.sleep(every);
                }
            } catch (InterruptedException e) {
                throw new IllegalStateException(e);
            }
        }

        void consume(String group) {
            if (!group.equals("-")) settings.put("group.id", group);
            try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                List<TopicPartition> partitions = new ArrayList<>();
                for (int partition : meters.keySet()) partitions.add(new TopicPartition(topic, partition));
                if (group.equals("-")) consumer.assign(partitions);
                else consumer.subscribe(List.of(topic));
                while (!stopped) {
                    for (var record : consumer.poll(Duration.ofMillis(500))) meters.get(record.partition()).consumed(record.offset());
                }
            }
        }
    }

    public static void main(String[] unused) throws Exception {
        Map<String, Client> clients = new HashMap<>();
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            List<String> words = Arrays.asList(line.split("\t"));
            String number = words.get(0), name = words.get(1), command = words.get(2);
            List<String> args = words.subList(3, words.size());
            Client client = clients.computeIfAbsent(name, n -> new Client(n, args));
            switch (command) {
                case "produce" -> (client.thread = new Thread(() -> client.produce(Long.parseLong(args.get(3))))).start();
                case "consume" -> (client.thread = new Thread(() -> client.consume(args.get(3)))).start();
                case "reset" -> client.meters.values().forEach(Meter::reset);
                case "report" -> client.meters.forEach((partition, meter) -> System.out.println(number + "\t" + partition + "\t" + meter.report()));
                case "stop" -> {
                    client.stopped = true;
                    client.thread.join();
                }
                default -> throw new IllegalArgumentException("unknown command: " + command);
            }
            System.out.println(number + "\t.");
        }
        Runtime.getRuntime().halt(0); // clients may be waiting for a lost broker
    }
}

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogManager;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Producers and consumers that report what they see. harness/failover.go describes the commands. */
public class Failover {
    static final Duration POLL = Duration.ofMillis(500);
    /** The library's threads inherit the client from the thread that created the producer or the consumer. */
    static final InheritableThreadLocal<Client> OWNER = new InheritableThreadLocal<>();

    /** Passes each line of the library's log to the client that caused the line. */
    static class Warnings extends Handler {
        @Override
        public void publish(LogRecord line) {
            String cause = line.getThrown() == null ? "" : ": " + line.getThrown();
            if (OWNER.get() != null) OWNER.get().note("logged", -1, 0, line.getMessage() + cause);
        }

        @Override
        public void flush() {}

        @Override
        public void close() {}
    }

    static class Client implements ConsumerRebalanceListener {
        final Queue<String> events = new ConcurrentLinkedQueue<>();
        final Map<String, Object> settings = new HashMap<>();
        final List<Integer> partitions;
        final String name, topic;
        volatile boolean stopped;
        volatile long workMillis;
        volatile int pausedPartition = -1;

        Client(String name, List<String> args) {
            this.name = name;
            topic = args.get(1);
            settings.put("bootstrap.servers", args.get(0));
            partitions = Arrays.stream(args.get(2).split(",")).map(Integer::valueOf).toList();
            for (String setting : args.subList(4, args.size())) settings.put(setting.split("=")[0], setting.split("=", 2)[1]);
        }

        void start(Runnable work) {
            new Thread(() -> {
                OWNER.set(this);
                try {
                    work.run();
                } catch (RuntimeException error) {
                    note("exited", -1, 0, error.toString());
                }
            }).start();
        }

        void note(String kind, int partition, long number, String text) {
            events.add(System.currentTimeMillis() + "\t" + kind + "\t" + partition + "\t" + number + "\t" + text.replace('\n', ' '));
        }

        void noteResult(int partition, long number, Exception error) {
            note(error == null ? "acked" : "failed", partition, number, error == null ? "" : error.toString());
        }

        void noteRecords(ConsumerRecords<String, String> records) {
            for (var record : records) {
                note("read", record.partition(), record.offset(), record.value());
                if (workMillis > 0) sleep(workMillis);
            }
        }

        void backOff(RuntimeException error) {
            note("fatal", -1, 0, error.toString());
            sleep(500);
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
            note("assigned", -1, 0, "");
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> revoked) {}

        KafkaProducer<String, String> newProducer() {
            return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        }

        KafkaConsumer<String, String> newConsumer(String group) {
            if (!group.equals("-")) settings.put("group.id", group);
            var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            if (group.equals("-")) consumer.assign(partitions.stream().map(partition -> new TopicPartition(topic, partition)).toList());
            else if (topic.startsWith("^")) consumer.subscribe(Pattern.compile(topic), this);
            else consumer.subscribe(List.of(topic), this);
            return consumer;
        }

        void produce(long every) {
            try (var producer = newProducer()) {
                for (long number = 0; !stopped; number++) {
                    for (int partition : partitions) send(producer, partition, number);
                    sleep(every);
                }
            }
            note("stopped", -1, 0, "");
        }

        void send(KafkaProducer<String, String> producer, int partition, long number) {
            String value = name + " " + partition + " " + number;
            note("sent", partition, number, value);
            try {
                producer.send(new ProducerRecord<>(topic, partition, null, value), (result, error) -> noteResult(partition, number, error));
            } catch (RuntimeException error) {
                noteResult(partition, number, error);
            }
        }

        void consume(String group) {
            try (var consumer = newConsumer(group)) {
                while (!stopped) {
                    try {
                        applyPause(consumer);
                        noteRecords(consumer.poll(POLL));
                    } catch (RuntimeException error) {
                        backOff(error);
                    }
                }
            }
        }

        /** Only the thread that polls may use a consumer. */
        void applyPause(KafkaConsumer<String, String> consumer) {
            for (var partition : consumer.assignment()) {
                boolean wanted = partition.partition() == pausedPartition;
                if (wanted == consumer.paused().contains(partition)) continue;
                if (wanted) consumer.pause(List.of(partition));
                else consumer.resume(List.of(partition));
            }
        }

        void share(String group) {
            settings.put("group.id", group);
            try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(topic));
                while (!stopped) {
                    try {
                        noteRecords(consumer.poll(POLL));
                    } catch (RuntimeException error) {
                        backOff(error);
                    }
                }
            }
        }

        /** After an error, the loop starts again with new clients, as a supervised application does. */
        void copy(String group) {
            settings.putAll(Map.of("enable.auto.commit", "false", "isolation.level", "read_committed"));
            while (!stopped) {
                var producer = newProducer();
                try (var consumer = newConsumer(group)) {
                    producer.initTransactions();
                    while (!stopped) copyOnce(consumer, producer);
                } catch (RuntimeException error) {
                    backOff(error);
                } finally {
                    producer.close(Duration.ZERO);
                }
            }
            note("stopped", -1, 0, "");
        }

        void copyOnce(KafkaConsumer<String, String> consumer, KafkaProducer<String, String> producer) {
            var records = consumer.poll(POLL);
            if (records.isEmpty()) return;
            producer.beginTransaction();
            for (var record : records) producer.send(new ProducerRecord<>(topic + "-copy", record.partition(), null, record.value()));
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            producer.commitTransaction();
            noteRecords(records);
        }
    }

    static void sleep(long millis) {
        try {
            Thread.sleep(millis);
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    public static void main(String[] unused) throws Exception {
        LogManager.getLogManager().reset();
        Logger.getLogger("").setLevel(Level.WARNING);
        Logger.getLogger("").addHandler(new Warnings());
        Map<String, Client> clients = new HashMap<>();
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            List<String> words = Arrays.asList(line.split("\t"));
            String number = words.get(0), name = words.get(1), command = words.get(2);
            List<String> args = words.subList(3, words.size());
            if (List.of("produce", "consume", "share", "copy").contains(command)) clients.put(name, new Client(name, args));
            Client client = clients.get(name);
            var response = new StringBuilder();
            switch (command) {
                case "produce" -> client.start(() -> client.produce(Long.parseLong(args.get(3))));
                case "consume" -> client.start(() -> client.consume(args.get(3)));
                case "share" -> client.start(() -> client.share(args.get(3)));
                case "copy" -> client.start(() -> client.copy(args.get(3)));
                case "work" -> client.workMillis = Long.parseLong(args.get(0));
                case "pause" -> client.pausedPartition = Integer.parseInt(args.get(0));
                case "resume" -> client.pausedPartition = -1;
                case "stop" -> client.stopped = true;
                case "clear" -> {
                    clients.values().forEach(each -> each.stopped = true);
                    clients.clear();
                }
                case "events" -> {
                    for (String event; (event = client.events.poll()) != null; ) response.append(number + "\t" + event + "\n");
                }
                default -> throw new IllegalArgumentException("unknown command: " + command);
            }
            System.out.println(response + number + "\t.");
        }
        Runtime.getRuntime().halt(0); // clients may be waiting for a lost broker
    }
}

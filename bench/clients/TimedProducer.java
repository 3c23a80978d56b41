import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** All runs share one warm JVM. real_producer.go describes the input and the output. */
public class TimedProducer {
    public static void main(String[] args) {
        for (var in = new Scanner(System.in); in.hasNext(); ) {
            System.out.println(run(in.next(), in.next(), new byte[in.nextInt()], in.nextInt(), in.nextLong(), in.nextLong(), in.nextBoolean(), in.nextLine()));
        }
    }

    static CharSequence run(String bootstrap, String topic, byte[] value, int rate, long from, long until, boolean flush, String settings) {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap));
        new Scanner(settings).tokens().map(setting -> setting.split("=")).forEach(pair -> config.put(pair[0], pair[1]));
        boolean keys = config.remove("keys") != null;
        var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        for (var partition : producer.partitionsFor(topic)) {
            producer.send(new ProducerRecord<>(topic, partition.partition(), null, value));
        }
        producer.flush();
        var results = new StringBuffer();
        System.out.println();
        long start = System.nanoTime();
        for (long i = 0, now; (now = System.nanoTime() - start) < until; ) {
            long due = rate == 0 ? now : i * 1_000_000_000 / rate;
            if (due > now) {
                LockSupport.parkNanos(due - now);
                continue;
            }
            i++;
            producer.send(new ProducerRecord<>(topic, keys ? Long.toString(i).getBytes() : null, value), (metadata, error) -> {
                long done = System.nanoTime() - start;
                if (done >= from && (flush || done < until)) {
                    results.append((error == null ? done - due : error.getClass().getSimpleName()) + " ");
                }
            });
        }
        if (flush) {
            producer.flush();
        }
        producer.close(Duration.ZERO);
        return results;
    }
}

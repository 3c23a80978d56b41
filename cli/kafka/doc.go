// Package kafka implements Kafka's command line tools with the same options, output and exit
// codes, so that existing scripts and health checks work without a JVM.
//
// Each tool is one file. Run finds a tool by name. testdata/ contains the output of Apache
// Kafka's tools, as recorded by compat-tests.
//
// docs/reference/kafka-tools.md has the differences that users meet. These are the finer rules:
//
//   - A change fails for a second word after a value, a flag that is turned off, an option with a typographic dash or a leading space, a
//     name after --all-topics, a --topic that contradicts --all-topics or --from-file, or only topic settings for a broker.
//     kafka-console-producer counts as a change. Other extra words get a warning. An option with a space after its hyphens takes effect.
//   - The tools for groups also reject a date that does not exist, and a row of an offsets file with an empty field. If the commit of a
//     reset fails, they say whether the group was partly reset, or may have been. For a group that does not exist, the exit code is Kafka's.
//   - kafka-streams-groups --reset-offsets checks each --group and each --delete-internal-topic before it changes anything. --all-groups
//     skips and reports the groups that are active or lack the topic.
//   - kafka-transactions abort and find-hanging recognize a live transaction even if the user may not describe its transactional id.
//     Without DESCRIBE on the cluster, they only warn.
//   - Reassignment plans and payload files may be UTF-8 or UTF-16, and may have up to 64 MiB.
//   - Without --compression-codec, kafka-console-producer applies the compression.type of a properties file.
//   - rebalance.time.ms of kafka-consumer-perf-test counts the first join only.
//   - A running broker writes the newest index entries in the background, so kafka-dump-log may find those files missing or short.
//   - A closed pipe is not a failure.
package kafka

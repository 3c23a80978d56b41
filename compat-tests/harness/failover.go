package harness

import "slices"

// FailoverProbe starts a program whose clients run by themselves and measure their pauses, with "java" or "librdkafka".
// Clients have their library's defaults, except for the given settings. The commands are:
//
//	produce BOOTSTRAP TOPIC PARTITIONS EVERY_MS KEY=VALUE...  writes "CLIENT PARTITION NUMBER" to each of the partitions ("0,2")
//	consume BOOTSTRAP TOPIC PARTITIONS GROUP                  reads the partitions from their ends; in a group unless GROUP is "-"
//	reset                                                     forgets the pauses so far
//	stop                                                      ends a producer once all its records have a result
//	report                                                    for each partition: PARTITION RECORDS ERRORS LONGEST_MS CURRENT_MS
//
// A producer's pause is the time that a record waits for its result, and its errors are the records that failed.
// A consumer's pause is the time between two records, and its errors are the records whose offset is not the next.
func FailoverProbe(library string) (*Driver, error) {
	if library == "java" {
		java, classes, err := javaProgram("java-failover", KafkaVersion, source("java", "failover", "Failover.java"))
		if err != nil {
			return nil, err
		}
		return StartDriver(library, java, slices.Concat(JavaFlags, []string{"-cp", classes, "Failover"})...)
	}
	python, err := PythonBin()
	if err != nil {
		return nil, err
	}
	return StartDriver(library, python, pythonArgs("failover.py")...)
}

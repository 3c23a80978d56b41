package harness

import "slices"

// FailoverProbe starts a program whose clients run by themselves and report what they see, with "java" or "librdkafka".
// Clients have their library's defaults, except for the given settings. The commands are:
//
//	produce BOOTSTRAP TOPIC PARTITIONS EVERY_MS KEY=VALUE...  writes "CLIENT PARTITION NUMBER" to each of the partitions ("0,2")
//	consume BOOTSTRAP TOPIC PARTITIONS GROUP KEY=VALUE...     reads the partitions; in a group unless GROUP is "-"
//	copy BOOTSTRAP TOPIC PARTITIONS GROUP KEY=VALUE...        copies TOPIC to TOPIC-copy in transactions; only Java has it
//	stop                                                      asks a producer or a copy loop to end
//	clear                                                     asks all clients to end, and forgets them; only Java has it
//	events                                                    the events since the last call: UNIX_MS KIND PARTITION NUMBER TEXT
//
// The kinds of events are:
//
//	sent      a producer passes its record NUMBER, with the value TEXT, to the library
//	acked     that record has succeeded
//	failed    that record has failed with the error TEXT
//	read      a consumer has read, or a copy loop has committed, the value TEXT at the offset NUMBER
//	assigned  a consumer got an assignment
//	error     a consumer got the error TEXT
//	stopped   the client has ended, and all its records have a result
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

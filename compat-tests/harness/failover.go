package harness

import (
	"fmt"
	"slices"
)

// FailoverProbe starts a program whose clients run by themselves and report what they see. The libraries are java, librdkafka,
// kafkajs, kafka-python-2, kafka-python-3 and aiokafka. Clients have their library's defaults, except for the given settings.
// The consumers of every library accept auto.offset.reset=earliest and latest. If the TOPIC of consume begins with ^, it is a pattern,
// except for KafkaJS. The commands are:
//
//	produce BOOTSTRAP TOPIC PARTITIONS EVERY_MS KEY=VALUE...  writes "CLIENT PARTITION NUMBER" to each of the partitions ("0,2")
//	consume BOOTSTRAP TOPIC PARTITIONS GROUP KEY=VALUE...     reads the partitions; Java and librdkafka use no group if GROUP is "-"
//	share BOOTSTRAP TOPIC PARTITIONS GROUP KEY=VALUE...       reads in a share group; only Java and librdkafka have it
//	copy BOOTSTRAP TOPIC PARTITIONS GROUP KEY=VALUE...        copies TOPIC to TOPIC-copy in transactions; only Java has it
//	work MS                                                   from now on, a consumer takes so long for each record
//	pause PARTITION, resume                                   pauses one partition of a consumer that is in no share group
//	stop                                                      asks a producer, a copy loop or a Java consumer to end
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
//	error     a consumer got the error TEXT, and its library continues
//	fatal     the library has thrown the error TEXT from a poll, or has marked the error as fatal; most applications would end
//	logged    the library has logged the warning or the error TEXT
//	exited    the client could not start, or has given up, with the error TEXT
//	stopped   the client has ended, and all its records have a result
func FailoverProbe(library string) (*Driver, error) {
	program, args, err := probeCommand(library)
	if err != nil {
		return nil, err
	}
	return StartDriver(library, program, args...)
}

func probeCommand(library string) (program string, args []string, err error) {
	switch library {
	case "java":
		installJars := func() (string, error) {
			return jars("probe-"+KafkaVersion, source("java", "failover", "pom.xml"), "-Dclients="+KafkaVersion)
		}
		java, classes, err := compileJava("java-probe", installJars, source("java", "failover", "Failover.java"))
		return java, slices.Concat(JavaFlags, []string{"-cp", classes, "Failover"}), err
	case "kafkajs":
		return nodeProgram("kafkajs_probe.js", library)
	case "librdkafka", "aiokafka":
		program, err = PythonBin()
		return program, pythonArgs(library + "_probe.py"), err
	case "kafka-python-2":
		program, err = pythonWith(library, "kafka-python-2-requirements.txt")
		return program, pythonArgs("kafka_python_probe.py"), err
	case "kafka-python-3":
		program, err = PythonBin()
		return program, pythonArgs("kafka_python_probe.py"), err
	}
	return "", nil, fmt.Errorf("there is no probe for the library %q", library)
}

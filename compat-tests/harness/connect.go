package harness

// ConnectWorker is the command line of connect-distributed.sh with a worker's properties. The connectors for files are installed.
func ConnectWorker(properties string) (MemberCommand, error) {
	java, err := Need("java", "Kafka Connect")
	if err != nil {
		return MemberCommand{}, err
	}
	libs, err := jars("connect-"+mirrorVersion, source("java", "connect.pom.xml"), "-Dkafka="+mirrorVersion)
	args := append([]string{}, JavaFlags...)
	args = append(args, logging(mirrorVersion), "-cp", libs+"/*", "org.apache.kafka.connect.cli.ConnectDistributed", properties)
	return MemberCommand{Program: java, Args: args}, err
}

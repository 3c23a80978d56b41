package harness

import (
	"fmt"
	"path/filepath"
)

// mirrorVersion is the newest release of MirrorMaker and of the connectors for files that is published everywhere.
const mirrorVersion = "4.3.1"

// NewMirrorMaker makes the process of connect-mirror-maker.sh, with its properties.
func NewMirrorMaker(file string) (*Broker, error) {
	java, err := Need("java", "MirrorMaker")
	if err != nil {
		return nil, err
	}
	libs, err := jars("mirror-"+mirrorVersion, source("java", "mirror.pom.xml"), "-Dkafka="+mirrorVersion)
	if err != nil {
		return nil, fmt.Errorf("MirrorMaker: %w", err)
	}
	b := &Broker{Name: "mirrormaker", dir: filepath.Dir(file), program: java, ready: "Kafka MirrorMaker started"}
	b.args = append(append([]string{}, SmallJVM...), logging(mirrorVersion), "-cp", libs+"/*", "org.apache.kafka.connect.mirror.MirrorMaker", file)
	return b, nil
}

package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const realRecordBytes = 1000

// realProducer is a program in clients/, or compat-tests/timedproducer. For each line of input, a new producer writes records without keys:
//
//	BOOTSTRAP TOPIC RECORD-BYTES RECORDS-PER-SECOND FROM UNTIL FLUSH [SETTING=VALUE...]
//
// The program prints an empty line when its clock starts. At the end it prints one line, with a word for each record that completed
// between FROM and UNTIL: the time since the record was due, or the name of an error. If FLUSH is true, it also waits for the remaining
// records, and prints them too. Times are in nanoseconds. For Java, the rate 0 means as fast as possible. Except for
// kafka-python, the setting keys=true gives each record a key of its own.
type realProducer struct {
	name string
	cmd  *exec.Cmd
	in   io.Writer
	out  *bufio.Reader
}

func clientSource(name string) string {
	return filepath.Join(filepath.Dir(harness.Root()), "bench", "clients", name)
}

// startJavaProducer leaves out the optimizing compiler, which would take CPU from the brokers for a minute.
func startJavaProducer() (*realProducer, error) {
	return startJavaProducerWith("-XX:TieredStopAtLevel=1")
}

func startJavaProducerWith(compiler string) (*realProducer, error) {
	jars, err := harness.KafkaJars()
	if err != nil {
		return nil, err
	}
	return startRealProducer("Java", "java", "-Xmx512m", compiler, "-XX:+UseSerialGC", "-Dlog4j2.level=OFF",
		"-cp", jars+"/*", clientSource("TimedProducer.java"))
}

func startPythonProducer(library string) (*realProducer, error) {
	python, err := harness.PythonBin()
	if err != nil {
		return nil, err
	}
	return startRealProducer(library, python, clientSource("timed_producer.py"), library)
}

func (b *bench) startProducer(library string) (*realProducer, error) {
	switch library {
	case "Java":
		return startJavaProducer()
	case "librdkafka", "kafka-python":
		return startPythonProducer(library)
	}
	program, err := b.buildOnce("compat-tests", "./timedproducer")
	if err != nil {
		return nil, err
	}
	return startRealProducer(library, program, library)
}

func startRealProducer(name, program string, args ...string) (*realProducer, error) {
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &realProducer{name, cmd, in, bufio.NewReader(out)}, onAnyCPU(cmd.Start)
}

func (p *realProducer) stop() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait() // reports the kill
}

// producerRun is one line of a realProducer's input. The queues fill during lead, and the records count during length.
type producerRun struct {
	topic, settings string
	rate            int
	// recordBytes is realRecordBytes if it is 0.
	recordBytes  int
	lead, length time.Duration
	flush        bool
}

// run returns the latencies of the records that count. It calls meanwhile when they begin to count.
func (p *realProducer) run(s *subject, r producerRun, meanwhile func() error) (took []time.Duration, err error) {
	if _, err = fmt.Fprintln(p.in, s.addr, r.topic, cmp.Or(r.recordBytes, realRecordBytes), r.rate, int64(r.lead), int64(r.lead+r.length), r.flush, r.settings); err == nil {
		_, err = p.out.ReadString('\n')
	}
	if err != nil {
		return nil, fmt.Errorf("the %s producer has ended: %w", p.name, err)
	}
	time.Sleep(r.lead)
	failure := meanwhile()
	line, err := p.out.ReadString('\n')
	if err = errors.Join(failure, err); err != nil {
		return nil, fmt.Errorf("a run of the %s producer: %w", p.name, err)
	}
	for word := range strings.FieldsSeq(line) {
		nanos, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s: the %s producer reports %s", s.name, p.name, word)
		}
		took = append(took, time.Duration(nanos))
	}
	if len(took) == 0 {
		return nil, fmt.Errorf("%s acknowledged no record of the %s producer in %s", s.name, p.name, r.length)
	}
	return took, nil
}

// measure counts for d, after a quarter of d in which the queues fill. The sample's amount is bytes.
func (p *realProducer) measure(s *subject, topic string, rate int, d time.Duration) (sample, error) {
	var took []time.Duration
	m, err := s.timed(0, func() (err error) {
		took, err = p.run(s, producerRun{topic: topic, rate: rate, lead: d / 4, length: d}, sleeping(0))
		return err
	})
	if err != nil {
		return m, err
	}
	// The CPU times are of the whole run, so the counted rate is extended to the whole run too.
	m.amount = int64(float64(len(took)*realRecordBytes) * m.wall.Seconds() / d.Seconds())
	m.setLatency(took)
	return m, nil
}

package main

import (
	"bufio"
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

// realProducer is a program in clients/. For each line of input, a new producer writes records without keys:
//
//	BOOTSTRAP TOPIC RECORD-BYTES RECORDS-PER-SECOND FROM UNTIL
//
// The program then prints one line, with a word for each record that completed between FROM and UNTIL: the time since the record
// was due, or the name of an error. Times are in nanoseconds. For Java, the rate 0 means as fast as possible.
type realProducer struct {
	name string
	cmd  *exec.Cmd
	in   io.Writer
	out  *bufio.Reader
}

func clientSource(name string) string {
	return filepath.Join(filepath.Dir(harness.Root()), "bench", "clients", name)
}

func startJavaProducer() (*realProducer, error) {
	jars, err := harness.KafkaJars()
	if err != nil {
		return nil, err
	}
	// The optimizing compiler would take CPU from the brokers for a minute.
	return startRealProducer("Java", "java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dlog4j2.level=OFF",
		"-cp", jars+"/*", clientSource("TimedProducer.java"))
}

func startLibrdkafkaProducer() (*realProducer, error) {
	python, err := harness.PythonBin()
	if err != nil {
		return nil, err
	}
	return startRealProducer("librdkafka", python, clientSource("timed_producer.py"))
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

// measure counts for d, after a quarter of d in which the queues fill. The sample's amount is bytes.
func (p *realProducer) measure(s *subject, topic string, rate int, d time.Duration) (sample, error) {
	var line string
	m, err := s.timed(0, func() (err error) {
		if _, err = fmt.Fprintln(p.in, s.addr, topic, realRecordBytes, rate, int64(d/4), int64(d/4+d)); err == nil {
			line, err = p.out.ReadString('\n')
		}
		return err
	})
	if err != nil {
		return m, fmt.Errorf("the %s producer has ended: %w", p.name, err)
	}
	var took []time.Duration
	for word := range strings.FieldsSeq(line) {
		nanos, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return m, fmt.Errorf("%s: the %s producer reports %s", s.name, p.name, word)
		}
		took = append(took, time.Duration(nanos))
	}
	if len(took) == 0 {
		return m, fmt.Errorf("%s acknowledged no record of the %s producer in %s", s.name, p.name, d)
	}
	// The CPU times are of the whole run, so the counted rate is extended to the whole run too.
	m.amount = int64(float64(len(took)*realRecordBytes) * m.wall.Seconds() / d.Seconds())
	m.setLatency(took)
	return m, nil
}

package clients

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

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const RealRecordBytes = 1000

// RealProducer is a program in clients/, or compat-tests/timedproducer. For each line of input, a new producer writes records without keys:
//
//	BOOTSTRAP TOPIC RECORD-BYTES RECORDS-PER-SECOND FROM UNTIL FLUSH [SETTING=VALUE...]
//
// The program prints an empty line when its clock starts. At the end it prints one line, with a word for each record that completed
// between FROM and UNTIL: the time since the record was due, or the name of an error. If FLUSH is true, it also waits for the remaining
// records, and prints them too. Times are in nanoseconds. For Java, the rate 0 means as fast as possible. Except for
// kafka-python, the setting keys=true gives each record a key of its own.
type RealProducer struct {
	Name string
	Cmd  *exec.Cmd
	in   io.Writer
	out  *bufio.Reader
}

func ClientSource(name string) string {
	return filepath.Join(filepath.Dir(harness.Root()), "bench", "clients", name)
}

// StartJavaProducer leaves out the optimizing compiler, which would take CPU from the brokers for a minute.
func StartJavaProducer() (*RealProducer, error) {
	return StartJavaProducerWith("-XX:TieredStopAtLevel=1")
}

func StartJavaProducerWith(compiler string) (*RealProducer, error) {
	jars, err := harness.KafkaJars()
	if err != nil {
		return nil, err
	}
	return StartRealProducer("Java", "java", "-Xmx512m", compiler, "-XX:+UseSerialGC", "-Dlog4j2.level=OFF",
		"-cp", jars+"/*", ClientSource("TimedProducer.java"))
}

func StartPythonProducer(library string) (*RealProducer, error) {
	python, err := harness.PythonBin()
	if err != nil {
		return nil, err
	}
	return StartRealProducer(library, python, ClientSource("timed_producer.py"), library)
}

func StartRealProducer(name, program string, args ...string) (*RealProducer, error) {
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
	return &RealProducer{name, cmd, in, bufio.NewReader(out)}, machine.OnAnyCPU(cmd.Start)
}

func (p *RealProducer) Stop() {
	_ = p.Cmd.Process.Kill()
	_ = p.Cmd.Wait() // reports the kill
}

// ProducerRun is one line of a RealProducer's input. The queues fill during lead, and the records count during length.
type ProducerRun struct {
	Topic, Settings string
	Rate            int
	// RecordBytes is RealRecordBytes if it is 0.
	RecordBytes  int
	Lead, Length time.Duration
	Flush        bool
}

// Run returns the latencies of the records that count. It calls meanwhile when they begin to count.
func (p *RealProducer) Run(s *brokers.Subject, r ProducerRun, meanwhile func() error) (took []time.Duration, err error) {
	if _, err = fmt.Fprintln(p.in, s.Addr, r.Topic, cmp.Or(r.RecordBytes, RealRecordBytes), r.Rate, int64(r.Lead), int64(r.Lead+r.Length), r.Flush, r.Settings); err == nil {
		_, err = p.out.ReadString('\n')
	}
	if err != nil {
		return nil, fmt.Errorf("the %s producer has ended: %w", p.Name, err)
	}
	time.Sleep(r.Lead)
	failure := meanwhile()
	line, err := p.out.ReadString('\n')
	if err = errors.Join(failure, err); err != nil {
		return nil, fmt.Errorf("a run of the %s producer: %w", p.Name, err)
	}
	for word := range strings.FieldsSeq(line) {
		nanos, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s: the %s producer reports %s", s.Name, p.Name, word)
		}
		took = append(took, time.Duration(nanos))
	}
	if len(took) == 0 {
		return nil, fmt.Errorf("%s acknowledged no record of the %s producer in %s", s.Name, p.Name, r.Length)
	}
	return took, nil
}

// Measure counts for d, after a quarter of d in which the queues fill. The sample's amount is bytes.
func (p *RealProducer) Measure(s *brokers.Subject, topic string, rate int, d time.Duration) (stats.Sample, error) {
	var took []time.Duration
	m, err := s.Timed(0, func() (err error) {
		took, err = p.Run(s, ProducerRun{Topic: topic, Rate: rate, Lead: d / 4, Length: d}, machine.Sleeping(0))
		return err
	})
	if err != nil {
		return m, err
	}
	// The CPU times are of the whole run, so the counted rate is extended to the whole run too.
	m.Amount = int64(float64(len(took)*RealRecordBytes) * m.Wall.Seconds() / d.Seconds())
	m.SetLatency(took)
	return m, nil
}

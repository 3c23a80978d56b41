package main

import (
	"bufio"
	"context"
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestLogAsKafka starts a broker as containers do, and finds on its standard output what
// scripts written for Kafka wait for. The topics that it was told to make are there then.
func TestLogAsKafka(t *testing.T) {
	port := unusedPort(t)
	cmd := command(context.Background(), t.TempDir(), "start")
	cmd.Env = append(cmd.Env, "KAFKA_LOG_FORMAT=kafka", "KAFKA_CREATE_TOPICS=orders:3:1:compact,old", "KAFKA_HTTP_ADDRESS=",
		"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:"+port)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	layout := regexp.MustCompile(`^\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}\] (INFO|WARN) .* \(gregor\)$`)
	waited := []string{"Transitioning from RECOVERY to RUNNING", "[KafkaServer id=1] started", "Kafka Server started"}
	var all []string
	for lines := bufio.NewScanner(out); len(waited) > 0 && lines.Scan(); {
		all = append(all, lines.Text())
		if !layout.MatchString(lines.Text()) {
			t.Errorf("not in Kafka's layout: %s", lines.Text())
		}
		if strings.Contains(lines.Text(), waited[0]) {
			waited = waited[1:]
		}
	}
	if len(waited) > 0 {
		t.Fatalf("it never said %q:\n%s", waited, strings.Join(all, "\n"))
	}
	topics, err := kadm.NewClient(newClient(t, "127.0.0.1:"+port)).ListTopics(t.Context())
	if err != nil || len(topics) != 2 || len(topics["orders"].Partitions) != 3 || len(topics["old"].Partitions) != 1 {
		t.Errorf("topics: %v, %v", topics, err)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// unusedPort is one that was free a moment ago.
func unusedPort(t *testing.T) string {
	t.Helper()
	_, port, _ := net.SplitHostPort(testutil.ClosedPort(t))
	return port
}

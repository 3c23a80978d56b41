package short_test

import (
	"strings"
	"testing"
)

// compat-tests runs the usual cases of these commands against gregor and Apache Kafka.

func TestTopicAlterChecksItsOptionsBeforeItConnects(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]string{
		"": "name a change", "-p 0": "at least one partition", "-c retention.ms": "key=value",
		"-r 0": "at least one replica", "-r 3 --all": "either some topics or --all", "-p 2 --wait": "need --replicas", "-r 3 -p 2": "a command of its own",
	} {
		if got := outputOf(t, "topic alter orders -b= "+options); !strings.Contains(got, want) {
			t.Errorf("%s: %s", options, got)
		}
	}
}

func TestCompletion(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("orders", 1)
		b.CreateTopic("payments", 1)
		for _, group := range []string{"clerks", "$(date)", "two\nlines", "--all"} {
			if got := outputOf(t, "group reset --to start -t orders -b "+b.Addr(), "--", group); !strings.HasSuffix(got, "<nil>") {
				t.Fatal(got)
			}
		}
		for _, c := range []struct{ line, prefix, want string }{
			{"topic describe B", "", "orders payments"},
			{"topic alter B", "p", "payments"},
			{"topic delete B orders", "", "payments"},
			{"topic create B", "", ""},
			{"consume B", "__c", "__consumer_offsets"},
			{"consume B orders -g", "", "clerks"},
			{"produce B", "o", "orders"},
			{"produce B orders", "", ""},
			{"group lag B", "", "clerks"},
			{"group reset B orders -t", "", "orders payments"},
			{"topic describe -b no-port", "", ""},
		} {
			out := outputOf(t, "__complete "+strings.Replace(c.line, "B", "--timeout 1m -b "+b.Addr(), 1), c.prefix)
			const noFiles = " :4 <nil>"
			if got := strings.Join(strings.Fields(out), " "); got != strings.TrimSpace(c.want+noFiles) {
				t.Errorf("%+v: %s", c, got)
			}
		}
	})
}

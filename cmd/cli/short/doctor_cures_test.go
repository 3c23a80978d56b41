package short

import (
	"testing"

	"github.com/gregor-broker/gregor/cmd/cli"
)

func TestCuresNameTheCluster(t *testing.T) {
	for _, c := range []struct{ cluster, config, cure, want string }{
		{"", "", "Run: gregor tier resume", "Run: gregor tier resume -b k:1"},
		{"prod", "", "Else, run: gregor group delete -- '-x'", "Else, run: gregor group delete --cluster prod -- '-x'"},
		{"", "my file", "Run: gregor group lag 'a -- run: gregor b'", "Run: gregor group lag 'a -- run: gregor b' -b k:1 --config 'my file'"},
		{"prod", "/a", "Run: gregor kafka-features --bootstrap-server HOST:PORT upgrade", "Run: gregor kafka-features --bootstrap-server k:1 --command-config /a upgrade"},
		{
			"", "", "Look, and run: gregor consume orders.. If so, run: gregor kafka-consumer-groups --bootstrap-server HOST:PORT --execute",
			"Look, and run: gregor consume orders. -b k:1. If so, run: gregor kafka-consumer-groups --bootstrap-server k:1 --execute",
		},
		{"", "", `Run: gregor group lag 'a'\''s. Run: gregor b'`, `Run: gregor group lag 'a'\''s. Run: gregor b' -b k:1`},
		{"prod", "", "To list them, run: gregor tier ls", "To list them, run: gregor tier ls"},
	} {
		f := &flags{
			clusterName: c.cluster, config: c.config, serversSource: cli.TypedServers,
			loaded: cli.Properties{"bootstrap.servers": "k:1"}, given: func(string) bool { return false },
		}
		if got := f.aimCure(c.cure); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

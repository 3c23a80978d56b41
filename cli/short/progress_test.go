package short

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

type statusLines struct {
	io.Writer
	lines []string
}

func (s *statusLines) SetStatus(line string) { s.lines = append(s.lines, line) }

func TestProgressIsShownAndErased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p recordProgress
		var screen statusLines
		stop := p.show(&screen, "read")
		p.expected.Store(4)
		p.add(&kgo.Record{Value: make([]byte, 500_000)})
		time.Sleep(700 * time.Millisecond)
		stop()
		if want := []string{"1 record read (25%), 0.5 MB, 2 records/s", ""}; !slices.Equal(screen.lines, want) {
			t.Errorf("got %q", screen.lines)
		}
	})
}

// watchedLines is a terminal that another goroutine reads.
type watchedLines struct {
	io.Writer
	lines chan string
}

func (w watchedLines) SetStatus(line string) { w.lines <- line }

func TestAnUndeleteShowsItsProgress(t *testing.T) {
	t.Parallel()
	screen := watchedLines{io.Discard, make(chan string, 100)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/progress" {
			io.WriteString(w, `[{"kind":"undelete","subject":"copy","bytesDone":1000000,"bytesLeft":3000000,"secondsLeft":600}]`)
			return
		}
		if line := <-screen.lines; line != "Downloading the replicas: 25% of 4.0 MB, about 10 min left" {
			t.Errorf("the status is %q", line)
		}
		io.WriteString(w, `{"topic":"copy"}`)
	}))
	defer server.Close()
	cmd := Commands(&cli.Session{Out: io.Discard, Err: screen})[0]
	cmd.SetArgs([]string{"undelete", "orders", "--as", "copy", "--http", server.URL})
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
}

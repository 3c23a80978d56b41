package kafkanames

import (
	"bufio"
	"compress/gzip"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/internal/background"
)

const (
	// scrapesAtOnce bounds the memory of scrapes, each of which has a copy of all committed offsets. Further scrapes wait.
	scrapesAtOnce = 2
	// writeTimeout keeps a client that does not read from holding up other scrapes for ever.
	writeTimeout = time.Minute
)

// ServeHTTP writes the metrics in Prometheus' text format.
func (c *Collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.serve(w, r, c.collect)
}

func (c *Collector) serve(w http.ResponseWriter, r *http.Request, collect func(*series)) {
	select {
	case c.scrapes <- struct{}{}:
		defer func() { <-c.scrapes }()
	case <-r.Context().Done():
		return
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout)) // not every ResponseWriter has a deadline
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	w.Header().Add("Vary", "Accept-Encoding")
	var body io.Writer = w
	if acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		compressed, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		defer compressed.Close()
		body = compressed
	}
	out := &series{page: newPage(background.Writer(body))}
	out.counter("promhttp_metric_handler_errors_total", "Scrapes whose response could not be written.", c.unsent.Load(), []string{"cause"}, "encoding")
	background.Run(func() { collect(out) })
	if out.page.close() != nil {
		c.unsent.Add(1)
	}
}

func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if name, weight, _ := strings.Cut(strings.ReplaceAll(coding, " ", ""), ";q="); name == "gzip" {
			return weight == "" || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}

// page writes series as text. Prometheus' own encoder needs all series in memory first, at about 700 bytes each.
// The format wants the series of one name together, so the page holds their text until stream is called.
type page struct {
	out *bufio.Writer // keeps the first error for close
	// held is the text by name, nil while streaming.
	held map[string][]byte
	// last is the name that was streamed last, and line the buffer for that.
	last string
	line []byte
}

func newPage(w io.Writer) *page {
	return &page{out: bufio.NewWriterSize(w, 32<<10), held: map[string][]byte{}}
}

func (p *page) add(kind prometheus.ValueType, name, help string, value float64, labels, values []string) {
	if p.held != nil {
		text := p.held[name]
		if text == nil {
			text = appendHeader(nil, kind, name, help)
		}
		p.held[name] = appendSample(text, name, value, labels, values)
		return
	}
	p.line = p.line[:0]
	if name != p.last {
		p.line, p.last = appendHeader(p.line, kind, name, help), name
	}
	p.line = appendSample(p.line, name, value, labels, values)
	_, _ = p.out.Write(p.line)
}

// stream writes what is held. Further series are written as they come.
func (p *page) stream() {
	for _, name := range slices.Sorted(maps.Keys(p.held)) {
		_, _ = p.out.Write(p.held[name])
	}
	p.held = nil
}

func (p *page) close() error {
	p.stream()
	return p.out.Flush()
}

var (
	helpEscapes  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	valueEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)

func appendHeader(text []byte, kind prometheus.ValueType, name, help string) []byte {
	return append(text, "# HELP "+name+" "+helpEscapes.Replace(help)+"\n# TYPE "+name+" "+strings.ToLower(kind.ToDTO().String())+"\n"...)
}

// appendSample writes the labels in order of their names, as Prometheus' encoder does.
func appendSample(text []byte, name string, value float64, labels, values []string) []byte {
	order := make([]int, 0, 4)
	for i := range labels {
		order = append(order, i)
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(labels[a], labels[b]) })
	text = append(text, name...)
	separator := byte('{')
	for _, i := range order {
		text = append(append(append(text, separator), labels[i]...), `="`...)
		// Clients choose the names of groups, and one invalid byte would fail the whole scrape.
		text = append(append(text, valueEscapes.Replace(strings.ToValidUTF8(values[i], "\uFFFD"))...), '"')
		separator = ','
	}
	if len(labels) > 0 {
		text = append(text, '}')
	}
	return append(strconv.AppendFloat(append(text, ' '), value, 'g', -1, 64), '\n')
}

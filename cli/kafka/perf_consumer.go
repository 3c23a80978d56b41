package kafka

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/cli"
)

var consumerPerfTool = tool{
	name:  "kafka-consumer-perf-test",
	does:  "Measure how fast records are read",
	about: "This tool is used to verify the consumer performance.",
	options: []option{
		serverOption,
		configOption,
		propertyOption,
		topicOption,
		{name: "include", value: "regex", about: "The topics, instead of --topic."},
		{name: "num-records", value: "n", about: "REQUIRED: how many records to read."},
		{name: "group", value: "group", about: "The group; a new one by default."},
		{name: "from-latest", about: "Begin at the end where the group has no offset."},
		{name: "fetch-size", value: "bytes", initial: "1048576", about: "How much to fetch of a partition at a time."},
		{name: "timeout", value: "ms", optional: true, initial: "10000", about: "Exit if no record arrives within this time."},
		{name: "show-detailed-stats", about: "Print a line for each interval instead of a summary."},
		{name: "reporting-interval", value: "ms", initial: "5000", about: "How long an interval is."},
		{name: "date-format", value: "pattern", initial: "yyyy-MM-dd HH:mm:ss:SSS", about: "The format of times, as a Java date pattern."},
		{name: "hide-header", about: "Leave out the names of the columns."},
		{name: "messages", value: "n", about: "The old name of --num-records."},
		{name: "consumer.config", value: "file", about: "The old name of --command-config."},
		{name: "socket-buffer-size", value: "bytes", about: "Accepted without effect."},
		metricsOption,
	},
	run:    runConsumerPerf,
	failed: topicsFailed,
}

// progress is how much had been read at a time.
type progress struct {
	at             time.Time
	records, bytes int64
}

// consumerPerf is one measurement.
type consumerPerf struct {
	*call
	records           int64
	timeout, interval time.Duration
	dateFormat        string
	// joined is when the group first gave partitions.
	joined atomic.Pointer[time.Time]
}

func (c *call) newConsumerPerf() (*consumerPerf, error) {
	for _, pair := range [][]string{{"topic", "include"}, {"messages", "num-records"}} {
		if c.given(pair...) != 1 {
			return nil, misused("Exactly one of the following arguments is required: [%s], [%s]", pair[0], pair[1])
		}
	}
	err := c.renamed("Warning: --%s is deprecated. Use --%s instead.", [2]string{"messages", "num-records"}, [2]string{"consumer.config", "command-config"})
	a := c.arguments()
	p := &consumerPerf{call: c, records: a.int64("num-records"), timeout: a.millis("timeout"), interval: a.millis("reporting-interval"), dateFormat: a.text("date-format")}
	_, badFormat := javaDate(time.Now(), p.dateFormat)
	return p, cmp.Or(c.required("bootstrap-server"), err, a.err, badFormat)
}

func runConsumerPerf(ctx context.Context, c *call) error {
	p, err := c.newConsumerPerf()
	props, badProps := c.clientProperties("perf-consumer-client", map[string]string{"fetch-size": "max.partition.fetch.bytes"})
	group, badGroup := c.text("group")
	topics, _, badTopics := c.subscription()
	if err := cmp.Or(err, badProps, badGroup, badTopics); err != nil {
		return err
	}
	// The group of a file is not used: it may be an application's, whose offsets would move.
	props["group.id"], props["auto.offset.reset"] = cmp.Or(group, fmt.Sprint("perf-consumer-", rand.Uint32())), "earliest"
	if c.has("from-latest") {
		props["auto.offset.reset"] = "latest"
	}
	c.warnOfMetrics()
	p.printHeader()
	start := progress{at: time.Now()}
	from, err := cli.NewReader(props, c.dialer(ctx, props, max(p.timeout, leastConnectWait)), nil, topics...)
	if err != nil {
		return err
	}
	defer from.Close()
	context.AfterFunc(from.Joining(), func() { p.joined.Store(new(time.Now())) })
	end, err := p.read(ctx, from, start)
	if !c.has("show-detailed-stats") {
		p.print(start, end)
	}
	return cmp.Or(cli.Refused(err), from.Commit(ctx, 10*time.Second))
}

func (p *consumerPerf) read(ctx context.Context, from *cli.Reader, reported progress) (now progress, _ error) {
	for now = reported; now.records < p.records; {
		waiting, cancel := context.WithTimeout(ctx, p.timeout)
		records, err := from.Poll(waiting, int(min(p.records-now.records, 10_000)))
		cancel()
		now.at, now.records = time.Now(), now.records+int64(len(records))
		for _, r := range records {
			now.bytes += int64(len(r.Key) + len(r.Value))
		}
		from.MarkRead(records...)
		switch {
		case err != nil || ctx.Err() != nil:
			return now, err
		case len(records) == 0:
			fmt.Fprintf(p.Out, "WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. You can use the --timeout option to increase the timeout.\n", p.timeout.Milliseconds())
			return now, status(1)
		case p.has("show-detailed-stats") && now.at.Sub(reported.at) >= p.interval:
			p.print(reported, now)
			reported = now
		}
	}
	return now, nil
}

func (p *consumerPerf) printHeader() {
	first := "start.time, end.time,"
	if p.has("show-detailed-stats") {
		first = "time, threadId,"
	}
	if !p.has("hide-header") {
		fmt.Fprintln(p.Out, first, "data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec")
	}
}

func (p *consumerPerf) print(from, to progress) {
	first, _ := javaDate(from.at, p.dateFormat) // the pattern was checked at the start
	second, _ := javaDate(to.at, p.dateFormat)
	if p.has("show-detailed-stats") {
		first, second = second, "0"
	}
	took := to.at.Sub(from.at)
	joining := min(max(cmp.Or(p.joined.Load(), &to.at).Sub(from.at), 0), took)
	size, count, fetching := megabytes(to.bytes-from.bytes), float64(to.records-from.records), took-joining
	fmt.Fprintf(p.Out, "%s, %s, %.4f, %.4f, %d, %.4f, %d, %d, %.4f, %.4f\n", first, second, megabytes(to.bytes), perSecond(size, took), to.records, perSecond(count, took),
		joining.Milliseconds(), fetching.Milliseconds(), perSecond(size, fetching), perSecond(count, fetching))
}

// javaDate prints a time by the numeric part of Java's SimpleDateFormat.
func javaDate(t time.Time, pattern string) (text string, err error) {
	fields := map[byte]int{'y': t.Year(), 'M': int(t.Month()), 'd': t.Day(), 'H': t.Hour(), 'm': t.Minute(), 's': t.Second(), 'S': t.Nanosecond() / 1e6}
	text = regexp.MustCompile(`'[^']*'|y+|M+|d+|H+|m+|s+|S+|[a-zA-Z']`).ReplaceAllStringFunc(pattern, func(part string) string {
		n, known := fields[part[0]]
		switch {
		case len(part) > 1 && part[0] == '\'':
			return cmp.Or(part[1:len(part)-1], "'")
		case !known || strings.HasPrefix(part, "MMM"):
			err = wrongArgument("--date-format takes yyyy, MM, dd, HH, mm, ss, SSS and text in single quotes, not %s", part)
		case part == "yy":
			n %= 100
		}
		return fmt.Sprintf("%0*d", len(part), n)
	})
	return text, err
}

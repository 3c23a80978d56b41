package short_test

import (
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
)

func TestCommandsSayHowManyRecordsWait(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("retry", 1)
	must(t, b.Addr(), "", "produce retry a b")
	must(t, b.Addr(), "", "topic alter retry -c delivery.delay.ms=1h")
	must(t, b.Addr(), "", "produce retry c d e")
	const waiting = "retry: 3 records not due yet"
	runRecordSteps(t, b, []recordStep{
		{line: "consume retry", out: "a\nb\n", says: waiting},
		{line: "consume retry --from -1", out: "b\n", says: waiting},
		{line: "consume retry --waiting", out: "a\nb\nc\nd\ne\n"},
		{line: "consume retry --waiting -g billing", err: "--waiting does not work in the consumer group"},
		{line: "consume retry -g billing -n 1", out: "a\n", says: waiting},
	}...)
	wantPrinted(t, b.Addr(), "group list", `billing +Empty +0 +1\n`)
	wantPrinted(t, b.Addr(), "group lag", `WAITING\nbilling +retry +0 +1 +5 +1 +- +\w+ +3\n`)
}

package short_test

import "testing"

func TestCommandsSayHowManyRecordsWait(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("retry", 1)
		must(t, b.Addr(), "", "produce retry a b")
		must(t, b.Addr(), "", "topic alter retry -c delivery.delay.ms=1h")
		must(t, b.Addr(), "", "produce retry c d e")
		const waiting = "retry: 3 records not due yet"
		runRecordSteps(t, b, []recordStep{
			{line: "consume retry", out: "a\nb\n", says: waiting},
			{line: "consume retry --from -1", out: "b\n", says: waiting},
			{line: "consume retry --waiting", out: "a\nb\nc\nd\ne\n"},
			{line: "consume retry -o json", err: waiting + " because of delivery.delay.ms; add --waiting"},
			{line: "consume retry --key k", err: waiting},
			{line: "consume retry -o json --from end --waiting=false", says: waiting},
			{line: "topic purge retry --yes", err: "retry-0 has 3 records that no consumer could read yet"},
			{line: "consume retry --waiting -g billing", err: "--waiting does not work in the consumer group"},
			{line: "consume retry -g billing -n 1", out: "a\n", says: waiting},
		}...)
		wantPrinted(t, b.Addr(), "group list", `billing +Empty +0 +1\n`)
		wantPrinted(t, b.Addr(), "group lag", `WAITING\nbilling +retry +0 +1 +5 +1 +- +\w+ +3\n`)
		for to, offset := range map[string]string{"end": "2", "-1": "1", "0s": "0", "4": "4"} {
			wantPrinted(t, b.Addr(), "group reset billing --dry-run --to "+to, `retry +0 +1 +`+offset+`\n`)
		}
		wantPrinted(t, b.Addr(), "topic purge retry --to 2 --yes", `retry +0 +0 +2\n`)
		wantPrinted(t, b.Addr(), "topic purge retry --waiting --yes", `retry +0 +2 +5\n`)
	})
}

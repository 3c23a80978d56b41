package short_test

import (
	"fmt"
	"testing"
	"time"
)

func TestGroupResetMovesOnlyAsAsked(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("orders", 2)
		b.CreateTopic("refunds", 1)
		must(t, b.Addr(), "", "produce orders -p 0 a b c d")
		must(t, b.Addr(), "", "produce orders -p 1 a b")
		must(t, b.Addr(), "", "group reset billing --to 1 -t orders")
		anHourAgo := time.Now().Add(-time.Hour)
		const unchanged = `orders +0 +1 .*\n.*orders +1 +1 `
		for _, step := range [][2]string{
			{fmt.Sprint("reset billing --to ", anHourAgo.UnixMilli()), "failed: offset .* is beyond the end of orders-0, which is 4; if you mean a time, write 20"},
			{fmt.Sprint("reset billing --to ", anHourAgo.Unix()), "failed: .* write " + anHourAgo.UTC().Format(time.RFC3339)},
			{"reset billing --to 3", "failed: offset 3 is beyond the end of orders-1, which is 2; write end"},
			{"reset billing --to +1", "failed: .*--by 1"},
			{"reset billing --to 2099-01-01", "failed: 2099-01-01.* is in the future"},
			{"reset billing --by 2", "failed: offset 3 is beyond the end of orders-1"},
			{"reset billing --by 1 -t refunds", "failed: billing has no offset in refunds-0"},
			{"reset billing --by 1 -p 2", "failed: orders has no partition 2"},
			{"reset billing --by 1 --to end", "failed"},
			{"reset billing --like=", "failed: --like is empty"},
			{"reset billing --like nobody", "failed: .*nobody"},
			{"reset billing --to end --dry-run", `(?s)0 +1 +4\n.*dry run|dry run.*0 +1 +4\n`},
			{"lag billing", unchanged},
			{"reset billing --by 2 -p 0", `NEW\norders +0 +1 +3\n$`},
			{"reset billing --by -2", `NEW\norders +0 +3 +1\norders +1 +1 +0\n$`},
			{"reset billing --to start -t refunds", `NEW\nrefunds +0 +- +0\n$`},
			{"reset billing --to end -p 0", "failed: billing has offsets in orders.*refunds, so -p needs -t"},
			{"reset audit --like billing -t orders", `NEW\norders +0 +- +1\norders +1 +- +0\n$`},
			{"lag audit", `BEHIND\naudit +orders +0 +1 .*\naudit +orders +1 +0 .*\n$`},
		} {
			wantPrinted(t, b.Addr(), "group "+step[0], step[1])
		}
	})
}

// A consumer would begin a partition without an offset by auto.offset.reset, and so skip what the reset was to repeat.
func TestGroupResetIncludesPartitionsWithoutAnOffset(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("orders", 2)
		must(t, b.Addr(), "", "produce orders -p 0 a")
		must(t, b.Addr(), "", "consume orders -g billing -n 1")
		must(t, b.Addr(), "", "produce orders -p 1 b")
		wantPrinted(t, b.Addr(), "group reset billing --to start", `NEW\norders +0 +1 +0\norders +1 +[-0] +0\n$`)
	})
}

package short_test

import (
	"errors"
	"io"
	"os"
	"testing"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/short"
)

func TestConsumeCommitsNothingThatIsUnreadInItsPipe(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("t", 1)
	must(t, b.Addr(), "", "produce t a b c")
	for _, reads := range []bool{false, true} {
		next, out, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
		root.AddCommand(short.Commands(&cli.Session{Out: out, Err: io.Discard, Dial: dialer(t)})...)
		root.SetArgs([]string{"consume", "t", "-g", "g", "-n", "3", "-b", b.Addr()})
		ended := make(chan error, 1)
		go func() { ended <- errors.Join(root.ExecuteContext(t.Context()), out.Close()) }()
		lag := `g +Empty +0 +3\n`
		if reads {
			lag = `g +Empty +0 +0\n`
			_, err = io.ReadAll(next)
		} else {
			for err = unix.EINTR; errors.Is(err, unix.EINTR); {
				_, err = unix.Poll([]unix.PollFd{{Fd: int32(next.Fd()), Events: unix.POLLIN}}, -1)
			}
		}
		if err = errors.Join(err, next.Close()); err != nil {
			t.Fatal(err)
		}
		if err := <-ended; cli.OutputClosed(err) == reads || reads && err != nil {
			t.Errorf("the next program reads: %v; the command ended with %v", reads, err)
		}
		wantPrinted(t, b.Addr(), "group list", lag)
	}
}

package defaultport

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/gregor-broker/gregor/internal/neterr"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestAnotherProgramKeepsItsPort(t *testing.T) {
	other, err := testutil.ListenKept()
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	_, port, _ := net.SplitHostPort(other.Addr().String())

	errBound := errors.New("the bind was left to the system")
	bind := func(context.Context, string, string) (net.Listener, error) { return nil, errBound }
	for _, c := range []struct {
		system, address string
		want            error
	}{
		{"darwin", "127.0.0.1:" + port, neterr.InUse},
		{"darwin", ":" + port, neterr.InUse},
		{"windows", "0.0.0.0:" + port, neterr.InUse},
		{"darwin", testutil.ClosedPort(t), errBound},
		{"darwin", "127.0.0.1:0", errBound},
		{"linux", "127.0.0.1:" + port, errBound},
	} {
		if _, err := guardOn(c.system, bind)(t.Context(), "tcp", c.address); !errors.Is(err, c.want) {
			t.Errorf("%s on %s: got %v, want %v", c.address, c.system, err, c.want)
		}
	}
}

package storage

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestSlowRecoveryLogsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		m := openTwoDirs(t, disk)
		l, err := m.CreateLogIn("a", TopicPartition{Topic: "orders"}, TopicID{1}, smallSegments())
		must(t, err)
		appendValues(t, l, 2, 100)
		must(t, m.Close(t.Context()))
		must(t, disk.Remove("a/"+format.CleanShutdownFile))

		slow := vfs.NewFaulty(disk, nil)
		reached, release := holdOps(slow, func(op vfs.Op) bool { return op.Kind == vfs.OpRead && strings.HasSuffix(op.Name, format.LogSuffix) })
		go func() {
			<-reached
			time.Sleep(2*progressInterval + time.Second)
			release()
		}()
		var out bytes.Buffer
		m, err = openStopped(Options{FS: slow, Dirs: []string{"a", "b"}, NodeID: 1, Log: zerolog.New(zerolog.SyncWriter(&out))})
		must(t, err)
		must(t, m.Close(t.Context()))
		const want = `"logs":1,"loaded":0,"clean":false,"log":"orders-0","recovered_to":0,"message":"still loading logs"`
		if n := strings.Count(out.String(), want); n != 2 {
			t.Errorf("%d reports in 11 s:\n%s", n, &out)
		}
	})
}

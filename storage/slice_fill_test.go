package storage

import (
	"bytes"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestFailedFillIsAStorageError(t *testing.T) {
	disk := vfs.NewFaulty(vfs.NewMem(), nil)
	m, err := openStopped(Options{FS: disk, Dirs: []string{"a"}, NodeID: 1})
	wantErr(t, err, nil)
	defer m.Close(t.Context())
	l, err := m.CreateLog(TopicPartition{Topic: "t"}, TopicID{1}, logconfig.Default())
	wantErr(t, err, nil)
	batch := testBatch(1, 1, 100)
	_, err = l.AppendAsLeader(batch, AppendOptions{})
	wantErr(t, err, nil)
	s, err := l.Read(0, 1<<20, 1, true)
	wantErr(t, err, nil)
	defer s.Release()

	got := make([]byte, 20)
	if err := s.Fill(got, 10); err != nil || !bytes.Equal(got, batch[10:30]) {
		t.Fatalf("%x, %v", got, err)
	}
	disk.SetRule(func(vfs.Op) *vfs.Fault { return &vfs.Fault{Err: errors.New("input/output error")} })
	if err := s.Fill(got, 10); !errors.Is(err, kerr.KafkaStorageError) || m.DirErr("a") == nil {
		t.Errorf("the read says %v, the directory %v", err, m.DirErr("a"))
	}
}

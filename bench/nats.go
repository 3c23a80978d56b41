package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const natsLine = "NATS JetStream with `sync_interval: always`"

// startNATS starts the server that nats/go.mod pins, with its data on a disk.
func (b *bench) startNATS(d *disk) (s *subject, stop func(), err error) {
	program, err := b.buildOnce("nats-server", "nats", "github.com/nats-io/nats-server/v2")
	if err != nil {
		return nil, nil, err
	}
	port, err := harness.FreePort()
	if err != nil {
		return nil, nil, err
	}
	s = &subject{name: "nats", addr: fmt.Sprintf("127.0.0.1:%d", port)}
	file := filepath.Join(b.dir, "nats.conf")
	config := fmt.Appendf(nil, "listen: %q\njetstream {\n  store_dir: %q\n  sync_interval: always\n}\n", s.addr, d.dir)
	if err := os.WriteFile(file, config, 0o644); err != nil {
		return nil, nil, err
	}
	cmd := exec.Command(program, "--config", file)
	if err := onAnyCPU(cmd.Start); err != nil {
		return nil, nil, err
	}
	s.pid = cmd.Process.Pid
	stop = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // reports the kill
	}
	conn, err := s.connect()
	if err != nil {
		stop()
		return nil, nil, err
	}
	conn.Close()
	return s, stop, nil
}

// addNATS is addProducers for NATS. A stream is one log, so it stands for a partition.
func (w *waitingRows) addNATS(publishers, streams int) error {
	d, err := w.b.newDisk()
	if err != nil {
		return err
	}
	w.undo = append(w.undo, d.stop)
	s, stop, err := w.b.startNATS(d)
	if err != nil {
		return err
	}
	w.undo = append(w.undo, stop)
	ctx, value := context.Background(), make([]byte, durableRecordBytes)
	stream := func(i int) string { return fmt.Sprint("stream-", i%streams) }
	var clients []waitingClient
	var js jetstream.JetStream
	for next := range publishers {
		conn, err := nats.Connect(s.addr)
		if err != nil {
			return err
		}
		w.undo = append(w.undo, conn.Close)
		if js, err = jetstream.New(conn); err != nil {
			return err
		}
		publish := js.Publish
		clients = append(clients, func() error {
			next++
			_, err := publish(ctx, stream(next), value)
			return err
		})
	}
	for i := range streams {
		if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: stream(i), Storage: jetstream.FileStorage}); err != nil {
			return err
		}
	}
	w.b.logf("  NATS %s", js.Conn().ConnectedServerVersion())
	return w.add(natsLine, s, clients...)
}

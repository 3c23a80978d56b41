package main

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"runtime"
	"slices"
	"syscall"
	"unsafe"
)

// A replica inherits its connections as file descriptors, in this order. Those of the producers follow the consumers'.
const (
	peers         = 2
	firstFollower = 3
	firstLeader   = firstFollower + peers
	firstConsumer = firstLeader + peers
)

// Frames of about the sizes of Kafka's messages.
var fetchRequest, produceResponse = emptyFrame(200), emptyFrame(150)

func emptyFrame(size int) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(size)), make([]byte, size)...)
}

// replica is one of three servers that exchange the messages of replication, and check nothing. A leader writes a request's
// batches and sends them to both followers. Each follower writes them and fetches again. The leader then responds to the
// producer, and sends the batches to one consumer.
type replica struct {
	consumers, producers, partitions, batches int

	logs    []partitionLog
	nextLog int
	// waiting are the producers of the uncommitted requests, oldest first. replicated is how many of these each follower has.
	waiting      []int
	replicated   [peers]int
	nextConsumer int
	// records is what consumers get. All requests have the same size, so the first one stands for all.
	records []byte
}

type partitionLog struct{ fd, size int }

// serve handles all connections in one thread, until one of them is closed.
func (r *replica) serve(dir string) error {
	runtime.GOMAXPROCS(1)
	for range r.partitions {
		f, err := os.CreateTemp(dir, "*.log")
		if err != nil {
			return err
		}
		defer f.Close()
		r.logs = append(r.logs, partitionLog{fd: int(f.Fd())})
	}
	poll, err := syscall.EpollCreate1(0)
	unread := make([][]byte, firstConsumer+r.consumers+r.producers)
	for c := firstFollower; c < len(unread) && err == nil; c++ {
		unread[c] = make([]byte, 0, 256<<10)
		err = errors.Join(syscall.SetNonblock(c, false),
			syscall.EpollCtl(poll, syscall.EPOLL_CTL_ADD, c, &syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(c)}))
	}
	events := make([]syscall.EpollEvent, len(unread))
	for err == nil {
		var n int
		n, err = rawCall(syscall.SYS_EPOLL_PWAIT, poll, events, -1)
		for i := 0; i < n && err == nil; i++ {
			c := int(events[i].Fd)
			unread[c], err = r.receive(c, unread[c])
		}
	}
	return err
}

// receive reads once, handles the complete frames, and returns the rest.
func (r *replica) receive(c int, buf []byte) ([]byte, error) {
	n, err := rawCall(syscall.SYS_READ, c, buf[len(buf):cap(buf)], 0)
	if n == 0 {
		return nil, errors.Join(io.EOF, err)
	}
	rest := buf[:len(buf)+n]
	for len(rest) >= 4 && err == nil {
		size := 4 + int(binary.BigEndian.Uint32(rest))
		if size > len(rest) {
			break
		}
		err, rest = r.handle(c, rest[:size]), rest[size:]
	}
	return append(buf[:0], rest...), err
}

func (r *replica) handle(c int, frame []byte) error {
	switch {
	case c < firstLeader:
		return r.followerFetched(c - firstFollower)
	case c < firstConsumer:
		return errors.Join(r.store(frame), send(c, fetchRequest))
	case c < firstConsumer+r.consumers:
		return nil // a consumer's fetch waits for the next commit
	}
	if r.records == nil {
		r.records = slices.Clone(frame)
	}
	r.waiting = append(r.waiting, c)
	return errors.Join(r.store(frame), send(firstFollower, frame), send(firstFollower+1, frame))
}

func (r *replica) followerFetched(follower int) error {
	r.replicated[follower]++
	if slices.Contains(r.replicated[:], 0) {
		return nil
	}
	for i := range r.replicated {
		r.replicated[i]--
	}
	producer := r.waiting[0]
	r.waiting = slices.Delete(r.waiting, 0, 1)
	r.nextConsumer = (r.nextConsumer + 1) % r.consumers
	return errors.Join(send(producer, produceResponse), send(firstConsumer+r.nextConsumer, r.records))
}

func (r *replica) store(frame []byte) error {
	each := len(frame) / r.batches
	for i := range r.batches {
		r.nextLog = (r.nextLog + 1) % len(r.logs)
		l := &r.logs[r.nextLog]
		if n, err := rawCall(syscall.SYS_PWRITE64, l.fd, frame[i*each:][:each], l.size); n < each {
			return errors.Join(io.ErrShortWrite, err)
		}
		l.size += each
	}
	return nil
}

func send(c int, p []byte) error {
	for len(p) > 0 {
		n, err := rawCall(syscall.SYS_WRITE, c, p, 0)
		if err != nil {
			return err
		}
		p = p[n:]
	}
	return nil
}

// rawCall makes a system call without telling Go's scheduler, whose monitor thread would wake for it and add to the floor.
func rawCall[T any](call uintptr, fd int, p []T, last int) (int, error) {
	for {
		n, _, errno := syscall.RawSyscall6(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), uintptr(last), 0, 0)
		if errno == 0 {
			return int(n), nil
		}
		if errno != syscall.EINTR {
			return 0, errno
		}
	}
}

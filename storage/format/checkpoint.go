package format

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// EpochStart is an entry of the leader-epoch file: Epoch began at StartOffset.
type EpochStart struct {
	Epoch       int32
	StartOffset int64
}

// EncodeOffsets writes an offset checkpoint: version, number of entries, then "topic partition offset".
func EncodeOffsets(offsets map[protocol.TopicPartition]int64) []byte {
	tps := make([]protocol.TopicPartition, 0, len(offsets))
	for tp := range offsets {
		tps = append(tps, tp)
	}
	sortPartitions(tps)
	var b bytes.Buffer
	fmt.Fprintf(&b, "0\n%d\n", len(tps))
	for _, tp := range tps {
		fmt.Fprintf(&b, "%s %d %d\n", tp.Topic, tp.Partition, offsets[tp])
	}
	return b.Bytes()
}

func ParseOffsets(name string, data []byte) (map[protocol.TopicPartition]int64, error) {
	lines, err := checkpointLines(name, data)
	if err != nil {
		return nil, err
	}
	offsets := make(map[protocol.TopicPartition]int64, len(lines))
	for i, line := range lines {
		f := strings.Fields(line)
		if len(f) != 3 {
			return nil, &CorruptError{File: name, Pos: int64(i), Reason: "not three fields"}
		}
		partition, err1 := strconv.ParseInt(f[1], 10, 32)
		offset, err2 := strconv.ParseInt(f[2], 10, 64)
		if err1 != nil || err2 != nil || partition < 0 || offset < 0 {
			return nil, &CorruptError{File: name, Pos: int64(i), Reason: "bad number"}
		}
		offsets[protocol.TopicPartition{Topic: f[0], Partition: int32(partition)}] = offset
	}
	return offsets, nil
}

// ReadOffsets reads an offset checkpoint; one that is missing or corrupt is empty, with the error told.
func ReadOffsets(fsys vfs.FS, name string) (map[protocol.TopicPartition]int64, error) {
	data, err := ReadFile(fsys, name, SmallFileLimit)
	if errors.Is(err, fs.ErrNotExist) {
		return map[protocol.TopicPartition]int64{}, nil
	}
	if err != nil {
		return map[protocol.TopicPartition]int64{}, err
	}
	offsets, err := ParseOffsets(name, data)
	if err != nil {
		return map[protocol.TopicPartition]int64{}, err
	}
	return offsets, nil
}

// EncodeEpochs writes a leader-epoch checkpoint: version, number of entries, then "epoch startOffset".
func EncodeEpochs(entries []EpochStart) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "0\n%d\n", len(entries))
	for _, e := range entries {
		fmt.Fprintf(&b, "%d %d\n", e.Epoch, e.StartOffset)
	}
	return b.Bytes()
}

func ParseEpochs(name string, data []byte) ([]EpochStart, error) {
	lines, err := checkpointLines(name, data)
	if err != nil {
		return nil, err
	}
	entries := make([]EpochStart, 0, len(lines))
	for i, line := range lines {
		f := strings.Fields(line)
		if len(f) != 2 {
			return nil, &CorruptError{File: name, Pos: int64(i), Reason: "not two fields"}
		}
		epoch, err1 := strconv.ParseInt(f[0], 10, 32)
		start, err2 := strconv.ParseInt(f[1], 10, 64)
		if err1 != nil || err2 != nil || epoch < 0 || start < 0 {
			return nil, &CorruptError{File: name, Pos: int64(i), Reason: "bad number"}
		}
		if n := len(entries); n > 0 && (entries[n-1].Epoch >= int32(epoch) || entries[n-1].StartOffset > start) {
			return nil, &CorruptError{File: name, Pos: int64(i), Reason: "entries do not ascend"}
		}
		entries = append(entries, EpochStart{int32(epoch), start})
	}
	return entries, nil
}

// checkpointLines splits off the version and the count that every checkpoint file begins with.
func checkpointLines(name string, data []byte) ([]string, error) {
	if len(data) == 0 || data[len(data)-1] != '\n' {
		return nil, &CorruptError{File: name, Pos: int64(len(data)), Reason: "does not end in a newline"}
	}
	lines := textLines(data)
	if len(lines) < 2 || lines[0] != "0" {
		return nil, &CorruptError{File: name, Reason: "version is not 0"}
	}
	n, err := strconv.Atoi(lines[1])
	if err != nil || n != len(lines)-2 {
		return nil, &CorruptError{File: name, Pos: 1, Reason: fmt.Sprintf("%q entries announced, %d there", lines[1], len(lines)-2)}
	}
	return lines[2:], nil
}

func sortPartitions(tps []protocol.TopicPartition) {
	slices.SortFunc(tps, func(a, b protocol.TopicPartition) int {
		if c := strings.Compare(a.Topic, b.Topic); c != 0 {
			return c
		}
		return int(a.Partition) - int(b.Partition)
	})
}

package kafka

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

var dumpLogTool = tool{
	name:  "kafka-dump-log",
	does:  "Print and check the files of a log",
	about: "This tool helps to parse a log file and dump its contents to the console, useful for debugging a seemingly corrupt log segment.",
	options: []option{
		{name: "files", value: "file,...", about: "REQUIRED: .log, .index, .timeindex, .txnindex and .snapshot files."},
		{name: "deep-iteration", about: "Print a line for each record, not only for each batch."},
		{name: "print-data-log", about: "Print keys and values, too."},
		{name: "offsets-decoder", about: "Print the records of __consumer_offsets as JSON."},
		{name: "transaction-log-decoder", about: "The same for __transaction_state."},
		{name: "share-group-state-decoder", about: "The same for __share_group_state."},
		{name: "skip-record-metadata", about: "Leave out the offset, time and sizes of records."},
		{name: "max-bytes", value: "bytes", about: "Print only the batches in the first bytes of each .log."},
		{name: "verify-index-only", about: "Compare indexes with their log without printing them."},
		{name: "index-sanity-check", about: "Check only the size and order of indexes."},
		{name: "max-message-size", value: "bytes", about: "Accepted without effect: indexes are checked for batches of any size."},
		{name: "key-decoder-class", value: "class", optional: true, initial: decoderPackage + "StringDecoder", about: "How keys become text: StringDecoder, IntegerDecoder or LongDecoder."},
		{name: "value-decoder-class", value: "class", optional: true, initial: decoderPackage + "StringDecoder", about: "How values become text."},
	},
	run:    runDumpLog,
	failed: groupsFailed,
}

// dumper prints files. It only reads them, so their broker may be running.
type dumper struct {
	*call
	out      *bufio.Writer
	maxBytes int64
	// decode is nil where keys and values are not printed.
	decode recordDecoder
	// findings are printed at the end, under their headings.
	findings map[string][]byte
}

func runDumpLog(ctx context.Context, c *call) error {
	a := c.arguments()
	d := &dumper{call: c, out: bufio.NewWriterSize(c.Out, 64<<10), maxBytes: a.int64("max-bytes"), findings: map[string][]byte{}}
	files := a.list("files")
	var err error
	d.decode, err = c.recordDecoder()
	if err := cmp.Or(c.required("files"), a.err, err); err != nil {
		return err
	}
	for _, path := range files {
		fmt.Fprintln(d.out, "Dumping", path)
		err := d.dump(ctx, path)
		if err := cmp.Or(d.out.Flush(), ctx.Err()); err != nil {
			return err
		}
		if err != nil {
			c.complain("Cannot dump %s: %v", path, err)
		}
	}
	for _, heading := range slices.Sorted(maps.Keys(d.findings)) {
		fmt.Fprintf(c.Err, "%s\n%s", heading, d.findings[heading])
	}
	return nil
}

func (d *dumper) dump(ctx context.Context, path string) error {
	dump := map[string]func(*segmentFile) error{
		".log":   func(f *segmentFile) error { return d.dumpLog(ctx, f) },
		".index": d.dumpIndex, ".timeindex": d.dumpTimeIndex, ".txnindex": d.dumpTxnIndex, ".snapshot": d.dumpSnapshot,
	}[filepath.Ext(path)]
	if dump == nil {
		fmt.Fprintln(d.Err, "Ignoring unknown file", path)
		return nil
	}
	f, err := openSegmentFile(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return dump(f)
}

// note keeps a line for the end of the output.
func (d *dumper) note(heading string, f *segmentFile, format string, args ...any) {
	d.findings[heading+f.absolute] = fmt.Appendf(d.findings[heading+f.absolute], format+"\n", args...)
}

// damaged is note for what makes the tool end with 1.
func (d *dumper) damaged(heading string, f *segmentFile, format string, args ...any) {
	d.note(heading, f, format, args...)
	d.incomplete.Store(true)
}

// segmentFile is a file that is named after an offset.
type segmentFile struct {
	*os.File
	absolute   string
	base, size int64
}

func openSegmentFile(path string) (*segmentFile, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	f := &segmentFile{size: info.Size()}
	digits, _, _ := strings.Cut(filepath.Base(path), ".")
	if f.base, err = strconv.ParseInt(digits, 10, 64); err != nil || !info.Mode().IsRegular() {
		return nil, errors.New("it has to be a file that is named after its first offset, as 00000000000000000000.log")
	}
	if f.absolute, err = filepath.Abs(path); err != nil {
		return nil, err
	}
	f.File, err = os.Open(path)
	return f, err
}

// checksum is the CRC-32C of the bytes between two positions.
func (f *segmentFile) checksum(from, to int64) (uint32, error) {
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	_, err := io.CopyN(sum, io.NewSectionReader(f, from, to-from), to-from)
	return sum.Sum32(), err
}

// optionalLong prints a number that may be missing as Java does.
func optionalLong(n int64, present bool) string {
	if !present {
		return "OptionalLong.empty"
	}
	return fmt.Sprintf("OptionalLong[%d]", n)
}

package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// The bits of a batch's attributes.
const codecBits, logAppendTimeBit, transactionalBit, controlBit = 7, 8, 16, 32

const batchHeaderSize = 61

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	decompressor = kgo.DefaultDecompressor()
	compressors  = func() (all [5]kgo.Compressor) {
		for i, c := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
			all[i+1], _ = kgo.DefaultCompressor(c)
		}
		return all
	}()
)

// compress returns a batch's bytes, with the codec that its attributes name.
func compress(b *wire.Batch) []byte {
	if c := compressors[b.Attributes&codecBits]; c != nil {
		b.RecordBatch.Records, _ = c.Compress(new(bytes.Buffer), b.RecordBatch.Records)
	}
	return b.Bytes()
}

// batch is what a consumer can tell about a record batch.
type batch struct {
	FirstOffset, LastOffset, ProducerID, MaxTimestamp int64
	LeaderEpoch, Sequence                             int32
	Attributes, ProducerEpoch                         int16
	Corrupt                                           bool
	Timestamps                                        []int64
	Content                                           string
}

// batches leaves out a partial batch at the end, as clients do.
func batches(raw []byte) []batch {
	out := []batch{}
	for len(raw) >= batchHeaderSize {
		size := 12 + int(binary.BigEndian.Uint32(raw[8:]))
		var b kmsg.RecordBatch
		if size > len(raw) || b.ReadFrom(raw[:size]) != nil {
			break
		}
		o := batch{
			FirstOffset: b.FirstOffset, LastOffset: b.FirstOffset + int64(b.LastOffsetDelta), ProducerID: b.ProducerID, MaxTimestamp: b.MaxTimestamp,
			LeaderEpoch: b.PartitionLeaderEpoch, Sequence: b.FirstSequence, Attributes: b.Attributes, ProducerEpoch: b.ProducerEpoch,
			Corrupt: uint32(b.CRC) != crc32.Checksum(raw[21:size], castagnoli),
		}
		plain, err := decompressor.Decompress(b.Records, kgo.CompressionCodecType(b.Attributes&codecBits))
		o.Corrupt = o.Corrupt || err != nil
		for len(plain) > 0 {
			n, used := binary.Varint(plain)
			var r kmsg.Record
			if n <= 0 || n > int64(len(plain)-used) || r.ReadFrom(plain[:used+int(n)]) != nil {
				o.Corrupt = true
				break
			}
			plain = plain[used+int(n):]
			if b.Attributes&logAppendTimeBit == 0 {
				o.Timestamps = append(o.Timestamps, b.FirstTimestamp+r.TimestampDelta64)
			}
			if b.Attributes&controlBit != 0 {
				r.Value = nil // the coordinator's epoch
			}
			o.Content += fmt.Sprintf(
				"%x/%dB/%08x ",
				r.Key,
				len(r.Value),
				crc32.ChecksumIEEE(fmt.Append(bytes.Clone(r.Value), r.OffsetDelta, r.Value == nil, r.Headers)),
			)
		}
		out, raw = append(out, o), raw[size:]
	}
	return out
}

// dropUnusedAborts removes the aborted transactions that begin after a partition's returned records. A broker may list any number of them.
func dropUnusedAborts(r *kmsg.FetchResponse) {
	for _, t := range r.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			all := batches(p.RecordBatches)
			if len(all) == 0 {
				p.AbortedTransactions = nil
			}
			p.AbortedTransactions = slices.DeleteFunc(p.AbortedTransactions, func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
				return a.FirstOffset > all[len(all)-1].LastOffset
			})
		}
	}
}

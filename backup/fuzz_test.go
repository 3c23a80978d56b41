package backup

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	snapshot "github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

func samplePoint() *Point {
	id := metadata.FormatID(labTopic)
	return &Point{
		Format: pointFormat, Name: pointName(2, 7), Previous: pointName(1, 7), Records: true,
		Cuts:    []Cut{{PartitionID: metadata.PartitionID{Topic: labTopic}, End: 2, Span: Span{1, 1, 2}, Behind: behindNoLeader}},
		Bundles: []Bundle{{Point: pointName(1, 7), Broker: 1, Runs: 1}},
		Metadata: snapshot.Snapshot{Revision: 3, KVs: []metadata.KV{
			{Key: "cluster", Value: []byte(`{"v":1,"clusterId":"` + labCluster + `"}`)},
			{Key: "parts/" + id + "/0", Value: []byte(`{"v":1,"leader":1,"replicas":[1],"isr":[1]}`)},
			{Key: "topics/t", Value: []byte(`{"v":1,"id":"` + id + `","partitions":1}`)},
		}},
	}
}

// FuzzPoint takes its input as a stored restore point, and as the header of one, since no mutation gets past the checksums.
func FuzzPoint(f *testing.F) {
	stored, err := samplePoint().encode()
	must(f, err)
	_, err = decodePoint(stored)
	must(f, err)
	header, err := json.Marshal(samplePoint())
	must(f, err)
	f.Add(stored)
	f.Add(header)
	var rest bytes.Buffer
	must(f, samplePoint().Metadata.Write(&rest))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := decodePoint(data)
		if err != nil {
			if p, err = parsePoint(bytes.NewReader(bytes.Join([][]byte{data, rest.Bytes()}, []byte("\n")))); err != nil {
				return
			}
		}
		if len(p.Contents("")) != len(p.Cuts) || len(p.Behind()) > len(p.Cuts) || p.floor() > numberOf(p.Name) {
			t.Errorf("the restore point contradicts itself: %+v", p)
		}
		bucket := remote.NewMemory()
		if putChecked(t.Context(), bucket, object.IDName(p.image.ClusterID), []byte(p.image.ClusterID)) != nil {
			return // no bucket can have a cluster with such an id
		}
		_, err = p.Check(t.Context(), bucket, "", true)
		must(t, err)
	})
}

// FuzzBundle takes its input as a bundle with one run, and gives the index a right checksum.
func FuzzBundle(f *testing.F) {
	batch := emptyBatch(4, 1)
	f.Add(append(encodeIndex([]run{{from: 4, to: 5, size: uint32(len(batch)), crc: crc32.Checksum(batch, castagnoli)}}), batch...))
	f.Fuzz(func(t *testing.T, data []byte) {
		if runs, err := parseIndex(data); err == nil && !bytes.Equal(encodeIndex(runs), data) {
			t.Errorf("the index %x was read as %+v", data, runs)
		}
		b := Bundle{Point: pointName(1, 1), Runs: 1}
		if end := int(b.indexBytes()) - 4; len(data) >= end+4 {
			data = bytes.Clone(data)
			binary.BigEndian.PutUint32(data[end:], crc32.Checksum(data[:end], castagnoli))
		}
		store := remote.NewMemory()
		must(t, putChecked(t.Context(), store, bundlesFolder(labCluster)+b.name(), data))
		loaded := selectRuns(t.Context(), store, labCluster, b, func(Bundle, run) bool { return true }).loadBatches(t.Context(), store, labCluster)
		runs, err := loaded.runs, loaded.err
		if err != nil && !isDamage(err) {
			t.Errorf("%v is not reported as damage", err)
		}
		for _, r := range runs {
			if r.err == nil && crc32.Checksum(r.batches, castagnoli) != r.crc {
				t.Errorf("the run %+v was accepted", r)
			}
		}
	})
}

func FuzzPointName(f *testing.F) {
	f.Add(pointName(12, 1<<63))
	f.Fuzz(func(t *testing.T, name string) {
		if n := numberOf(name); n < 0 || n > 0 && (remote.CheckName(name) != nil || name < firstName(n) || name > firstName(n)+"~") {
			t.Errorf("%q has the number %d", name, n)
		}
	})
}

package metadata

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
)

// partitionDecoder reads the records of partitions. After a broker's failure every node reads one
// record for each of that broker's replicas, and encoding/json would take most of the node's time for
// the new image. So the decoder reads the usual form itself, and leaves anything else to
// encoding/json. Partitions with equal lists of brokers share one slice.
type partitionDecoder struct {
	lists map[string][]int32 // by their JSON
}

// maxSharedLists bounds what a decoder remembers: in a large cluster few lists are equal.
const maxSharedLists = 4096

func (d *partitionDecoder) decode(kv KV) (*Partition, error) {
	r, ok := d.usual(kv.Value)
	if !ok {
		var err error
		if r, err = decode[partitionRecord](kv); err != nil {
			return nil, err
		}
	}
	return r.partition(kv.ModRevision), nil
}

// usual reads what encode writes for a partition that has no optional field but its former leaders.
func (d *partitionDecoder) usual(text []byte) (r partitionRecord, ok bool) {
	r.V = 1
	ok = cutNumber(&text, `{"v":1,"leader":`, &r.Leader) &&
		cutNumber(&text, `,"leaderEpoch":`, &r.LeaderEpoch) &&
		cutNumber(&text, `,"partitionEpoch":`, &r.PartitionEpoch) &&
		d.cutList(&text, `,"replicas":`, &r.Replicas) &&
		d.cutList(&text, `,"isr":`, &r.ISR) &&
		(string(text) == "}" || d.cutList(&text, `,"formerLeaders":`, &r.FormerLeaders) && string(text) == "}")
	return r, ok
}

// cutNumber removes a field from the front of text, if a comma follows the field.
func cutNumber(text *[]byte, name string, to *int32) bool {
	rest, named := bytes.CutPrefix(*text, []byte(name))
	end := bytes.IndexByte(rest, ',')
	if !named || end < 0 {
		return false
	}
	n, err := strconv.ParseInt(string(rest[:end]), 10, 32)
	*text, *to = rest[end:], int32(n)
	// ParseInt also takes "+1" and "01", which are not JSON.
	return err == nil && bytes.Equal(rest[:end], strconv.AppendInt(make([]byte, 0, 16), n, 10))
}

// cutList removes a field with a list of brokers from the front of text.
func (d *partitionDecoder) cutList(text *[]byte, name string, to *[]int32) bool {
	rest, named := bytes.CutPrefix(*text, []byte(name))
	end := bytes.IndexByte(rest, ']') + 1
	if !named || end == 0 {
		return false
	}
	list, known := d.lists[string(rest[:end])]
	if !known {
		var ids []int32
		if json.Unmarshal(rest[:end], &ids) != nil {
			return false
		}
		list = slices.Clip(ids) // so that append copies
		if d.lists == nil {
			d.lists = map[string][]int32{}
		}
		if len(d.lists) < maxSharedLists {
			d.lists[string(rest[:end])] = list
		}
	}
	*text, *to = rest[end:], list
	return true
}

// Package object is the format of a partition's records in the bucket: the names of objects, their footers, and the list that the
// footers form. It has no goroutines and keeps no state.
//
//	<cluster id>/id
//	<cluster id>/topics/<topic id>/<partition>/<series>-<end offset>-<leader epoch>-<random>
//
// An object is whole record batches as in a segment file, followed by a footer. The batches are divided into chunks of about
// ChunkBytes, each with a CRC, so that a reader loads and checks only what it needs. The footer also lists the earlier objects of the
// series, in two levels: up to GroupSize objects one by one, and one entry for each earlier group of that size. The tier key
// (metadata.Tier) names the newest object, so any offset is at most three footers away.
package object

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/metadata"
)

// IDName is the name of the object that shows a broker that it has the bucket of its cluster.
func IDName(clusterID string) string { return clusterID + "/id" }

// Topics is the prefix of the objects of all partitions.
func Topics(clusterID string) string { return clusterID + "/topics/" }

// Points is the prefix of a cluster's restore points.
func Points(clusterID string) string { return clusterID + "/points/" }

// Folder is the prefix of the objects of one partition, and ends with a slash. folder is metadata.Tier.Folder.
func Folder(clusterID string, folder metadata.ID, partition int32) string {
	return Topics(clusterID) + metadata.FormatID(folder) + "/" + strconv.Itoa(int(partition)) + "/"
}

// Name is the name of an object within its folder. The names sort by series, and then by offset.
type Name struct {
	Series int64
	// End is the offset after the object's last batch.
	End int64
	// Epoch is the leader epoch in which the object was copied.
	Epoch int32
	// Random keeps a repeated copy from using the name of an earlier attempt. Within a leader epoch, each object of a partition has a
	// higher number than the objects that were stored before it, unless version 0.4 has written them.
	Random uint64
}

func (n Name) String() string {
	return fmt.Sprintf("%020d-%020d-%010d-%016x", n.Series, n.End, n.Epoch, n.Random)
}

// ParseName reads what Name.String wrote, and rejects every other text.
func ParseName(s string) (Name, error) {
	var n Name
	if parts := strings.Split(s, "-"); len(parts) == 4 {
		// A number that does not parse makes the comparison below fail.
		n.Series, _ = strconv.ParseInt(parts[0], 10, 64)
		n.End, _ = strconv.ParseInt(parts[1], 10, 64)
		epoch, _ := strconv.ParseInt(parts[2], 10, 32)
		n.Epoch = int32(epoch)
		n.Random, _ = strconv.ParseUint(parts[3], 16, 64)
	}
	if n.String() != s {
		return Name{}, fmt.Errorf("%q is not the name of an object with records", s)
	}
	return n, nil
}

// NeededBy says whether a tier key may need the object. It is false for the objects of earlier series and for those that end at
// or below the key's start. An object that the key does not know yet counts as needed.
func (n Name) NeededBy(key *metadata.Tier) bool {
	return n.Series > key.Series || n.Series == key.Series && n.End > key.Start
}

// storedBefore says whether an object of the same partition was stored later.
func (n Name) storedBefore(other Name) bool {
	return n.Epoch < other.Epoch || n.Epoch == other.Epoch && n.Random < other.Random
}

// Ref names an object and says where its footer is, so that one request loads the footer.
type Ref struct {
	Name Name
	// Bytes counts the record batches, which the footer follows.
	Bytes       int64
	FooterBytes int32
}

// Size is the size of the whole object.
func (r Ref) Size() int64 { return r.Bytes + int64(r.FooterBytes) }

// InKey is the form of a Ref in the tier key.
func (r Ref) InKey() metadata.TierObject {
	return metadata.TierObject{Name: r.Name.String(), Bytes: r.Bytes, FooterBytes: r.FooterBytes}
}

// Head returns the newest object of a tier key. It reports false if the key is nil or has no object.
func Head(key *metadata.Tier) (Ref, bool) {
	if key == nil {
		return Ref{}, false
	}
	name, err := ParseName(key.Object.Name)
	return Ref{Name: name, Bytes: key.Object.Bytes, FooterBytes: key.Object.FooterBytes}, err == nil
}

// BackedUpBefore says that a key is a backup whose newest object was written before a leader epoch. The key may be nil.
func BackedUpBefore(key *metadata.Tier, epoch int32) bool {
	if epoch == 0 || key.IsTiered() {
		return false
	}
	head, has := Head(key)
	return has && head.Name.Epoch < epoch
}

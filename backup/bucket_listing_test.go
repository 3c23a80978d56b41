package backup

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

func (l *lab) bytesInBucket() (sum int64) {
	for o, err := range remote.All(l.t.Context(), l.bucket, "", "") {
		must(l.t, err)
		sum += o.Size
	}
	return sum
}

func TestEveryByteIsNeededOrExpiresOrIsReported(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		foreign := object.Folder(labCluster, metadata.ID{9}, 0)
		must(t, putChecked(t.Context(), l.bucket, foreign+object.Name{Series: 1, End: 1}.String(), []byte("12345")))
		l.produce(1, "x")
		l.expireFirstObject()
		before, err := l.point().Usage(t.Context(), l.bucket)
		if must(t, err); before.Needed+before.Expiring+before.Unknown != l.bytesInBucket() || before.Expiring == 0 || before.UnknownIn[foreign] != 5 {
			t.Errorf("the bucket has %d bytes, and its usage is %+v", l.bytesInBucket(), before)
		}

		l.age()
		l.cleanUp()
		must(t, l.term.inspectBucket(t.Context()))
		expiring := int64(0)
		for o, err := range remote.All(t.Context(), l.bucket, pointsFolder(labCluster), "") {
			if must(t, err); o.Name != pointsFolder(labCluster)+l.term.previous.Name {
				expiring += o.Size
			}
		}
		if after := l.term.size.load(); after.Expiring != expiring || after.Unknown != 5 || after.Needed+expiring+5 != l.bytesInBucket() {
			t.Errorf("after the cleanup, the bucket has %d bytes with %d in older restore points, and its usage is %+v", l.bytesInBucket(), expiring, after)
		}

		// Between two listings, the size follows what the brokers store.
		l.point()
		first := l.term.size.load().Needed
		l.produce(1, "y")
		p := l.point()
		l.point()
		if grown := l.term.size.load().Needed - first; grown <= p.Bundles[len(p.Bundles)-1].Bytes {
			t.Errorf("the size has grown by %d bytes", grown)
		}
	})
}

func TestTheFirstObjectsOfPartitionsAreNotUnknown(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		putFirst := func(topic metadata.ID) {
			must(t, putChecked(t.Context(), l.bucket, object.Folder(labCluster, topic, 0)+object.Name{Series: 1, End: 1}.String(), []byte("12345")))
		}
		putFirst(labTopic) // its key has yet to be written
		l.produce(0, "a")
		ofNewTopic := sync.OnceFunc(func() {
			putFirst(metadata.ID{9})
			time.Sleep(3 * time.Second) // in simulated time: the restore point is stored well after the new object
		})
		l.bucket.SetRule(func(c remote.Call) remote.Fault {
			if strings.HasPrefix(c.Name, bundlesFolder(labCluster)) {
				ofNewTopic()
			}
			return remote.NoFault
		})
		if usage, err := l.point().Usage(t.Context(), l.bucket); usage.Unknown > 0 || err != nil || len(l.names(object.Topics(labCluster))) != 2 {
			t.Errorf("the usage is %+v, %v", usage, err)
		}
	})
}

package backup

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

func pointsFolder(cluster string) string  { return object.Points(cluster) }
func bundlesFolder(cluster string) string { return cluster + "/bundles/" }

const numberDigits = 12

// firstName sorts below the names of a number, and above those of all lower numbers.
func firstName(number int64) string { return fmt.Sprintf("%0*d", numberDigits, number) }

func pointName(number int64, random uint64) string {
	return fmt.Sprintf("%s-%016x", firstName(number), random)
}

// numberOf returns the number of a restore point's name, or 0 for every other text.
func numberOf(name string) int64 {
	digits, hex, _ := strings.Cut(name, "-")
	// A part that does not parse makes the comparison below fail.
	number, _ := strconv.ParseInt(digits, 10, 64)
	random, _ := strconv.ParseUint(hex, 16, 64)
	if len(digits) != numberDigits || pointName(number, random) != name {
		return 0
	}
	return number
}

// Listed is a restore point as the bucket lists it.
type Listed struct {
	Name string
	// Time is when the restore point was stored, by the store's clock. In a copy of a bucket, that is the time of the copy.
	Time time.Time
	// bytes is the compressed size, or 0 if that is not known.
	bytes int64
}

// listPoints returns the restore points from a number on, the oldest first. It leaves out files with other names.
func listPoints(ctx context.Context, store remote.Store, cluster string, from int64) (points []Listed, _ error) {
	folder := pointsFolder(cluster)
	for o, err := range remote.All(ctx, store, folder, folder+firstName(from)) {
		if err != nil {
			return nil, err
		}
		if name := strings.TrimPrefix(o.Name, folder); numberOf(name) > 0 {
			points = append(points, Listed{name, o.Modified, o.Size})
		}
	}
	return points, nil
}

// Clusters returns the ids of the clusters that have restore points in a bucket.
func Clusters(ctx context.Context, store remote.Store) (ids []string, _ error) {
	for after := ""; ; {
		next, err := store.List(ctx, "", after, 1)
		if err != nil || len(next) == 0 {
			return ids, err
		}
		id, _, isFolder := strings.Cut(next[0].Name, "/")
		if after = next[0].Name; !isFolder {
			continue
		}
		after = max(after, id+"/zzzz") // above the folders of a cluster
		if remote.CheckName(id) != nil {
			continue
		}
		points, err := store.List(ctx, pointsFolder(id), "", 1)
		if err != nil {
			return nil, err
		}
		if len(points) > 0 && (len(ids) == 0 || ids[len(ids)-1] != id) {
			ids = append(ids, id)
		}
	}
}

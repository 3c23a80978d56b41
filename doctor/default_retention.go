package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/metadata"
)

// checkDefaultRetention names the brokers whose files keep records that the other files would remove, because every disk pays for that.
func (e *exam) checkDefaultRetention(context.Context) {
	if !e.sees(theCluster) {
		return
	}
	e.compareFiles(config.RetentionKey, func(r config.Retention) string { return strconv.FormatInt(r.Ms, 10) })
	e.compareFiles(config.CleanupPolicyKey, func(r config.Retention) string { return strconv.Quote(r.Policy()) })
}

func (e *exam) compareFiles(key string, valueOf func(config.Retention) string) {
	if _, overridden := e.img.Config(metadata.ConfigResource{Type: metadata.ConfigBroker})[key]; overridden {
		return
	}
	brokers := map[string][]string{}
	for _, b := range e.img.Brokers() {
		if r, known := e.img.FileRetention(b.ID); known {
			name := fmt.Sprint("broker ", b.ID)
			if b.Fenced {
				name += " (down)"
			}
			value := valueOf(config.Retention(r))
			brokers[value] = append(brokers[value], name)
		}
	}
	if len(brokers) < 2 {
		return
	}
	var files []string
	for _, value := range slices.Sorted(maps.Keys(brokers)) {
		files = append(files, value+" on "+strings.Join(brokers[value], ", "))
	}
	applied, _ := e.img.ClusterRetention()
	e.report(diagnosis.Warning, "settings-differ", "The brokers' files differ in %s, so %s applies to all brokers", key, valueOf(config.Retention(applied))).
		detail("The files mean %s. A record is removed only if all files allow it, so the disks can fill up.", strings.Join(files, "; ")).
		cure("Correct the files and restart those brokers, or unregister a broker that is gone. To change the value at once, "+
			"set %s as a dynamic default. See docs/topics.md#the-default-retention", key)
}

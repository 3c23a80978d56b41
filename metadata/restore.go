package metadata

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/internal/text"
)

// A backup is older than the logs. Its ISRs may have fallen behind since, and its replicas may have
// moved. So a restore has three steps:
//
//  1. Restoration fills an empty store, and marks the restore as pending.
//  2. Each broker that starts reports its logs (ReportLogs), and waits without touching them.
//  3. When all have, one node places the replicas where the logs are, without a leader or any rank
//     (Reconcile). The brokers register, and the controller elects leaders by log comparison.

const (
	// RestoreKey is the key of the last Restore.
	RestoreKey = prefixRestore + "state"
	// RestoreProgressPrefix covers RestoreKey and the keys that say who has reported.
	RestoreProgressPrefix = RestoreKey

	prefixRestore  = "restore/"
	prefixReported = RestoreKey + "/reported/"
	prefixReports  = prefixRestore + "logs/"

	deletionPausedKey = "log.deletion.paused"
	// restoreMargin moves revisions and producer ids on where the clock is wrong.
	restoreMargin = 1 << 20
	// logsPerValue keeps the values of a report far below the size of a transaction.
	logsPerValue = 1000
)

// Restore is the state of a restore from a backup.
type Restore struct {
	V int `json:"v"`
	// Node is the controller that reconciles.
	Node int32 `json:"node"`
	// Brokers have to report while the restore is pending. Afterwards they are all that did.
	Brokers []int32 `json:"brokers"`
	Pending bool    `json:"pending,omitempty"`
	// FirstRevision is above all revisions of the store that was lost. An embedded store continues
	// from this revision, so that no broker epoch is used twice.
	FirstRevision int64 `json:"firstRevision"`
	// Source is set for a restore from a bucket. The brokers then build the logs that they lack before they report.
	Source RestoreSource `json:"source,omitzero"`

	reported []int32
	revision int64
}

func (r Restore) version() int { return r.V }

// ReadRestore finds the last restore in a listing of RestoreProgressPrefix or more. It is the zero
// value if there was none.
func ReadRestore(kvs []KV) (r Restore, err error) {
	var reported []int32
	for _, kv := range kvs {
		if kv.Key == RestoreKey {
			r, err = decode[Restore](kv)
			r.revision = kv.ModRevision
		} else if rest, ok := strings.CutPrefix(kv.Key, prefixReported); ok {
			var id int32
			id, err = parseBrokerID(rest)
			reported = append(reported, id)
		}
		if err != nil {
			return Restore{}, err
		}
	}
	r.reported = reported
	return r, nil
}

// Happened says whether the metadata was ever restored.
func (r Restore) Happened() bool { return r.V > 0 }

// Awaited are the brokers that a pending restore still waits for.
func (r Restore) Awaited() []int32 { return without(r.Brokers, r.reported) }

// NeedsObsoleteLog says whether a broker should report a log that the balancer has replaced. That would add a replica, or bring back a
// deleted topic. So it is right only if the newer logs may all be on brokers that take no part in the restore.
func (r Restore) NeedsObsoleteLog(restored *Image, id PartitionID, broker int32) bool {
	if t := restored.TopicByID(id.Topic); t != nil && int(id.Partition) < len(t.Partitions) {
		return len(intersect(t.Partitions[id.Partition].Replicas, without(r.Brokers, []int32{broker}))) == 0
	}
	// The restored metadata has no registrations, so only its partitions show that a broker is missing.
	for _, t := range restored.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *Partition) bool { return len(without(p.Replicas, r.Brokers)) > 0 }) {
			return true
		}
	}
	return false
}

// Guard holds while the restore is as it was read.
func (r Restore) Guard() Compare { return Compare{Key: RestoreKey, Revision: r.revision} }

// Knows says whether the metadata accounts for the logs of a broker: it took part in the
// restore, or joined afterwards.
func (r Restore) Knows(img *Image, broker int32) bool {
	return slices.Contains(r.Brokers, broker) || img.HasRegistered(broker)
}

// DeletionPaused says whether log.deletion.paused is set for all brokers.
func (i *Image) DeletionPaused() bool {
	return text.IsTrue(i.Config(allBrokers())[deletionPausedKey])
}

// RestorationFrom returns the writes that restore a backup into an empty store, ordered so that each
// write can be a separate transaction. Without brokers, the restore waits for the brokers of the backup.
//
// Revisions and producer ids continue from the time in microseconds. No cluster uses them up faster,
// and a backup that is restored twice does not issue the same revisions or ids twice.
//
// source is zero unless the metadata comes from a restore point.
func RestorationFrom(source RestoreSource, backup []KV, revision int64, node int32, brokers []int32, now time.Time) (Restore, []Op, error) {
	img, err := FromKVs(backup, revision)
	if err != nil {
		return Restore{}, nil, err
	}
	if img.ClusterID == "" {
		return Restore{}, nil, errors.New("metadata: the backup holds no cluster")
	}
	if len(brokers) == 0 {
		if brokers, err = brokersOfBackup(backup, img); err != nil {
			return Restore{}, nil, err
		}
	}
	r := Restore{V: 1, Node: node, Brokers: brokers, Pending: true, FirstRevision: max(revision+restoreMargin, now.UnixMicro()), Source: source}
	defaults := map[string]string{}
	maps.Copy(defaults, img.Config(allBrokers()))
	defaults[deletionPausedKey] = "true"
	var last []Op
	if img.Backup().Drill && slices.ContainsFunc(img.Brokers(), func(b *Broker) bool { return !slices.Contains(brokers, b.ID) }) {
		// The replicas that are left would commit nothing, not even the batch that ends a restored log.
		defaults[minISRKey], last = "1", withoutOwnMinISR(img)
	}
	cluster := img.cluster.record
	cluster.FileMinISR = 0 // the files of the restored cluster are other files, and must not raise a drill's value
	last = append(last, []Op{
		{Key: RestoreKey, Value: encode(r)},
		putConfig(img, allBrokers(), defaults).Op,
		// The records of a producer whose id was used before could be dropped as duplicates.
		{Key: keyProducerIDs, Value: encode(producerRecord{V: 1, Next: max(img.producer.next+restoreMargin, now.UnixMicro())})},
		ContinueWriteNumbers(img.DecreeCount(), now),
		{Key: keyCluster, Value: encode(cluster)},
	}...)
	if l := img.Link(); l != nil && l.State != LinkOwn {
		// The cluster may have switched since. The source would then delete topics and records that are ours.
		paused := *l
		paused.State, paused.Paused, paused.Switch = LinkShadow, true, LinkSwitch{}
		last = slices.Insert(last, 0, putLink(paused, Unchecked).Op)
	}
	replaced := map[string]bool{}
	for _, op := range last {
		replaced[op.Key] = true
	}
	var ops []Op
	for _, kv := range backup {
		if outlivesRestore(kv.Key) && !replaced[kv.Key] || source.Point != "" && strings.HasPrefix(kv.Key, MissingPrefix) {
			ops = append(ops, Op{Key: kv.Key, Value: kv.Value})
		}
	}
	return r, append(ops, last...), nil
}

// withoutOwnMinISR returns the writes that make all topics use the brokers' min.insync.replicas.
func withoutOwnMinISR(img *Image) (ops []Op) {
	for _, t := range img.Topics() {
		if _, set := t.Configs[minISRKey]; set {
			configs := maps.Clone(t.Configs)
			delete(configs, minISRKey)
			ops = append(ops, putTopic(t, int32(len(t.Partitions)), configs, Unchecked).Op)
		}
	}
	return ops
}

func brokersOfBackup(backup []KV, img *Image) (ids []int32, err error) {
	earlier, err := ReadRestore(backup)
	for _, id := range earlier.Brokers {
		if img.brokerState(id) == nil { // it has not registered since that restore
			ids = append(ids, id)
		}
	}
	for _, b := range img.Brokers() {
		ids = append(ids, b.ID)
	}
	slices.Sort(ids)
	return ids, err
}

// outlivesRestore leaves out what is about processes: all nodes register again.
func outlivesRestore(key string) bool {
	return key != keyController && !slices.ContainsFunc([]string{prefixReg, prefixEpoch, prefixServed, prefixLive, prefixControllers, prefixRestore},
		func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

type reportRecord struct {
	V      int           `json:"v"`
	Broker int32         `json:"broker"`
	Logs   []ReportedLog `json:"logs,omitempty"`
}

func (r reportRecord) version() int { return r.V }

// ReportLogs returns the transactions by which a broker replaces its report.
func (r Restore) ReportLogs(broker int32, logs []ReportedLog) (txns []Txn) {
	add := func(ops ...Op) { txns = append(txns, Txn{If: []Compare{r.Guard()}, Then: ops}) }
	done, prefix := fmt.Sprint(prefixReported, broker), fmt.Sprint(prefixReports, broker, "/")
	add(Op{Kind: OpDelete, Key: done}, Op{Kind: OpDeletePrefix, Key: prefix})
	for some := range slices.Chunk(logs, logsPerValue) {
		add(Op{Key: fmt.Sprint(prefix, len(txns)), Value: encode(reportRecord{V: 1, Broker: broker, Logs: some})})
	}
	add(Op{Key: done, Value: encode(reportRecord{V: 1, Broker: broker})})
	return txns
}

// Batches packs writes into transactions, in their order.
func Batches(ops []Op, limits Limits, guards ...Compare) (txns []Txn) {
	size := 0
	for _, op := range ops {
		bytes := len(op.Key) + len(op.Value)
		if size += bytes; len(txns) == 0 || len(txns[len(txns)-1].Then) == limits.Ops || size > limits.Bytes {
			txns, size = append(txns, Txn{If: guards}), bytes
		}
		last := &txns[len(txns)-1]
		last.Then = append(last.Then, op)
	}
	return txns
}

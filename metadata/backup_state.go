package metadata

import "github.com/twmb/franz-go/pkg/kerr"

// BackupKey is the key of the BackupState.
const BackupKey = "backup"

// BackupState is what a cluster knows of its restore points in the bucket. A restored cluster and a clone of the disks have the
// id of the original, so only the names of the restore points show whether another cluster writes to the same bucket.
type BackupState struct {
	V int `json:"v"`
	// Number is the number of the last restore point that was begun.
	Number int64 `json:"number,omitempty"`
	// Noted has the names of the restore points that this cluster began, from the number CheckFrom on. A name is noted before its
	// restore point is written. Any other name from that number on belongs to another cluster.
	Noted     []string `json:"noted,omitempty"`
	CheckFrom int64    `json:"checkFrom,omitempty"`
	// OwnFrom is the number of the first restore point after the last restore or take-over.
	OwnFrom int64 `json:"ownFrom,omitempty"`

	// Newest is the newest restore point that was written or restored. TakenMs is the time of its state, and Behind counts
	// the partitions that it has in an older state.
	Newest  string `json:"newest,omitempty"`
	TakenMs int64  `json:"takenMs,omitempty"`
	Behind  int    `json:"behind,omitempty"`
	// Complete is the newest restore point that has all partitions as of one moment. It does not expire.
	Complete string `json:"complete,omitempty"`
	// Records says that the cluster backs up records, and that Newest has them. One broker with remote.backup.enable=true sets it, and
	// only remote.backup.enable=false on all brokers clears it.
	Records bool `json:"records,omitempty"`
	// KeepMs is the cluster's remote.storage.keep.ms, or 0 if no coordinator has stored it yet. Only all brokers together lower it.
	KeepMs int64 `json:"keepMs,omitempty"`

	// FullMs is for how long the bucket has rejected the restore points after Newest for lack of space. The coordinators add it up from
	// their monotonic clocks, so that neither a step of a wall clock nor a change of the coordinator changes it.
	FullMs int64 `json:"fullMs,omitempty"`

	// Deputy has replaced a backup coordinator that wrote no restore points. It coordinates for as long as its broker epoch is DeputyEpoch.
	Deputy      int32 `json:"deputy,omitempty"`
	DeputyEpoch int64 `json:"deputyEpoch,omitempty"`

	// Drill marks a cluster that was restored only to try the restore.
	Drill bool `json:"drill,omitempty"`
	// Other is a restore point that another cluster has written.
	Other string `json:"other,omitempty"`
	// Paused says that an operator has stopped all changes of the bucket, in order to move it.
	Paused bool `json:"paused,omitempty"`
	// TakeOver is an operator's request to continue after the newest restore point in the bucket, whoever wrote it.
	TakeOver bool `json:"takeOver,omitempty"`

	// Revision is where the key last changed, 0 if it does not exist.
	Revision int64 `json:"-"`
}

func (s BackupState) version() int { return s.V }

// Backup returns the state of the restore points. It is the zero value if none was ever begun.
func (i *Image) Backup() BackupState {
	if i.backup == nil {
		return BackupState{}
	}
	return *i.backup
}

// Foreign says that the bucket belongs to another cluster: this cluster is a drill, or another cluster writes there.
func (s BackupState) Foreign() bool { return s.Drill || s.Other != "" }

// BucketReadOnly says that this cluster must neither write to the bucket nor delete from it: the bucket is foreign or paused.
func (i *Image) BucketReadOnly() bool {
	return i.backup != nil && (i.backup.Foreign() || i.backup.Paused)
}

// Put returns the transaction that stores the state, unless the key has changed since the state was read.
func (s BackupState) Put() Txn {
	s.V = 1
	return Txn{If: []Compare{{Key: BackupKey, Revision: s.Revision}}, Then: []Op{{Key: BackupKey, Value: encode(s)}}}
}

// PutAs is Put for the backup coordinator. The transaction also fails if the broker was fenced or has registered again.
func (s BackupState) PutAs(img *Image, broker int32) (Txn, error) {
	b := img.Broker(broker)
	if b == nil || b.Fenced {
		return Txn{}, kerr.BrokerIDNotRegistered
	}
	txn := s.Put()
	txn.If = append(txn.If, Compare{Key: regKey(broker), Revision: b.Revision})
	return txn, nil
}

func (e *editor) putBackup(kv KV) error {
	s, err := decode[BackupState](kv)
	s.Revision = kv.ModRevision
	e.img.backup = &s
	return err
}

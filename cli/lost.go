package cli

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// lostResponses warns once if the response to a change is lost. The error that follows, also that of a retry, reads like a refusal.
// Producers and offset resets report their own results.
type lostResponses struct {
	out  io.Writer
	once sync.Once
}

var _ kgo.HookBrokerRead = (*lostResponses)(nil)

// OnBrokerRead implements kgo.HookBrokerRead.
func (l *lostResponses) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if err != nil && changesCluster(kmsg.Key(key)) {
		l.once.Do(func() {
			fmt.Fprintf(l.out, "warning: the %s request got no response, so the change may have been applied even if an error follows\n", kmsg.NameForKey(key))
		})
	}
}

func changesCluster(key kmsg.Key) bool {
	switch key {
	case kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.DeleteRecords, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
		kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterClientQuotas, kmsg.AlterUserSCRAMCredentials,
		kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken,
		kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets, kmsg.WriteTxnMarkers,
		kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.AlterReplicaLogDirs,
		kmsg.UpdateFeatures, kmsg.UnregisterBroker, kmsg.UnregisterController, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter:
		return true
	}
	return false
}

package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tagged"
)

// earlierReceipts has, for each partition, the last receipt of the transactions that came before a record's own
// transaction in the same producer epoch. Every record carries them, because compaction may leave any record
// as the only one of its transactional id.
type earlierReceipts struct {
	// encoded is from EncodeReceipts.
	encoded string
	// all says that no receipt is missing. Only then does a partition without a receipt prove that it had no transaction.
	all bool
}

// noEarlierTransaction is the state of a new producer epoch.
var noEarlierTransaction = earlierReceipts{all: true}

const (
	// earlierReceiptsTag is the tagged field of TxnMetadataValue that holds earlierReceipts: a byte that is 1 for all, and
	// the encoded receipts. Kafka and older releases skip the field, and leave it out of the records that they write.
	earlierReceiptsTag = tagged.EarlierReceipts
	// mostEarlierBytes bounds what the field adds to a record, and is enough for about 80 partitions. It is small because
	// every transaction pays for it, and a repair reads only the end of the log, which all producers share.
	mostEarlierBytes = 512
)

// with adds the receipts of a completed transaction. If there is no room for all, the older receipts go first.
func (e earlierReceipts) with(receipts []Receipt) earlierReceipts {
	if len(receipts) == 0 {
		return e
	}
	replaced := make(map[LogID]bool, len(receipts))
	for _, r := range receipts {
		replaced[r.Log] = true
	}
	kept, all := e.decode()
	kept = slices.DeleteFunc(kept, func(r Receipt) bool { return replaced[r.Log] })
	if both := EncodeReceipts(append(kept, receipts...)); len(both) <= mostEarlierBytes {
		return earlierReceipts{both, all}
	}
	if newest := EncodeReceipts(slices.Clone(receipts)); len(newest) <= mostEarlierBytes {
		return earlierReceipts{encoded: newest}
	}
	return earlierReceipts{}
}

// impliedEarlier is what a record without the field says: nothing, unless the record begins a producer epoch.
func (tx *transaction) impliedEarlier() earlierReceipts {
	return earlierReceipts{all: tx.state == Empty || tx.version >= V2 && !tx.unfinished()}
}

// tagEarlier adds the field where it is needed. With transaction version 2 an epoch has only one transaction.
func (tx *transaction) tagEarlier(tags *kmsg.Tags) {
	if tx.earlier == tx.impliedEarlier() || tx.version >= V2 && tx.earlier == noEarlierTransaction {
		return
	}
	all := byte(0)
	if tx.earlier.all {
		all = 1
	}
	tags.Set(earlierReceiptsTag, append([]byte{all}, tx.earlier.encoded...))
}

func (tx *transaction) readEarlier(tags *kmsg.Tags) {
	tx.earlier = tx.impliedEarlier()
	tags.Each(func(tag uint32, value []byte) {
		if tag == earlierReceiptsTag && len(value) > 0 {
			tx.earlier = earlierReceipts{encoded: string(value[1:]), all: value[0] == 1}
		}
	})
}

// decode returns the receipts, and whether they are all. Malformed receipts are missing ones.
func (e earlierReceipts) decode() (receipts []Receipt, all bool) {
	receipts = decodeReceipts([]byte(e.encoded))
	return receipts, e.all && (len(receipts) > 0 || e.encoded == "")
}

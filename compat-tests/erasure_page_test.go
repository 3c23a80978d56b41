package compat

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// pageBroker returns the commands that start a broker, and make it the default of gregor's commands.
func pageBroker(settings ...string) string {
	address := "localhost:" + harness.FreeStem() + "1"
	start := "gregor start --override listeners=PLAINTEXT://" + address + " --override group.initial.rebalance.delay.ms=0"
	for _, setting := range settings {
		start += " --override " + setting
	}
	return "export GREGOR_BROKERS=" + address + "\n" + start + " >>broker.log 2>&1 &\n"
}

// TestErasurePage runs the commands of docs/erasure.md with shorter waits. The checks must first find the data, and later nothing.
func TestErasurePage(t *testing.T) {
	sideBySide(t)
	if !harness.Full() {
		needAll(t) // the page calls jq, and make test needs only Go
	}
	_, err := harness.Need("jq", "the pipes of the manual")
	harness.Must(t, err)
	blocks := fencedBlocks(t, "erasure.md", "sh")
	prepare, erase := blocks[0], strings.Join(blocks[1:len(blocks)-2], "")
	disks, bucket := commandsOf(t, "erasure.md", "Check the disks"), commandsOf(t, "erasure.md", "Check the bucket")
	// The key of accounts is in one partition under two schema ids, and in the other only under the earlier id.
	prepare += `gregor topic create accounts -p 2 -c cleanup.policy=compact
for version in 1 2; do
  echo '{"type":"record","name":"K","doc":"'$version'","fields":[{"name":"email","type":"string"}]}' > key.avsc
  gregor schema register accounts-key key.avsc
  gregor produce accounts -p 0 -k '|' --key-subject accounts-key '{"email":"ada@example.com"}|Ada'
done
gregor produce accounts -p 1 -k '|' --key-subject accounts-key --key-version 1 '{"email":"ada@example.com"}|Ada' '{"email":"bob@example.com"}|Bob'
`
	registry := "localhost:" + harness.FreeStem() + "1"
	script := "mkdir bucket\n" + pageBroker("schema.registry.address="+registry,
		"log.dirs=$PWD/logs", "remote.storage.url=file://$PWD/bucket", "remote.backup.enable=true",
		"log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0", "log.segment.delete.delay.ms=100",
		"log.cleaner.backoff.ms=200", "log.cleaner.delete.retention.ms=1000") +
		"export GREGOR_CLUSTERS_FILE=$PWD/clusters.json\ngregor cluster add page -b $GREGOR_BROKERS --registry http://" + registry + "\n" +
		"unset GREGOR_BROKERS\nexport GREGOR_CLUSTER=page\n" +
		"disks() {\n" + disks + "\n}\n" + prepare +
		"gregor tier backup\n{ disks 2>/dev/null || true; } | sed 's/^/before: /'\n{\n" + bucket + "\n} | sed 's/^/bucket: /'\n" + erase +
		// The journal's timer has no setting, and a clean shutdown erases the journal too.
		"while [ -n \"$(disks 2>/dev/null | grep -v gregor.journal)\" ]; do sleep 0.2; done\n" +
		"{ gregor consume customers; gregor consume orders; gregor consume accounts; } | sed 's/^/kept: /'\ngregor group lag billing\n" +
		"kill %1\nwait %1\n{ disks 2>/dev/null || true; } | sed 's/^/after: /'\n"
	script = strings.NewReplacer("/var/lib/gregor", "$PWD/logs", "/mnt/backup", "$PWD/bucket", "lag.ms=1d", "lag.ms=1s").Replace(script)
	out := runPage(t, t.TempDir(), gregorDirectory(t), script)
	for _, want := range []string{
		`before: .*/customers-\d/0+\.log\n`,
		`before: .*ada@example.com.*one coffee`,
		`before: .*/accounts-1/0+\.log\n`,
		`3 records written to accounts, including 3 with a null value`,
		`bucket: .*/bucket/`,
		`\nkept: Bob\nkept: two teas\nkept: Bob\nGROUP`,
		`(billing +orders +\d +\d+ +\d+ +0 .*\n){2}$`,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("nothing matches %s in:\n%s", want, out)
		}
	}
}

// TestGrowTopicPage runs the commands of docs/grow-topic.md. The group must then get exactly the new records, and a key of the copy must
// have all its records in one partition.
func TestGrowTopicPage(t *testing.T) {
	sideBySide(t)
	script := pageBroker() + strings.Join(fencedBlocks(t, "grow-topic.md", "sh"), "") + `
gregor produce parcels -k : ada:sent bob:sent eve:sent
gregor produce addresses-v2 -k : ada:Bern
gregor consume parcels -g shipping -n 3 | sed 's/^/parcel: /'
gregor consume addresses-v2 -g shipping -n 1 | sed 's/^/new: /'
gregor consume addresses-v2 --key ada -o json > ada.jsonl
grep -o '"value":"[A-Za-z]*"' ada.jsonl
echo "partitions: $(grep -o '"partition":[0-9]*' ada.jsonl | sort -u | grep -c .)"
`
	out := runPage(t, t.TempDir(), gregorDirectory(t), script)
	for _, want := range []string{
		`(shipping +parcels +\d +\S+ +\d+ +0 .*\n)+`,
		`(parcel: sent\n){3}`,
		`new: Bern\n`,
		`"value":"London"\n"value":"Oslo"\n"value":"Bern"\npartitions: 1\n`,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("nothing matches %s in:\n%s", want, out)
		}
	}
}

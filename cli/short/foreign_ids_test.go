package short_test

import (
	"strings"
	"testing"
)

const payment = `{"cents":1250,"account":990017}`

// clustersWithOtherIDs returns a source with the topic payments, and a target whose registry has another schema under that topic's id.
func clustersWithOtherIDs(t *testing.T) (source, target *simulatedBroker) {
	source, target = startBroker(t), startBroker(t)
	registerSchema(t, source, "payments-value", avroRecord("Payment", "cents", "account"))
	registerSchema(t, target, "refunds-value", avroRecord("Refund", "account", "cents"))
	withRegistry(t, source, payment, "produce payments -e")
	return source, target
}

func TestImportRejectsTheSchemaIDOfAnotherCluster(t *testing.T) {
	simulate(t, func(t *testing.T) {
		source, target := clustersWithOtherIDs(t)
		for _, options := range []string{"", " -d"} {
			export := withRegistry(t, source, "", "consume payments -o json"+options)
			runRecordSteps(t, source, recordStep{in: export, line: "produce again -i json", says: "1 record"})
			runRecordSteps(t, target, []recordStep{
				{in: export, line: "produce payments -i json", says: "0 records", err: "comes from another cluster"},
				{in: export, line: "produce shared -i json --allow foreign-ids", says: "1 record"},
			}...)
			withRegistry(t, target, export, "produce payments -i json --copy-schemas-from "+source.SchemaRegistryURL())
		}
		runRecordSteps(t, target, recordStep{line: "consume payments -d", out: strings.Repeat(payment+"\n", 2)})

		must(t, source.Addr(), "tea", "produce notes")
		if export := must(t, source.Addr(), "", "consume notes -o json"); strings.Contains(export, "cluster") {
			t.Errorf("a record without a schema id names its cluster: %s", export)
		}
	})
}

func TestCopyRejectsValuesThatItsSourceRegistryDoesNotKnow(t *testing.T) {
	simulate(t, func(t *testing.T) {
		source, target := clustersWithOtherIDs(t)
		line := "copy payments payments --registry " + startBroker(t).SchemaRegistryURL() + targetOptions(target)
		runRecordSteps(t, source, []recordStep{
			{line: line, says: "0 records", err: "no schema of the source's registry fits it"},
			{line: line + " --schemas none", says: "1 record"},
			{line: "produce binary", in: "\x07\x01\n\x00\x00\x00\x00\x09a"},
			{line: "copy binary binary" + targetOptions(target), says: "2 records"},
		}...)
	})
}

package avro

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestLargeSchemasCanGrow has records whose optional fields are other records, as in a generated data model.
func TestLargeSchemasCanGrow(t *testing.T) {
	count := testutil.Size(60, 200)
	model := func(widened int) *Schema {
		var records []string
		for i := range count {
			var fields []string
			for j := range min(i, 15) {
				fields = append(fields, fmt.Sprintf(`{"name":"f%d","type":["null","R%d"],"default":null}`, j, i-j-1))
			}
			kind := "int"
			if i == widened {
				kind = "long"
			}
			fields = append(fields, `{"name":"n","type":"`+kind+`"}`)
			records = append(records, fmt.Sprintf(`{"name":"r%d","type":{"type":"record","name":"R%[1]d","fields":[%s]}}`, i, strings.Join(fields, ",")))
		}
		return parse(t, `{"type":"record","name":"All","fields":[`+strings.Join(records, ",")+`]}`)
	}
	narrow := model(-1)
	for _, widened := range []int{0, count / 2, count - 1} {
		wide := model(widened)
		if reasons := wide.Incompatible(narrow); len(reasons) > 0 {
			t.Errorf("record %d is widened: %q", widened, reasons)
		}
		if reasons := narrow.Incompatible(wide); len(reasons) != 1 || !strings.Contains(reasons[0], fmt.Sprintf("field r%d.n:", widened)) {
			t.Errorf("record %d is narrowed: %q", widened, reasons)
		}
	}
}

package orders

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
)

// Format is a schema for the same order in one of the registry's formats.
type Format struct {
	Name, SchemaType, Schema string
	// Lines makes a record about 1 KB large.
	Lines  int
	Encode func([]byte, Order) []byte
}

var (
	Avro = Format{"Avro", "AVRO", `{"type":"record","name":"Order","fields":[
		{"name":"id","type":"string"},{"name":"time","type":"long"},{"name":"note","type":["null","string"]},
		{"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID"]}},
		{"name":"lines","type":{"type":"array","items":{"type":"record","name":"Line","fields":[
			{"name":"sku","type":"string"},{"name":"name","type":"string"},{"name":"count","type":"int"},
			{"name":"price","type":"double"},{"name":"gift","type":"boolean"}]}}}]}`, 20, appendAvroOrder}

	Protobuf = Format{"Protobuf", "PROTOBUF", `syntax = "proto3";
		message Order { string id = 1; int64 time = 2; string note = 3; string state = 4; repeated Line lines = 5; }
		message Line { string sku = 1; string name = 2; int32 count = 3; double price = 4; bool gift = 5; }`, 17, appendProtobufOrder}

	JSON = Format{"JSON Schema", "JSON", `{"type":"object","required":["id","time","state","lines"],"additionalProperties":false,
		"properties":{"id":{"type":"string","pattern":"^o-[0-9]+$"},"time":{"type":"integer"},"note":{"oneOf":[{"type":"null"},{"type":"string"}]},
			"state":{"enum":["NEW","PAID"]},"lines":{"type":"array","items":{"$ref":"#/definitions/Line"}}},
		"definitions":{"Line":{"type":"object","required":["sku","count","price"],"properties":{
			"sku":{"type":"string","maxLength":20},"name":{"type":"string"},"count":{"type":"integer","minimum":1},
			"price":{"type":"number","minimum":0},"gift":{"type":"boolean"}}}}}`, 10, appendJSONOrder}
)

type Order struct {
	ID    string      `json:"id"`
	Time  int64       `json:"time"`
	Note  string      `json:"note"`
	State string      `json:"state"`
	Lines []OrderLine `json:"lines"`
}

type OrderLine struct {
	SKU   string  `json:"sku"`
	Name  string  `json:"name"`
	Count int64   `json:"count"`
	Price float64 `json:"price"`
	Gift  bool    `json:"gift"`
}

// Random is always paid, and all its lines are gifts.
func Random(rng *rand.Rand, lines int) Order {
	letters := func(n int) string {
		text := make([]byte, n)
		for i := range text {
			text[i] = 'a' + byte(rng.IntN(26))
		}
		return string(text)
	}
	o := Order{ID: fmt.Sprint("o-", rng.IntN(1e9)), Time: 1798e9 + rng.Int64N(1e9), Note: letters(60), State: "PAID"}
	for range lines {
		o.Lines = append(o.Lines, OrderLine{letters(10), letters(24), 1 + rng.Int64N(9), float64(rng.IntN(10_000)) / 100, true})
	}
	return o
}

func appendAvroOrder(b []byte, o Order) []byte {
	long := func(n int64) { b = binary.AppendVarint(b, n) }
	text := func(s string) { b = append(binary.AppendVarint(b, int64(len(s))), s...) }
	text(o.ID)
	long(o.Time)
	long(1) // the union's branch
	text(o.Note)
	long(1) // PAID
	long(int64(len(o.Lines)))
	for _, l := range o.Lines {
		text(l.SKU)
		text(l.Name)
		long(l.Count)
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(l.Price))
		b = append(b, 1) // a gift
	}
	long(0) // the end of the array
	return b
}

func appendProtobufOrder(b []byte, o Order) []byte {
	const fixed64, delimited = 1, 2
	number := func(b []byte, field byte, n int64) []byte {
		return binary.AppendUvarint(append(b, field<<3), uint64(n))
	}
	text := func(b []byte, field byte, s string) []byte {
		return append(binary.AppendUvarint(append(b, field<<3|delimited), uint64(len(s))), s...)
	}
	b = append(b, 0) // the indexes of the first message
	b = text(b, 1, o.ID)
	b = number(b, 2, o.Time)
	b = text(b, 3, o.Note)
	b = text(b, 4, o.State)
	for _, l := range o.Lines {
		line := text(nil, 1, l.SKU)
		line = text(line, 2, l.Name)
		line = number(line, 3, l.Count)
		line = binary.LittleEndian.AppendUint64(append(line, 4<<3|fixed64), math.Float64bits(l.Price))
		line = number(line, 5, 1)
		b = text(b, 5, string(line))
	}
	return b
}

func appendJSONOrder(b []byte, o Order) []byte {
	text, _ := json.Marshal(o) // An order has nothing that JSON lacks.
	return append(b, text...)
}

func RegisterSchema(registry, subject string, format Format) (id int32, _ error) {
	body := fmt.Sprintf(`{"schemaType":%q,"schema":%q}`, format.SchemaType, format.Schema)
	resp, err := http.Post("http://"+registry+"/subjects/"+subject+"/versions", "application/json", strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("register the schema: %s", resp.Status)
	}
	var registered struct{ ID int32 }
	err = json.NewDecoder(resp.Body).Decode(&registered)
	return registered.ID, err
}

package kafka

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	formatters       = "org.apache.kafka.tools.consumer."
	defaultFormatter = formatters + "DefaultMessageFormatter"
)

// printer writes one record.
type printer func(*bufio.Writer, *kgo.Record) error

// formatter is what --formatter and its properties ask for.
func (c *call) formatter() (printer, error) {
	class, err := c.text("formatter")
	if err != nil {
		return nil, err
	}
	file, err := c.text("formatter-config")
	if err != nil {
		return nil, err
	}
	props, err := c.Load(file)
	if err != nil {
		return nil, err
	}
	for name, key := range map[string]string{"key-deserializer": "key.deserializer", "value-deserializer": "value.deserializer"} {
		if text, err := c.text(name); err != nil {
			return nil, err
		} else if text != "" {
			props[key] = text
		}
	}
	maps.Copy(props, c.pairs("formatter-property"))
	switch strings.TrimPrefix(class, formatters) {
	case "DefaultMessageFormatter", "LoggingMessageFormatter":
		return c.defaultPrinter(props), nil
	case "NoOpMessageFormatter":
		return func(*bufio.Writer, *kgo.Record) error { return nil }, nil
	}
	return nil, misused("%s", class)
}

// defaultPrinter prints the parts that were asked for between separators.
func (c *call) defaultPrinter(props map[string]string) printer {
	shown := func(part string, otherwise bool) bool {
		if text, ok := props["print."+part]; ok {
			return isTrue(text)
		}
		return otherwise
	}
	or := func(key, otherwise string) string {
		if v, ok := props[key]; ok {
			return v
		}
		return otherwise
	}
	null := or("null.literal", "null")
	headersSeparator := or("headers.separator", ",")
	texts := map[string]func([]byte) (string, error){}
	for _, key := range []string{"key", "value", "headers"} {
		class := props[key+".deserializer"]
		texts[key] = deserializers[strings.TrimPrefix(class, "org.apache.kafka.common.serialization.")]
		if class != "" && texts[key] == nil {
			c.log("ERROR", defaultFormatter, "Unable to instantiate a deserializer from "+class)
		}
	}
	write := func(w *bufio.Writer, part string, data []byte) error {
		if read := texts[part]; read != nil && data != nil {
			text, err := read(data)
			_, _ = w.WriteString(text)
			return err
		}
		if data == nil {
			data = []byte(null)
		}
		_, _ = w.Write(data)
		return nil
	}
	plain := func(text func(*kgo.Record) string) printer {
		return func(w *bufio.Writer, r *kgo.Record) error {
			_, _ = w.WriteString(text(r))
			return nil
		}
	}
	var parts []printer
	add := func(part string, p printer) {
		if shown(part, part == "value") {
			parts = append(parts, p)
		}
	}
	add("timestamp", plain(timestamp))
	add("partition", plain(func(r *kgo.Record) string { return "Partition:" + strconv.Itoa(int(r.Partition)) }))
	add("offset", plain(func(r *kgo.Record) string { return "Offset:" + strconv.FormatInt(r.Offset, 10) }))
	add("delivery", plain(delivery))
	add("epoch", plain(func(*kgo.Record) string { return "Epoch:NOT_PRESENT" }))
	add("headers", func(w *bufio.Writer, r *kgo.Record) error {
		if len(r.Headers) == 0 {
			_, _ = w.WriteString("NO_HEADERS")
		}
		for i, h := range r.Headers {
			if i > 0 {
				_, _ = w.WriteString(headersSeparator)
			}
			_, _ = w.WriteString(h.Key + ":")
			if err := write(w, "headers", h.Value); err != nil {
				return err
			}
		}
		return nil
	})
	add("key", func(w *bufio.Writer, r *kgo.Record) error { return write(w, "key", r.Key) })
	add("value", func(w *bufio.Writer, r *kgo.Record) error { return write(w, "value", r.Value) })
	between, end := or("key.separator", "\t"), or("line.separator", "\n")
	return func(w *bufio.Writer, r *kgo.Record) error {
		for i, part := range parts {
			if i > 0 {
				_, _ = w.WriteString(between)
			}
			if err := part(w, r); err != nil {
				return err
			}
		}
		if len(parts) > 0 {
			_, _ = w.WriteString(end)
		}
		return nil
	}
}

func delivery(r *kgo.Record) string {
	if n := r.DeliveryCount(); n > 0 {
		return fmt.Sprint("Delivery:", n)
	}
	return "Delivery:NOT_PRESENT"
}

func timestamp(r *kgo.Record) string {
	switch r.Attrs.TimestampType() {
	case 0:
		return "CreateTime:" + strconv.FormatInt(r.Timestamp.UnixMilli(), 10)
	case 1:
		return "LogAppendTime:" + strconv.FormatInt(r.Timestamp.UnixMilli(), 10)
	}
	return "NO_TIMESTAMP"
}

// deserializers are Kafka's, by the names of their classes.
var deserializers = map[string]func([]byte) (string, error){
	"StringDeserializer":    func(b []byte) (string, error) { return strings.ToValidUTF8(string(b), "\ufffd"), nil },
	"ByteArrayDeserializer": func(b []byte) (string, error) { return string(b), nil },
	"BytesDeserializer":     func(b []byte) (string, error) { return javaBytes(b), nil },
	"ShortDeserializer":     fixed("ShortDeserializer", 2, func(b []byte) string { return strconv.Itoa(int(int16(binary.BigEndian.Uint16(b)))) }),
	"IntegerDeserializer":   fixed("IntegerDeserializer", 4, func(b []byte) string { return strconv.Itoa(int(int32(binary.BigEndian.Uint32(b)))) }),
	"LongDeserializer":      fixed("LongDeserializer", 8, func(b []byte) string { return strconv.FormatInt(int64(binary.BigEndian.Uint64(b)), 10) }),
	"FloatDeserializer": fixed("FloatDeserializer", 4, func(b []byte) string {
		return javaFloat(float64(math.Float32frombits(binary.BigEndian.Uint32(b))), 32)
	}),
	"DoubleDeserializer": fixed("DoubleDeserializer", 8, func(b []byte) string { return javaFloat(math.Float64frombits(binary.BigEndian.Uint64(b)), 64) }),
	"BooleanDeserializer": func(b []byte) (string, error) {
		if len(b) != 1 || b[0] > 1 {
			return "", &exception{"org.apache.kafka.common.errors.SerializationException", "Unexpected byte received by BooleanDeserializer"}
		}
		return strconv.FormatBool(b[0] == 1), nil
	},
	"UUIDDeserializer": func(b []byte) (string, error) { return string(b), nil },
}

func fixed(name string, size int, text func([]byte) string) func([]byte) (string, error) {
	return func(b []byte) (string, error) {
		if len(b) != size {
			return "", &exception{"org.apache.kafka.common.errors.SerializationException", fmt.Sprintf("Size of data received by %s is not %d", name, size)}
		}
		return text(b), nil
	}
}

// javaBytes is how Java's Bytes prints: what is no printable ASCII as \x00.
func javaBytes(b []byte) string {
	var out strings.Builder
	for _, c := range b {
		if c >= ' ' && c <= '~' && c != '\\' {
			out.WriteByte(c)
		} else {
			out.WriteString(`\x` + strings.ToUpper(hex.EncodeToString([]byte{c})))
		}
	}
	return out.String()
}

// javaFloat is how Java prints a number: 1.0, 1.0E7, 1.0E-4.
func javaFloat(f float64, bits int) string {
	switch {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 0):
		return strings.Replace(strings.TrimPrefix(strconv.FormatFloat(f, 'g', -1, bits), "+"), "Inf", "Infinity", 1)
	}
	form := byte('f')
	if a := math.Abs(f); a != 0 && (a < 1e-3 || a >= 1e7) {
		form = 'E'
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, form, -1, bits), "E")
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	if form == 'f' {
		return digits
	}
	n, _ := strconv.Atoi(exponent)
	return digits + "E" + strconv.Itoa(n)
}

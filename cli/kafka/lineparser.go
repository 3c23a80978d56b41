package kafka

import (
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// lineParser makes records of lines, as Kafka's LineMessageReader does.
type lineParser struct {
	parseKey, parseHeaders, ignoreError                           bool
	keySeparator, delimiter, headersSeparator, headerKeySeparator string
	headers                                                       *regexp.Regexp
	// null stands for no value, where hasNull.
	null    string
	hasNull bool
}

const kafkaException = "org.apache.kafka.common.KafkaException"

func kafkaFault(format string, args ...any) error {
	return &exception{kafkaException, fmt.Sprintf(format, args...)}
}

func (c *call) lineParser() (*lineParser, error) {
	file, err := c.text("reader-config")
	if err != nil {
		return nil, err
	}
	props, err := c.Load(file)
	if err != nil {
		return nil, err
	}
	maps.Copy(props, c.pairs("reader-property"))
	or := func(key, otherwise string) string {
		if v, ok := props[key]; ok {
			return v
		}
		return otherwise
	}
	p := &lineParser{
		parseKey: isTrue(props["parse.key"]), parseHeaders: isTrue(props["parse.headers"]), ignoreError: isTrue(props["ignore.error"]),
		keySeparator: or("key.separator", "\t"), delimiter: or("headers.delimiter", "\t"),
		headersSeparator: or("headers.separator", ","), headerKeySeparator: or("headers.key.separator", ":"),
	}
	p.null, p.hasNull = props["null.marker"]
	for _, same := range []struct {
		a, b string
		text string
	}{
		{p.delimiter, p.headersSeparator, "headers.delimiter and headers.separator"},
		{p.delimiter, p.headerKeySeparator, "headers.delimiter and headers.key.separator"},
		{p.headersSeparator, p.headerKeySeparator, "headers.separator and headers.key.separator"},
	} {
		if same.a == same.b {
			return nil, kafkaFault("%s may not be equal", same.text)
		}
	}
	for _, same := range [][2]string{
		{p.keySeparator, "key.separator"},
		{p.headersSeparator, "headers.separator"},
		{p.delimiter, "headers.delimiter"},
		{p.headerKeySeparator, "headers.key.separator"},
	} {
		if p.isNull(same[0]) {
			return nil, kafkaFault("null.marker and %s may not be equal", same[1])
		}
	}
	if p.headers, err = regexp.Compile(p.headersSeparator); err != nil {
		return nil, kafkaFault("headers.separator: %v", err)
	}
	return p, nil
}

func isTrue(text string) bool { return strings.EqualFold(strings.TrimSpace(text), "true") }

func (p *lineParser) isNull(text string) bool { return p.hasNull && text == p.null }

// bytes are those of a text, or none where it is the marker of null.
func (p *lineParser) bytes(text string) []byte {
	if p.isNull(text) {
		return nil
	}
	return []byte(text)
}

func (p *lineParser) parse(line string, number int) (*kgo.Record, error) {
	record := &kgo.Record{}
	rest := line
	if p.parseHeaders {
		headers, after, ok := strings.Cut(rest, p.delimiter)
		if !ok && !p.ignoreError {
			return nil, kafkaFault("No headers delimiter found on line number %d: '%s'", number, line)
		}
		if ok {
			rest = after
			if err := p.addHeaders(record, headers, number); err != nil {
				return nil, err
			}
		}
	}
	if p.parseKey {
		key, after, ok := strings.Cut(rest, p.keySeparator)
		if !ok && !p.ignoreError {
			return nil, kafkaFault("No key separator found on line number %d: '%s'", number, line)
		}
		if ok {
			rest, record.Key = after, p.bytes(key)
		}
	}
	record.Value = p.bytes(rest)
	return record, nil
}

func (p *lineParser) addHeaders(record *kgo.Record, text string, number int) error {
	if p.isNull(text) {
		return nil
	}
	pairs := p.headers.Split(text, -1)
	// Java drops empty parts at the end.
	for len(pairs) > 1 && pairs[len(pairs)-1] == "" {
		pairs = pairs[:len(pairs)-1]
	}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, p.headerKeySeparator)
		switch {
		case !ok && p.ignoreError:
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: pair})
			continue
		case !ok:
			return kafkaFault("No header key separator found in pair '%s' on line number %d", pair, number)
		case p.isNull(key):
			return kafkaFault("Header keys should not be equal to the null marker '%s' as they can't be null", p.null)
		}
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: key, Value: p.bytes(value)})
	}
	return nil
}

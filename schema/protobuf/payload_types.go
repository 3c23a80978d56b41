package protobuf

import (
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/decimal"
)

// Kafka Connect writes decimals, dates and times of day as these messages. They are shown and typed
// as one number or text.
const (
	decimalMessage = "confluent.type.Decimal"
	dateMessage    = "google.type.Date"
	clockMessage   = "google.type.TimeOfDay"

	clockForm = "15:04:05.999999999"
)

// fieldAs does not trust a message's name: users can define another message with the same one.
func fieldAs[T any](m protoreflect.Message, name protoreflect.Name) (v T, ok bool) {
	if f := m.Descriptor().Fields().ByName(name); f != nil {
		v, ok = m.Get(f).Interface().(T)
	}
	return v, ok
}

// readable is the short form of a message, if it has one that loses nothing of its value.
func readable(m protoreflect.Message) (text string, ok bool) {
	whole := len(m.GetUnknown()) == 0
	part := func(name protoreflect.Name, least, most int32) int {
		n, ok := fieldAs[int32](m, name)
		whole = whole && ok && n >= least && n <= most
		return int(n)
	}
	switch m.Descriptor().FullName() {
	case decimalMessage:
		unscaled, _ := fieldAs[[]byte](m, "value")
		n, ok := decimal.FromBytes(unscaled, part("scale", -decimal.MaxDigits, decimal.MaxDigits))
		return n.String(), ok && whole
	case dateMessage:
		day := part("day", 1, 31)
		at := time.Date(part("year", 1, 9999), time.Month(part("month", 1, 12)), day, 0, 0, 0, 0, time.UTC)
		return `"` + at.Format(time.DateOnly) + `"`, whole && at.Day() == day
	case clockMessage:
		at := time.Date(1, 1, 1, part("hours", 0, 23), part("minutes", 0, 59), part("seconds", 0, 59), part("nanos", 0, 1e9-1), time.UTC)
		return `"` + at.Format(clockForm) + `"`, whole
	}
	return "", false
}

// fieldsOfReadable undoes readable. It leaves the values of other messages as they are.
func fieldsOfReadable(message protoreflect.FullName, v any) (any, error) {
	written, ok := v.(string)
	if n, isNumber := v.(json.Number); isNumber {
		written, ok = n.String(), true
	}
	switch {
	case ok && message == decimalMessage:
		n, ok := decimal.Parse(written)
		if !ok || n.Precision() > decimal.MaxDigits {
			return nil, errors.New("a decimal number is expected")
		}
		return map[string]any{"value": n.Bytes(), "precision": n.Precision(), "scale": n.Scale}, nil
	case ok && message == "google.protobuf.Timestamp":
		return text.NormalizeTime(written), nil
	case ok && message == dateMessage:
		at, err := time.Parse(time.DateOnly, written)
		if err != nil {
			return nil, errors.New(`a date such as "2026-01-31" is expected`)
		}
		return map[string]any{"year": at.Year(), "month": int(at.Month()), "day": at.Day()}, nil
	case ok && message == clockMessage:
		at, err := time.Parse(clockForm, written)
		if err != nil {
			return nil, errors.New(`a time such as "13:45:00" is expected`)
		}
		return map[string]any{"hours": at.Hour(), "minutes": at.Minute(), "seconds": at.Second(), "nanos": at.Nanosecond()}, nil
	}
	return v, nil
}

package avro

import (
	"fmt"
	"time"
)

// timeType is a logical type that counts units since 1970, or since midnight.
type timeType struct {
	unit time.Duration
	form string
}

const (
	dayUnit   = 24 * time.Hour
	localForm = "2006-01-02T15:04:05.999999999"
	clockForm = "15:04:05.999999999"
)

var timeTypes = map[string]timeType{
	"date":                   {dayUnit, time.DateOnly},
	"time-millis":            {time.Millisecond, clockForm},
	"time-micros":            {time.Microsecond, clockForm},
	"timestamp-millis":       {time.Millisecond, time.RFC3339Nano},
	"timestamp-micros":       {time.Microsecond, time.RFC3339Nano},
	"timestamp-nanos":        {time.Nanosecond, time.RFC3339Nano},
	"local-timestamp-millis": {time.Millisecond, localForm},
	"local-timestamp-micros": {time.Microsecond, localForm},
	"local-timestamp-nanos":  {time.Nanosecond, localForm},

	"org.apache.kafka.connect.data.Date":      {dayUnit, time.DateOnly},
	"org.apache.kafka.connect.data.Time":      {time.Millisecond, clockForm},
	"org.apache.kafka.connect.data.Timestamp": {time.Millisecond, time.RFC3339Nano},

	"io.debezium.time.Date":           {dayUnit, time.DateOnly},
	"io.debezium.time.Time":           {time.Millisecond, clockForm},
	"io.debezium.time.MicroTime":      {time.Microsecond, clockForm},
	"io.debezium.time.NanoTime":       {time.Nanosecond, clockForm},
	"io.debezium.time.Timestamp":      {time.Millisecond, localForm},
	"io.debezium.time.MicroTimestamp": {time.Microsecond, localForm},
	"io.debezium.time.NanoTimestamp":  {time.Nanosecond, localForm},
}

func (t timeType) at(count int64) time.Time {
	if t.unit == dayUnit {
		return time.Unix(count*int64(dayUnit/time.Second), 0).UTC()
	}
	perSecond := int64(time.Second / t.unit)
	return time.Unix(count/perSecond, count%perSecond*int64(t.unit)).UTC()
}

// format is not ok where the text would stand for another count: after the year 9999, or 24 o'clock.
func (t timeType) format(count int64) (text string, ok bool) {
	text = t.at(count).Format(t.form)
	back, err := t.parse(text)
	return text, err == nil && back == count
}

func (t timeType) parse(text string) (int64, error) {
	at, err := time.Parse(t.form, text)
	if err != nil {
		return 0, fmt.Errorf("a time such as %q is expected", t.example())
	}
	if t.form == clockForm {
		at = at.AddDate(1970, 0, 0)
	}
	count := at.Unix() / int64(dayUnit/time.Second)
	if t.unit != dayUnit {
		count = at.Unix()*int64(time.Second/t.unit) + int64(at.Nanosecond())/int64(t.unit)
	}
	if !t.at(count).Equal(at) {
		return 0, fmt.Errorf("the time cannot be written in steps of %v", t.unit)
	}
	return count, nil
}

func (t timeType) example() string {
	return time.Date(2026, 1, 31, 13, 45, 0, 0, time.UTC).Format(t.form)
}

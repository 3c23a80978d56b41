package kafka

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// bracketed prints a list as Java does.
func bracketed[T any](values []T) string { return "[" + text.Join(values, ", ") + "]" }

// distinct are the values in order, each once.
func distinct[T cmp.Ordered](values []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(values)))
}

// repeated are the values that a list has more than once.
func repeated[T comparable](values []T) (out []T) {
	seen := map[T]int{}
	for _, v := range values {
		if seen[v]++; seen[v] == 2 {
			out = append(out, v)
		}
	}
	return out
}

// without are the brokers of a list that another list does not have.
func without(ids, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(others, id) })
}

func topicPartition(topic string, partition int32) cli.TopicPartition {
	return cli.TopicPartition{Topic: topic, Partition: partition}
}

// partitionsIn are the keys of a map in order.
func partitionsIn[V any](m map[cli.TopicPartition]V) []cli.TopicPartition {
	return slices.SortedFunc(maps.Keys(m), cli.TopicPartition.Compare)
}

// byTopic groups partitions as requests list them.
func byTopic(partitions []cli.TopicPartition) map[string][]int32 {
	out := map[string][]int32{}
	for _, p := range partitions {
		out[p.Topic] = append(out[p.Topic], p.Partition)
	}
	return out
}

func topicsOf(partitions []cli.TopicPartition) []string {
	return slices.Sorted(maps.Keys(byTopic(partitions)))
}

// printJSON prints a value on one line.
func printJSON(out io.Writer, value any) error {
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	return e.Encode(value)
}

// numberOr prints a number, or a word for the negative ones that mean "none".
func numberOr[T int32 | int64](n T, none string) string {
	if n < 0 {
		return none
	}
	return fmt.Sprint(n)
}

// object is a JSON object whose fields keep their order: names and values in turns.
type object []any

// MarshalJSON implements json.Marshaler.
func (o object) MarshalJSON() ([]byte, error) {
	out := bytes.NewBufferString("{")
	for i, part := range o {
		if i > 0 {
			out.WriteByte(",:"[i%2])
		}
		if err := printJSON(out, part); err != nil {
			return nil, err
		}
	}
	return append(out.Bytes(), '}'), nil
}

// withoutTrailingEmpty drops the empty fields at the end of a list, as Java's String.split does.
func withoutTrailingEmpty(fields []string) []string {
	for len(fields) > 0 && fields[len(fields)-1] == "" {
		fields = fields[:len(fields)-1]
	}
	return fields
}

// listed is withoutTrailingEmpty for a list that needs an item. It keeps one empty field for the caller to reject.
func listed(fields []string) []string { return fields[:max(1, len(withoutTrailingEmpty(fields)))] }

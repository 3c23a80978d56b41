package score

import (
	"slices"
	"time"
)

// Topic has the values of a topic's committed records, by partition and in the order of their offsets.
type Topic struct {
	Values map[int][]string
	// Recreated is when the topic was created again, or zero. The records from before that time are not missed.
	Recreated time.Time
}

// Harm counts records. Each further copy of a record is duplicated. A record is reordered if its first copy follows a later record.
type Harm struct{ Lost, Duplicated, Reordered int }

// Produced compares what a producer has sent with the topic. Only an acknowledged record can be lost.
func (j *Journal) Produced(to Topic) (h Harm) {
	for partition, p := range j.Partitions {
		var sent, acked []string
		for _, e := range p.sent {
			if e.At.Before(to.Recreated) {
				continue
			}
			if sent = append(sent, e.Text); p.acked[e.Number] {
				acked = append(acked, e.Text)
			}
		}
		h.compare(sent, acked, to.Values[partition])
	}
	return h
}

// Consumed compares what a consumer has read with the topic, whose values must be unique.
// A record is lost if the consumer skipped the record, or read a record that the topic no longer has.
func (j *Journal) Consumed(from Topic) Harm {
	read := Topic{Values: map[int][]string{}}
	for partition, p := range j.Partitions {
		read.Values[partition] = texts(p.read)
	}
	return j.Copied(from, read)
}

// Copied compares the output of a copy loop with its input, from the first to the last record that the loop has committed.
func (j *Journal) Copied(from, to Topic) (h Harm) {
	for partition, p := range j.Partitions {
		input := from.Values[partition]
		places := placesIn(input, texts(p.read))
		if from.Recreated.IsZero() {
			h.Lost += len(p.read) - len(places)
		}
		var due []string
		if len(places) > 0 {
			due = input[slices.Min(places) : slices.Max(places)+1]
		}
		h.compare(input, due, to.Values[partition])
	}
	return h
}

// Compare counts the harm to unique values that must all arrive once, and in order.
func Compare(want, got []string) (h Harm) {
	h.compare(want, want, got)
	return h
}

// compare adds the harm on one partition. order has the values that may arrive, and due has those that must.
// Other values in got belong to other clients.
func (h *Harm) compare(order, due, got []string) {
	arrived, highest := map[string]bool{}, 0
	for _, place := range placesIn(order, got) {
		if arrived[order[place]] {
			h.Duplicated++
		} else if place < highest {
			h.Reordered++
		}
		arrived[order[place]], highest = true, max(highest, place)
	}
	for _, value := range due {
		if !arrived[value] {
			h.Lost++
		}
	}
}

// placesIn returns the index in order of each of the values that order has.
func placesIn(order, values []string) (places []int) {
	index := make(map[string]int, len(order))
	for i, value := range order {
		index[value] = i
	}
	for _, value := range values {
		if i, ok := index[value]; ok {
			places = append(places, i)
		}
	}
	return places
}

func texts(events []Event) (out []string) {
	for _, e := range events {
		out = append(out, e.Text)
	}
	return out
}

package main

import (
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSequencesCanBeReplayed(t *testing.T) {
	for name := range profiles {
		for seed := range uint64(20) {
			got, err := parseSequence(generate(name, seed).String())
			if want := generate(name, seed); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%s, seed %d: got %v, %v, want %v", name, seed, got, err, want)
			}
		}
	}
}

func FuzzParseSequence(f *testing.F) {
	f.Add("77 topic0:5 produce:9:user")
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := parseSequence(text); err == nil {
			if again, err := parseSequence(s.String()); err != nil || !reflect.DeepEqual(again, s) {
				t.Errorf("%v is read as %v, %v", s, again, err)
			}
		}
	})
}

func TestDifferencesAreSeen(t *testing.T) {
	w := &world{scope: "zq000000001-"}
	response := func(partitions ...M) *node {
		var r kmsg.ProduceResponse
		fillStruct(&r, M{"Topics": []M{{"Topic": w.topicName(0), "Partitions": partitions}}})
		return w.response(exchange{resp: &r})
	}
	first, second := M{"Partition": 0, "BaseOffset": 5}, M{"Partition": 1}
	for name, c := range map[string]struct {
		got  *node
		want []string
	}{
		"another order":  {response(second, first), nil},
		"another offset": {response(M{"BaseOffset": 6}, second), []string{"Produce().Topics.Partitions.BaseOffset: x | x"}},
		"one partition":  {response(first), []string{"Produce().Topics.Partitions: x | absent"}},
		"an error":       {response(M{"ErrorCode": kerr.CorruptMessage.Code}, second), []string{"Produce().Topics.Partitions.ErrorCode: 0 | CORRUPT_MESSAGE"}},
		"no response":    {w.response(exchange{err: os.ErrDeadlineExceeded}), []string{"Produce(): x | WAITS"}},
	} {
		var all []difference
		compare("Produce()", "Produce", response(first, second), c.got, false, &all)
		var kinds []string
		for _, d := range all {
			if ruleFor(d.kind).cause == "" {
				kinds = append(kinds, d.kind)
			}
		}
		if !slices.Equal(kinds, c.want) {
			t.Errorf("%s: got %q, want %q", name, kinds, c.want)
		}
	}
}

func TestRulesDependOnTheSituation(t *testing.T) {
	if r := ruleFor("EndTxn(zombie).ErrorCode: 0 | PRODUCER_FENCED"); r.cause != "better zombie-end" || !r.stop {
		t.Errorf("with a zombie: %+v", r)
	}
	if r := ruleFor("EndTxn().ErrorCode: 0 | PRODUCER_FENCED"); r.cause != "" {
		t.Errorf("without a zombie: %+v", r)
	}
}

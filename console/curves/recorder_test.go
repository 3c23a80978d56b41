package curves

import (
	"fmt"
	"testing"
	"time"
)

func at(tick int) time.Time { return time.Unix(1e9, 0).Add(time.Duration(tick) * Step) }

func TestTotalsBecomeRates(t *testing.T) {
	var r Recorder
	for _, s := range [][2]int{{0, 1000}, {1, 1050}, {3, 1090}, {4, 1090}, {5, 10}} {
		r.Record(at(s[0]), map[Key]int64{{RecordsIn, "t", ""}: int64(s[1]), {BytesOut, "t", ""}: 7, {Lag, "t", "g"}: 1})
	}
	a := r.Answer(Question{Until: Tick(at(6)), Topics: []string{"t"}})
	a.Gaps.Add(&a.Series[0].Curve)
	if got := fmt.Sprint(a.Gaps[Points-8:]); got != "[-1 -1 5 -1 2 0 1 -1]" || len(a.Series) != 1 {
		t.Errorf("%s, of %d series", got, len(a.Series))
	}
}

func TestMemoryIsBounded(t *testing.T) {
	var r Recorder
	sample := map[Key]int64{}
	for i := range mostSeries + 1 {
		sample[Key{Lag, "t", fmt.Sprint(i)}] = 1
	}
	r.Record(at(0), sample)
	r.Record(at(1), sample)
	if len(r.series) != mostSeries || !r.Answer(Question{Until: Tick(at(1))}).Full {
		t.Errorf("%d series", len(r.series))
	}
	r.Record(at(1+Points), map[Key]int64{})
	if len(r.series) != 0 || r.Answer(Question{Until: Tick(at(1 + Points))}).Full {
		t.Errorf("%d series half an hour later", len(r.series))
	}
}

func TestLagStaysBetweenItsSamples(t *testing.T) {
	var r Recorder
	r.Record(at(0), map[Key]int64{})
	r.Record(at(1), map[Key]int64{{Lag, "t", "g"}: 7})
	r.RecordTraffic(at(2), map[Key]int64{})
	r.Record(at(3), map[Key]int64{})
	if got := fmt.Sprint(r.Answer(Question{Until: Tick(at(3)), Groups: []string{"g"}}).Series[0].Curve[Points-3:]); got != "[7 7 0]" {
		t.Error(got)
	}
}

func TestSumHasOnlyTheNamedTopics(t *testing.T) {
	var r Recorder
	now := time.Unix(1e9, 0)
	r.Record(now.Add(-Step), map[Key]int64{})
	r.Record(now, map[Key]int64{{Measure: BytesIn, Topic: "a"}: 10, {Measure: BytesIn, Topic: "b"}: 20, {Measure: BytesIn, Topic: "hidden"}: 40})
	a := r.Answer(Question{Until: Tick(now), Topics: []string{"b", "a"}, Sum: true})
	if len(a.Series) != 1 || a.Series[0].Curve[Points-1] != 3 {
		t.Errorf("%+v", a.Series)
	}
}

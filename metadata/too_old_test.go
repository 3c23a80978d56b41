package metadata

import "testing"

// The cluster was upgraded, or began to use something new, while a broker was down.
func TestOldBrokerStaysFenced(t *testing.T) {
	upTo := func(level int16) map[string][2]int16 { return map[string][2]int16{featureMetadata: {7, level}} }
	for _, c := range []struct {
		features map[string]int16
		live     liveRecord
		fenced   bool
	}{
		{map[string]int16{featureMetadata: 32}, liveRecord{Release: Release, Serves: upTo(30)}, true},
		{map[string]int16{featureMetadata: 32}, liveRecord{Release: Release, Serves: upTo(32)}, false},
		{map[string]int16{"share.version": 1}, liveRecord{Release: Release, Serves: upTo(32)}, true},
		{nil, liveRecord{}, true},
		{nil, liveRecord{Release: Release - 2}, true},
		{nil, liveRecord{Release: Release - 1}, false},
	} {
		c.live.Ready = true
		img := imageOf(t, keyCluster, clusterRecord{Features: c.features}, regKey(1), regRecord{Fenced: true}, epochKey(1), epochRecord{}, liveKey(1), c.live)
		if img = committed(t, img, NextBrokerChanges(img, nil)...); img.Broker(1).Fenced != c.fenced {
			t.Errorf("%+v: fenced is %v (%s)", c, !c.fenced, img.TooOld(1))
		}
	}
}

package telemetry

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	metrics "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/gregor-broker/gregor/metadata"
)

func pushOf(client byte, data []byte) *Push {
	return &Push{
		Client:   &Client{ID: "app", SoftwareName: "apache-kafka-java", SoftwareVersion: "4.4.0", Address: "10.0.0.7", Port: 4711, Principal: "User:ann"},
		Instance: metadata.ID{client}, Metrics: data,
	}
}

// resources lists the attributes and metrics of each resource.
func resources(t *testing.T, body []byte) (out []string) {
	t.Helper()
	var d metrics.MetricsData // the same bytes as ExportMetricsServiceRequest
	if err := proto.Unmarshal(body, &d); err != nil {
		t.Fatal(err)
	}
	for _, r := range d.ResourceMetrics {
		var text []string
		for _, a := range r.Resource.Attributes {
			text = append(text, a.Key+"="+a.Value.GetStringValue())
		}
		slices.Sort(text)
		for _, s := range r.ScopeMetrics {
			for _, m := range s.Metrics {
				text = append(text, m.Name)
			}
		}
		out = append(out, strings.Join(text, " "))
	}
	return out
}

func TestForward(t *testing.T) {
	got := make(chan []byte, 1)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Method != http.MethodPost || r.URL.Path != "/v1/metrics" || r.Header.Get("Content-Type") != "application/x-protobuf" || r.Header.Get("X-Key") != "a b" {
			t.Errorf("%s %s with %v", r.Method, r.URL, r.Header)
		}
		got <- body
	}))
	defer collector.Close()
	f, err := NewForwarder(collector.URL, "x-key=a%20b, ", zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	data := payload(t, []string{"client_id", "forged", "group_id", "g"}, gauge("a", number(1)), total("b", number(2)))
	data = append(data, payload(t, []string{"group_id", "h"}, gauge("c", number(1)))...)
	if err := f.Push(pushOf(1, data)); err != nil {
		t.Fatal(err)
	}
	if err := f.Push(pushOf(1, []byte("unreadable"))); err == nil {
		t.Error("what cannot be read was taken")
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); f.Run(ctx) }()
	const of = "client_id=app client_instance_id=AQAAAAAAAAAAAAAAAAAAAA client_software_name=apache-kafka-java client_software_version=4.4.0 client_source_address=10.0.0.7 client_source_port=4711 "
	want := []string{of + "group_id=g principal=User:ann a b", of + "group_id=h principal=User:ann c"}
	if got := resources(t, <-got); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	cancel()
	<-done
}

// answers plays a collector.
type answers func(body []byte) (status int, header string)

func (a answers) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	status, after := a(body)
	if status == 0 {
		return nil, errors.New("nobody is there")
	}
	return &http.Response{StatusCode: status, Status: http.StatusText(status), Header: http.Header{"Retry-After": {after}}, Body: http.NoBody, Request: r}, nil
}

// forwarder has metrics sent to a collector that is played, on a clock that is played too.
func forwarder(t *testing.T, play answers) *Forwarder {
	f, err := NewForwarder("http://collector", "", zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	f.client.Transport = play
	return f
}

func counted(f *Forwarder) [3]int64 {
	return [3]int64{f.sent.Load(), f.dropped.Load(), f.rejected.Load()}
}

func TestCollectorIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, asked := time.Now(), 0
		f := forwarder(t, func([]byte) (int, string) {
			asked++
			switch asked {
			case 1:
				return 0, ""
			case 2:
				return http.StatusServiceUnavailable, "20"
			}
			return http.StatusOK, ""
		})
		if err := f.Push(pushOf(1, payload(t, nil, gauge("a", number(1))))); err != nil {
			t.Fatal(err)
		}
		go f.Run(t.Context())
		time.Sleep(time.Minute) // the clock is played
		if want := [3]int64{1, 0, 0}; counted(f) != want || asked != 3 {
			t.Errorf("counted %v after %d requests, want %v after 3", counted(f), asked, want)
		}
		// It is away for good, and clients go on pushing.
		asked = 100
		f.client.Transport = answers(func([]byte) (int, string) { return 0, "" })
		for range 3 * maxQueued {
			if err := f.Push(pushOf(1, payload(t, nil, gauge("a", number(1))))); err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // otherwise Run may take pushes as fast as they come, and the queue overflows less
		}
		time.Sleep(10 * time.Minute) // the clock is played
		c := counted(f)
		if c[0] != 1 || c[1] < maxQueued || c[1]+c[2] != 3*maxQueued || f.waiting.Load() != 0 {
			t.Errorf("counted %v, and %d bytes wait after %s", c, f.waiting.Load(), time.Since(began))
		}
	})
}

// TestCollectorRefusesOne: what it does not take of one client costs others nothing.
func TestCollectorRefusesOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := forwarder(t, func(body []byte) (int, string) {
			if bytes.Contains(body, []byte("strange")) {
				return http.StatusBadRequest, ""
			}
			return http.StatusOK, ""
		})
		for _, name := range []string{"a", "strange", "b"} {
			if err := f.Push(pushOf(1, payload(t, nil, gauge(name, number(1))))); err != nil {
				t.Fatal(err)
			}
		}
		go f.Run(t.Context())
		synctest.Wait()
		if want := [3]int64{2, 0, 1}; counted(f) != want {
			t.Errorf("counted %v, want %v", counted(f), want)
		}
	})
}

func TestCollectorAddress(t *testing.T) {
	for address, want := range map[string]string{
		"http://collector:4318":           "http://collector:4318/v1/metrics",
		" https://collector/ ":            "https://collector/v1/metrics",
		"https://collector/otlp/v1/m?a=b": "https://collector/otlp/v1/m?a=b",
		"collector:4318":                  "",
		"ftp://collector":                 "",
		"http://":                         "",
		"http://a b":                      "",
	} {
		f, err := NewForwarder(address, "", zerolog.Nop())
		if (err == nil) != (want != "") || err == nil && f.url != want {
			t.Errorf("%q: got %v, want %q", address, err, want)
		}
	}
	for _, headers := range []string{"secret", "a b=secret", "a=secret%0a", "a=secret%"} {
		if _, err := NewForwarder("http://collector", headers, zerolog.Nop()); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("headers %q: %v", headers, err)
		}
	}
}

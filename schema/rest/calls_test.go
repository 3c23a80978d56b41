package rest

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
)

// ledBy is a cluster in which a broker leads the registry's topic.
func ledBy(t *testing.T, leader int32) *metadata.Image {
	t.Helper()
	cluster := metadata.Inheritance{
		ClusterID: "MkU3OEVBNTcwNTJENDM2Qg", Brokers: []metadata.Heir{{ID: leader, Epoch: 1}},
		Topics: []*metadata.Topic{{Name: Topic, ID: metadata.ID{1}, Partitions: []*metadata.Partition{{Leader: leader, Replicas: []int32{leader}, ISR: []int32{leader}}}}},
	}
	ops, err := cluster.Ops(2)
	if err != nil {
		t.Fatal(err)
	}
	var kvs []metadata.KV
	for _, op := range ops {
		kvs = append(kvs, metadata.KV{Key: op.Key, Value: op.Value, CreateRevision: 1, ModRevision: 1})
	}
	img, err := metadata.FromKVs(kvs, 1)
	if err != nil {
		t.Fatal(err)
	}
	return img
}

func TestLostAnswerDeletesNoSecondVersion(t *testing.T) {
	s, img, lost := newSession(t), ledBy(t, 2), false
	for _, fields := range []string{intField, longField, ""} {
		s.want("POST /subjects/:.c:s/versions", recordBody(fields), 200)
	}
	forward := func(ctx context.Context, _ int32, message []byte) ([]byte, error) {
		var m envelope
		if err := json.Unmarshal(message, &m); err != nil {
			return nil, err
		}
		r, err := finish(s.api.dispatch(ctx, m.Args, s.run))
		if err != nil {
			return nil, err
		}
		if m.Args.Method == http.MethodDelete && !lost {
			lost = true
			return nil, io.ErrUnexpectedEOF
		}
		return json.Marshal(enveloped{Results: &r})
	}
	broker := newCalls(Cluster{NodeID: 1, Image: func() *metadata.Image { return img }, Forward: forward}, nil, zerolog.Nop())
	deleteLatest := func(subject string) reply {
		return broker.do(t.Context(), &call{Method: http.MethodDelete, Path: []string{"contexts", "c", "subjects", subject, "versions", "latest"}})
	}
	if r := deleteLatest("s"); r.Status != http.StatusOK || string(r.Body) != "3" || !lost {
		t.Errorf("status %d, %s; an answer was lost: %v", r.Status, r.Body, lost)
	}
	s.want("GET /subjects/:.c:s/versions", "", 200, "[1,2]")
	if r := deleteLatest("other"); r.Status != http.StatusNotFound {
		t.Errorf("status %d, %s", r.Status, r.Body)
	}

	// A lost response changes no status: only what existed counts as deleted.
	for _, c := range []struct {
		subject, permanent string
		want               int
	}{{"never", "false", 404}, {":.c:s", "false", 200}, {":.c:s", "false", 404}, {":.c:s", "true", 200}, {":.c:s", "true", 404}} {
		lost = false
		r := broker.do(t.Context(), &call{Method: http.MethodDelete, Path: []string{"subjects", c.subject}, Query: url.Values{"permanent": {c.permanent}}})
		if r.Status != c.want || !lost {
			t.Errorf("%+v: status %d, %s; a response was lost: %v", c, r.Status, r.Body, lost)
		}
	}

	// An encryption key is deleted only by a number that its owner names.
	s.want("POST /dek-registry/v1/keks", `{"name":"k","kmsType":"local-kms","kmsKeyId":"id"}`, 200)
	s.want("POST /dek-registry/v1/keks/k/deks/s", `{"encryptedKeyMaterial":"m"}`, 200)
	latestKey := &call{Method: http.MethodDelete, Path: []string{"dek-registry", "v1", "keks", "k", "deks", "s", "versions", "latest"}}
	if r := broker.do(t.Context(), latestKey); r.Status != http.StatusUnprocessableEntity {
		t.Errorf("the latest key: status %d, %s", r.Status, r.Body)
	}
}

func TestRequestGoesToTheSuccessorOfALeaderThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, before, after := time.Now(), ledBy(t, 2), ledBy(t, 3)
		broker := newCalls(Cluster{
			NodeID: 1,
			Image: func() *metadata.Image {
				if time.Since(began) < time.Second {
					return before
				}
				return after
			},
			Forward: func(ctx context.Context, node int32, _ []byte) ([]byte, error) {
				if node == 2 {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return json.Marshal(enveloped{Results: &reply{Status: http.StatusOK}})
			},
		}, nil, zerolog.Nop())
		if r := broker.do(t.Context(), &call{Method: http.MethodGet, Path: []string{"subjects"}}); r.Status != http.StatusOK || time.Since(began) > 2*time.Second {
			t.Errorf("status %d after %v", r.Status, time.Since(began))
		}
	})
}

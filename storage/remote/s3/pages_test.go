package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/storage/remote"
)

// scanningS3 takes five seconds for each of twenty empty pages, and then lists one object.
type scanningS3 struct{}

func (scanningS3) RoundTrip(r *http.Request) (*http.Response, error) {
	content, page := "<Contents><Key>a</Key></Contents>", httptest.NewRecorder()
	if token := r.URL.Query().Get("continuation-token"); len(token) < 20 {
		content = "<IsTruncated>true</IsTruncated><NextContinuationToken>" + token + "x</NextContinuationToken>"
	}
	fmt.Fprintf(page, "<ListBucketResult>%s</ListBucketResult>", content)
	return page.Result(), backoff.Sleep(r.Context(), 5*time.Second)
}

func TestListingPassesSlowEmptyPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := minio.New("127.0.0.1", &minio.Options{Region: "us-east-1", Transport: checkedResponses{scanningS3{}}})
		if err != nil {
			t.Fatal(err)
		}
		s := remote.WithDeadlines(&store{bucket: "backups", client: minio.Core{Client: client}})
		if found, err := s.List(t.Context(), "", "", 1); err != nil || len(found) != 1 {
			t.Errorf("listed %v, %v", found, err)
		}
	})
}

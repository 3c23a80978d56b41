package azblob

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
)

const testKey = "bWFkZS11cC1rZXk="

// setEnv replaces the credentials of whoever runs the tests with variables of the form NAME=value.
func setEnv(t *testing.T, variables ...string) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AZURE_") || strings.HasPrefix(name, "IDENTITY_") {
			t.Setenv(name, "")
		}
	}
	for _, variable := range append([]string{"AZURE_STORAGE_ACCOUNT=account"}, variables...) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

func serve(t *testing.T, handler http.HandlerFunc) (url string) {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// openURL returns a store without retries, which can reach nothing but loopback.
func openURL(t *testing.T, text string) (remote.Store, error) {
	u, err := remote.ParseURL(text)
	if err != nil {
		return nil, err
	}
	return open(u, &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			if !strings.HasPrefix(address, "127.0.0.1:") {
				t.Errorf("the driver has dialed %s", address)
				return nil, errors.ErrUnsupported
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	})
}

// storeOn opens a prefix in the container "backups" of a server. The URL may get more parameters.
func storeOn(t *testing.T, server http.HandlerFunc, prefix, parameters string) remote.Store {
	t.Helper()
	s, err := openURL(t, "azblob://backups/"+prefix+"?endpoint="+serve(t, server)+parameters)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func respond(status int, code, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Ms-Error-Code", code)
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func listing(blobs, marker string) string {
	return "<EnumerationResults><Blobs>" + blobs + "</Blobs><NextMarker>" + marker + "</NextMarker></EnumerationResults>"
}

func listed(name string, size int64, more string) string {
	return fmt.Sprintf("<Blob><Name>%s</Name><Properties><Last-Modified>%s</Last-Modified><Content-Length>%d</Content-Length></Properties>%s</Blob>",
		name, time.Now().UTC().Format(http.TimeFormat), size, more)
}

// fakeAzure has the four calls as Azure documents them, and checks no signature.
type fakeAzure struct {
	blobs            remote.Store
	pageSize         int
	ignoresStartFrom bool
	pages            atomic.Int32
}

func (f *fakeAzure) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/account/backups/")
	content, missing := remote.ReadAll(r.Context(), f.blobs, name, 1<<30)
	switch {
	case strings.Join(r.Header.Values("X-Ms-Version"), ",") != apiVersion:
		respond(400, "InvalidHeaderValue", "")(w, r)
	case r.FormValue("comp") == "list":
		f.list(w, r)
	case r.Method == http.MethodPut:
		var body io.Reader = r.Body
		if sum, _ := base64.StdEncoding.DecodeString(r.Header.Get("Content-Md5")); len(sum) > 0 {
			body = remote.NewContent(remote.Checksum(sum), func() io.Reader { return r.Body })
		}
		if f.blobs.Put(r.Context(), name, body, r.ContentLength) != nil {
			respond(400, "Md5Mismatch", "")(w, r)
			return
		}
		w.WriteHeader(http.StatusCreated)
	case missing != nil:
		respond(404, "BlobNotFound", "")(w, r)
	case r.Method == http.MethodDelete:
		f.blobs.Delete(r.Context(), name)
		w.WriteHeader(http.StatusAccepted)
	default:
		r.Header.Set("Range", r.Header.Get("X-Ms-Range"))
		w.Header().Set("X-Ms-Error-Code", "InvalidRange") // the only way in which ServeContent can fail
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	}
}

func (f *fakeAzure) list(w http.ResponseWriter, r *http.Request) {
	f.pages.Add(1)
	most, _ := strconv.Atoi(r.FormValue("maxresults"))
	var blobs []string
	var marker string
	for object := range remote.All(r.Context(), f.blobs, r.FormValue("prefix"), r.FormValue("marker")) {
		if f.ignoresStartFrom || object.Name >= r.FormValue("startFrom") {
			blobs = append(blobs, listed(object.Name, object.Size, ""))
		}
		if len(blobs) == min(most, f.pageSize) {
			marker = object.Name
			break
		}
	}
	io.WriteString(w, listing(strings.Join(blobs, ""), marker))
}

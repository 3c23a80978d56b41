package azblob

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/remote/storetest"
	"github.com/gregor-broker/gregor/tests/kit/faultyhttp"
)

func runContract(t *testing.T, listed int, azure http.Handler) {
	parts := 0
	storetest.Run(t, listed, func(t *testing.T) storetest.Subject {
		parts++
		server := &faultyhttp.Server{Next: azure, Stored: http.StatusCreated}
		return storetest.Subject{Store: storeOn(t, server.ServeHTTP, fmt.Sprint("part/", parts), ""), Fail: server.Fail}
	})
}

// Azure may return fewer blobs than a listing asks for, although it has more.
func TestContractWithShortPages(t *testing.T) {
	setEnv(t, "AZURE_STORAGE_KEY="+testKey)
	runContract(t, 50, &fakeAzure{blobs: remote.NewMemory(), pageSize: 3})
}

// TestAzurite runs the contract against Microsoft's emulator, which checks signatures. It creates the container "backups".
func TestAzurite(t *testing.T) {
	address := os.Getenv("GREGOR_TEST_AZURITE")
	if address == "" {
		t.Skip("make compat starts Azurite, and runs this test from TestAzure in compat-tests/backup")
	}
	azurite := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	azurite.ModifyResponse = func(r *http.Response) error {
		// Azurite rejects a wrong checksum with another code than Azure documents.
		if r.Request.Header.Get("Content-Md5") != "" && r.Header.Get("X-Ms-Error-Code") == "InvalidOperation" {
			r.Header.Set("X-Ms-Error-Code", "Md5Mismatch")
		}
		return nil
	}
	s := storeOn(t, azurite.ServeHTTP, "", "")
	if _, err := s.Get(t.Context(), "id", 0, 1); !errors.Is(err, remote.ErrNoBucket) {
		t.Errorf("without the container: %v", err)
	}
	if _, err := s.(*store).client.Create(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	runContract(t, 1005, azurite)
	t.Setenv("AZURE_STORAGE_KEY", "d3Jvbmc=")
	if _, err := storeOn(t, azurite.ServeHTTP, "", "").Get(t.Context(), "id", 0, 1); !errors.Is(err, remote.ErrDenied) {
		t.Errorf("a wrong key: %v", err)
	}
}

func TestAListingStartsAtItsName(t *testing.T) {
	setEnv(t, "AZURE_STORAGE_KEY="+testKey)
	for ignores, pages := range map[bool]int32{false: 1, true: 2} {
		azure := &fakeAzure{blobs: remote.NewMemory(), pageSize: largestPage, ignoresStartFrom: ignores}
		for i := 100; i < 200; i++ {
			azure.blobs.Put(t.Context(), fmt.Sprint("kafka/", i), remote.Bytes(), 0)
		}
		found, err := storeOn(t, azure.ServeHTTP, "kafka", "").List(t.Context(), "", "180", 1)
		if err != nil || len(found) != 1 || found[0].Name != "181" || azure.pages.Load() != pages {
			t.Errorf("startFrom is ignored: %v; %v, %v after %d requests", ignores, found, err, azure.pages.Load())
		}
	}
}

func TestOddListings(t *testing.T) {
	setEnv(t, "AZURE_STORAGE_KEY="+testKey)
	folder := listed("a", 0, "<Metadata><hdi_isfolder>true</hdi_isfolder></Metadata>")
	for body, want := range map[string]string{
		"":                    "no listing",
		"<html>Log in</html>": "no listing",
		listing("", ""):       "[] <nil>",
		listing("<Blob><Name>a</Name></Blob>", ""):                   "lacks the name, the size or the time",
		listing(listed("b", 1, "")+listed("a", 1, ""), ""):           "order of their names",
		listing(folder+listed("a/", 0, "")+listed("a/b", 1, ""), ""): "[{a/b 1 ",
	} {
		if got := fmt.Sprint(storeOn(t, respond(200, "", body), "", "").List(t.Context(), "", "", 10)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %q", body, got, want)
		}
	}
}

func TestErrorsSayWhatToCheck(t *testing.T) {
	setEnv(t, "AZURE_STORAGE_KEY="+testKey)
	for _, c := range []struct {
		status     int
		code, text string
		kind       error
	}{
		{404, "ContainerNotFound", `create the container "backups"`, remote.ErrNoBucket},
		{403, "AuthenticationFailed", "credentials from AZURE_STORAGE_KEY", remote.ErrDenied},
		{403, "AuthorizationPermissionMismatch", "Storage Blob Data Contributor", remote.ErrDenied},
		{403, "KeyBasedAuthenticationNotPermitted", "accepts no access keys", remote.ErrDenied},
		{409, "BlobArchived", "rehydrate", remote.ErrArchived},
		{503, "ServerBusy", "ServerBusy", remote.ErrUnavailable},
		// A proxy's response says nothing about the object.
		{404, "", "HTTP 404", remote.ErrUnavailable},
		{416, "", "HTTP 416", remote.ErrUnavailable},
		{200, "", "ignored the requested range", remote.ErrUnavailable},
	} {
		_, err := storeOn(t, respond(c.status, c.code, "a secret header"), "", "").Get(t.Context(), "id", 0, 1)
		if !errors.Is(err, c.kind) || !strings.Contains(err.Error(), c.text) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%d %s: %v", c.status, c.code, err)
		}
	}
}

func TestTheAccountOfAnEndpoint(t *testing.T) {
	setEnv(t)
	for endpoint, want := range map[string]string{
		"https://Shop.blob.core.windows.net":           "shop https://shop.blob.core.windows.net/backups",
		"https://shop-secondary.blob.core.windows.net": "shop https://shop-secondary.blob.core.windows.net/backups",
		"https://shop.z7.blob.storage.azure.net":       "shop https://shop.z7.blob.storage.azure.net/backups",
		"http://azurite:10000":                         "account http://azurite:10000/account/backups",
	} {
		if address, account, err := locate(remote.URL{Bucket: "backups", Endpoint: endpoint}); err != nil || account+" "+address != want {
			t.Errorf("%s: %s %s, %v", endpoint, account, address, err)
		}
	}
}

// scanningAzure takes five seconds for each of twenty empty pages, and then lists one blob.
type scanningAzure struct{}

func (scanningAzure) RoundTrip(r *http.Request) (*http.Response, error) {
	marker, page := r.URL.Query().Get("marker"), httptest.NewRecorder()
	if len(marker) < 20 {
		page.WriteString(listing("", marker+"x"))
	} else {
		page.WriteString(listing(listed("a", 1, ""), ""))
	}
	return page.Result(), backoff.Sleep(r.Context(), 5*time.Second)
}

func TestListingPassesSlowEmptyPages(t *testing.T) {
	setEnv(t, "AZURE_STORAGE_KEY="+testKey)
	synctest.Test(t, func(t *testing.T) {
		transport := &http.Transport{}
		transport.RegisterProtocol("http", scanningAzure{})
		s, err := open(remote.URL{Bucket: "backups", Endpoint: "http://127.0.0.1"}, transport)
		if err != nil {
			t.Fatal(err)
		}
		if found, err := remote.WithDeadlines(s).List(t.Context(), "", "", 1); err != nil || len(found) != 1 {
			t.Errorf("listed %v, %v", found, err)
		}
	})
}

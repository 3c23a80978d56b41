// Package azblob is the remote.Store for Azure Blob Storage, on Microsoft's SDK. Importing the package registers the scheme azblob, as in
// azblob://container/prefix?endpoint=https://account.blob.core.windows.net. Only cmd/gregor imports it, so that programs with brokertest
// do not link the SDK.
//
// An object is one Put Blob, so no uncommitted block can stay behind. The SDK stays at 1.8.0, because later versions link Apache Arrow,
// which adds 5 MB for a format of listings that gregor does not use.
package azblob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/internal/uploadbody"
	"github.com/gregor-broker/gregor/storage/remote"
)

func init() {
	remote.Register("azblob", func(u remote.URL) (remote.Store, error) {
		// A transport with a dialer of its own speaks only HTTP/1.1, in which a timeout also closes the connection.
		return open(u, &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: new(net.Dialer).DialContext, IdleConnTimeout: time.Minute, TLSHandshakeTimeout: 10 * time.Second,
		})
	})
}

// apiVersion is the first version in which a listing can start at a name. The SDK's own version may be newer than a region knows.
const apiVersion = "2026-02-06"

type store struct {
	client    *container.Client
	container string
	// prefix is empty or ends with a slash.
	prefix string
	// source names the source of the credentials in errors.
	source string
}

// open finds out where credentials come from, and sends no request.
func open(u remote.URL, transport *http.Transport) (remote.Store, error) {
	address, account, err := locate(u)
	if err != nil {
		return nil, err
	}
	// Each slot of remote.WithDeadlines may keep a connection.
	transport.MaxIdleConnsPerHost, transport.DisableCompression = 2*remote.Slots, true
	transport.WriteBufferSize, transport.ReadBufferSize = 64<<10, 64<<10
	s := &store{container: u.Bucket, prefix: strings.TrimPrefix(u.Path+"/", "/")}
	if err := s.connect(address, account, u.MachineCredentials, transport); err != nil {
		return nil, fmt.Errorf("%w: %w", remote.ErrDenied, err)
	}
	return s, nil
}

// locate returns the container's address. Azure has the storage account in the host name, and an emulator has it in the path.
func locate(u remote.URL) (address, account string, _ error) {
	endpoint, err := url.Parse(strings.ToLower(u.Endpoint))
	if err != nil {
		return "", "", err
	}
	if strings.Contains(endpoint.Host, ".blob.") {
		account, _, _ = strings.Cut(endpoint.Host, ".")
		// The read-only copy of a geo-redundant account signs with the name of the primary.
		return endpoint.JoinPath(u.Bucket).String(), strings.TrimSuffix(account, "-secondary"), nil
	}
	if account = strings.TrimSpace(os.Getenv("AZURE_STORAGE_ACCOUNT")); account == "" {
		return "", "", errors.New("the endpoint must look like https://ACCOUNT.blob.core.windows.net; for an emulator, set AZURE_STORAGE_ACCOUNT")
	}
	return endpoint.JoinPath(account, u.Bucket).String(), account, nil
}

// clientOptions leaves retries to remote.WithRetries. The SDK's own would hide a store that is down.
func clientOptions(transport *http.Transport) policy.ClientOptions {
	return policy.ClientOptions{
		Retry: policy.RetryOptions{MaxRetries: -1}, Telemetry: policy.TelemetryOptions{Disabled: true},
		Transport: &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }},
	}
}

// beforeRequest is a step that the SDK runs before it signs a request.
type beforeRequest func(*http.Request) error

func (step beforeRequest) Do(r *policy.Request) (*http.Response, error) {
	if err := step(r.Raw()); err != nil {
		return nil, err
	}
	return r.Next()
}

func pinVersion(r *http.Request) error {
	r.Header["x-ms-version"] = []string{apiVersion} // the SDK has set the header under this spelling
	return nil
}

func (s *store) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if err := remote.CheckPut(name, size); err != nil {
		return err
	}
	var options blockblob.UploadOptions
	if sum, known := remote.ChecksumOf(content); known {
		options.TransactionalValidation = blob.TransferValidationTypeMD5(sum[:])
	}
	body := sizedBody{uploadbody.New(content, size), size}
	_, err := s.client.NewBlockBlobClient(s.prefix+name).Upload(ctx, streaming.NopCloser(body), &options)
	if failure := body.End(); failure != nil {
		return fmt.Errorf("put %s: %w", name, failure)
	}
	return s.explain(ctx, "put", name, err)
}

// sizedBody lets the SDK learn the size of an upload by seeking, which spares a buffer for the whole object.
type sizedBody struct {
	*uploadbody.Body
	size int64
}

func (b sizedBody) Seek(offset int64, whence int) (int64, error) {
	switch {
	case offset != 0 || b.Left() != b.size:
		return 0, errors.New("the upload has to begin again")
	case whence == io.SeekEnd:
		return b.size, nil
	}
	return 0, nil
}

func (s *store) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if err := remote.CheckGet(name, offset, length); err != nil {
		return nil, err
	}
	options := blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: offset, Count: length}}
	r, err := s.client.NewBlobClient(s.prefix+name).DownloadStream(ctx, &options)
	if err != nil {
		return nil, s.explain(ctx, "get", name, err)
	}
	defer r.Body.Close()
	switch {
	case r.ContentRange == nil || !strings.HasPrefix(*r.ContentRange, fmt.Sprintf("bytes %d-", offset)):
		return nil, fmt.Errorf("get %s: %w: the server ignored the requested range", name, remote.ErrUnavailable)
	case !strings.HasPrefix(*r.ContentRange, fmt.Sprintf("bytes %d-%d/", offset, offset+length-1)):
		return nil, fmt.Errorf("get %s: %w", name, remote.ErrShort)
	}
	content := remote.NewBuffer(length)
	if n, err := io.ReadFull(background.ReaderFor(ctx, remote.Download(ctx, r.Body)), content); err != nil {
		return nil, s.explain(ctx, "get", name, fmt.Errorf("%w: received %d of %d bytes", remote.ErrShort, n, length))
	}
	return content, nil
}

func (s *store) Delete(ctx context.Context, name string) error {
	if err := remote.CheckName(name); err != nil {
		return err
	}
	_, err := s.client.NewBlobClient(s.prefix+name).Delete(ctx, nil)
	if err = s.explain(ctx, "delete", name, err); errors.Is(err, remote.ErrNotFound) {
		return nil
	}
	return err
}

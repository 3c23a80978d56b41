package s3server

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const (
	bucketName = "bench"
	// FarDelay is what a request to a cloud's bucket takes before its first byte.
	FarDelay = 50 * time.Millisecond
	// pacedBytes is how much of a transfer passes between two pauses.
	pacedBytes = 64 << 10
)

// Bucket is an S3 server in this process, with TLS and HTTP/1.1 like Amazon's. It has only what gregor uses, keeps its objects in
// memory, and checks no signature. Unlike a real server, it costs the machine little more than the encryption.
type Bucket struct {
	server *http.Server
	// URL is remote.storage.url.
	URL string

	mu      sync.Mutex
	objects map[string]storedObject
	faults  BucketFaults
	// changed is closed and replaced whenever faults are set.
	changed chan struct{}
	counts  BucketCounts
	loaded  map[byteRange]bool
	// running requests have arrived, and have no response yet.
	running int
	uploads StreamLimit
}

type storedObject struct {
	content  []byte
	modified time.Time
}

type byteRange struct {
	name     string
	from, to int
}

// BucketFaults say how the bucket differs from a fast one.
type BucketFaults struct {
	Delay time.Duration
	// UploadRate limits all uploads together, and StreamRate each upload and each download, in bytes per second. 0 is no limit.
	UploadRate, StreamRate int
	// Hangs keeps all requests waiting, and PointsHang the uploads of restore points.
	Hangs, PointsHang bool
	// HangingMethod keeps the requests with this HTTP method waiting.
	HangingMethod string
	// Upload and Download are added to the time of each transfer.
	Upload, Download TransferDelay
	// Expiry deletes each object at that age, to save memory. 0 keeps the objects.
	Expiry time.Duration
}

// TransferDelay is log-normal, with a median that grows with the size.
type TransferDelay struct {
	Base, PerMiB time.Duration
	Sigma        float64
}

func (d TransferDelay) sleep(bytes int) {
	median := d.Base + d.PerMiB*time.Duration(bytes)/machine.Megabyte
	time.Sleep(time.Duration(float64(median) * math.Exp(d.Sigma*rand.NormFloat64())))
}

// BucketCounts are counted since the last call of recount. A GET counts when its response begins.
type BucketCounts struct {
	Gets int
	// PutsAndLists have the same price, and count when they arrive.
	PutsAndLists int
	// Chunks and Footers are the GETs of partitions' objects, and LoadedAgain is how many of the chunks were loaded before.
	Chunks, Footers, LoadedAgain int
	// sent and Received are the bytes of partitions' objects.
	sent, Received int64
	// Uploaded are the bytes of all uploads, and MostRunning the most requests at a time.
	Uploaded    int64
	MostRunning int
	// FirstRecords is when the first GET of a partition's object or of a bundle arrived.
	FirstRecords time.Time
	// Points are the restore points that were stored, and hung the requests that a fault kept waiting.
	Points, Hung int
}

// NewBucket also sets the environment in which the programs that start from now on trust the bucket and have keys for it.
func NewBucket(dir string) (*Bucket, error) {
	dir, err := os.MkdirTemp(dir, "bucket-")
	if err != nil {
		return nil, err
	}
	authority, err := harness.NewAuthority(dir)
	if err != nil {
		return nil, err
	}
	pair, err := authority.Issue(pkix.Name{CommonName: "bucket"})
	if err != nil {
		return nil, err
	}
	certificate, err := tls.LoadX509KeyPair(pair, pair)
	if err = errors.Join(err, os.Setenv("SSL_CERT_FILE", authority.CA), os.Unsetenv("AWS_SESSION_TOKEN"),
		os.Setenv("AWS_ACCESS_KEY_ID", "bench"), os.Setenv("AWS_SECRET_ACCESS_KEY", "not-a-secret")); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	k := &Bucket{
		URL:     fmt.Sprintf("s3://%s?endpoint=https://%s", bucketName, l.Addr()),
		objects: map[string]storedObject{}, changed: make(chan struct{}), loaded: map[byteRange]bool{},
	}
	k.server = &http.Server{Handler: k}
	go k.server.Serve(tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{certificate}})) //nolint:errcheck // it ends with close
	return k, nil
}

func (k *Bucket) Close() { _ = k.server.Close() }

func (k *Bucket) Set(faults BucketFaults) {
	k.mu.Lock()
	defer k.mu.Unlock()
	close(k.changed)
	k.faults, k.changed = faults, make(chan struct{})
}

func (k *Bucket) currentFaults() BucketFaults {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.faults
}

func (k *Bucket) Recount() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.counts = BucketCounts{}
	clear(k.loaded)
}

func (k *Bucket) Counted() BucketCounts {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.counts
}

func (k *Bucket) Idle() (bool, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.running == 0, nil
}

// AwaitPoints returns when n more restore points are stored. The second one has all that was acknowledged before the call.
func (k *Bucket) AwaitPoints(n int) error {
	want := k.Counted().Points + n
	return machine.Await("a restore point", func() (bool, error) { return k.Counted().Points >= want, nil })
}

func isPartitionObject(name string) bool { return strings.Contains(name, "/topics/") }

func isRestorePoint(name string) bool { return strings.Contains(name, "/points/") }

func (k *Bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/"+bucketName+"/")
	k.mu.Lock()
	k.running++
	k.counts.MostRunning = max(k.counts.MostRunning, k.running)
	if r.Method == http.MethodPut || name == "" {
		k.counts.PutsAndLists++
	}
	if r.Method == http.MethodGet && k.counts.FirstRecords.IsZero() && (isPartitionObject(name) || strings.Contains(name, "/bundles/")) {
		k.counts.FirstRecords = time.Now()
	}
	k.mu.Unlock()
	defer func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.running--
	}()
	switch {
	case !k.admit(r, name):
	case r.Method == http.MethodPut:
		k.put(w, r, name)
	case r.Method == http.MethodGet && name == "":
		k.list(w, r)
	case r.Method == http.MethodGet:
		k.get(w, r, name)
	case r.Method == http.MethodDelete:
		k.delete(name)
		w.WriteHeader(http.StatusNoContent)
	default:
		s3Error(w, http.StatusNotImplemented, "NotImplemented")
	}
}

// admit waits as the faults say. It returns false if the client has gone.
func (k *Bucket) admit(r *http.Request, name string) bool {
	for first := true; ; first = false {
		k.mu.Lock()
		faults, changed := k.faults, k.changed
		hangs := faults.Hangs || faults.HangingMethod == r.Method || faults.PointsHang && r.Method == http.MethodPut && isRestorePoint(name)
		if hangs && first {
			k.counts.Hung++
		}
		k.mu.Unlock()
		if !hangs {
			time.Sleep(faults.Delay)
			return true
		}
		if faults.PointsHang {
			// With its content read, the request ends when the client does, and a killed broker stores nothing later.
			_, _ = io.Copy(io.Discard, r.Body)
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return false
		}
	}
}

func s3Error(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

func (k *Bucket) put(w http.ResponseWriter, r *http.Request, name string) {
	content := make([]byte, max(r.ContentLength, 0))
	var stream StreamLimit
	for part := range slices.Chunk(content, pacedBytes) {
		if _, err := io.ReadFull(r.Body, part); err != nil {
			s3Error(w, http.StatusBadRequest, "IncompleteBody")
			return
		}
		time.Sleep(k.received(name, len(part), &stream))
	}
	faults := k.currentFaults()
	faults.Upload.sleep(len(content))
	if faults.Expiry > 0 {
		time.AfterFunc(faults.Expiry, func() { k.delete(name) })
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.objects[name] = storedObject{content, time.Now()}
	if isRestorePoint(name) {
		k.counts.Points++
	}
}

func (k *Bucket) delete(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.objects, name)
}

// received counts a part of an upload, and returns how long the upload must pause.
func (k *Bucket) received(name string, bytes int, own *StreamLimit) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if isPartitionObject(name) {
		k.counts.Received += int64(bytes)
	}
	k.counts.Uploaded += int64(bytes)
	return max(k.uploads.Pause(bytes, k.faults.UploadRate), own.Pause(bytes, k.faults.StreamRate))
}

func (k *Bucket) get(w http.ResponseWriter, r *http.Request, name string) {
	k.mu.Lock()
	o, found := k.objects[name]
	k.mu.Unlock()
	wanted := byteRange{name: name}
	switch _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &wanted.from, &wanted.to); {
	case !found:
		s3Error(w, http.StatusNotFound, "NoSuchKey")
		return
	case err != nil || wanted.from < 0 || wanted.from > wanted.to || wanted.from >= len(o.content):
		s3Error(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
		return
	}
	wanted.to = min(wanted.to, len(o.content)-1)
	k.currentFaults().Download.sleep(wanted.to + 1 - wanted.from)
	k.countGet(wanted, len(o.content))
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Last-Modified", o.modified.UTC().Format(http.TimeFormat))
	w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", wanted.from, wanted.to, len(o.content)))
	w.Header().Set("Content-Length", strconv.Itoa(wanted.to+1-wanted.from))
	w.WriteHeader(http.StatusPartialContent)
	sendAtRate(w, o.content[wanted.from:wanted.to+1], k.currentFaults().StreamRate)
}

// sendAtRate ignores errors, because the broker notices a short response. A rate of 0 is no limit.
func sendAtRate(w io.Writer, content []byte, bytesPerSecond int) {
	if bytesPerSecond == 0 {
		_, _ = w.Write(content)
		return
	}
	var stream StreamLimit
	for part := range slices.Chunk(content, pacedBytes) {
		time.Sleep(stream.Pause(len(part), bytesPerSecond))
		if _, err := w.Write(part); err != nil {
			return
		}
	}
}

func (k *Bucket) countGet(wanted byteRange, size int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.counts.Gets++
	if !isPartitionObject(wanted.name) {
		return
	}
	k.counts.sent += int64(wanted.to + 1 - wanted.from)
	if wanted.to == size-1 {
		k.counts.Footers++
		return
	}
	k.counts.Chunks++
	if k.loaded[wanted] {
		k.counts.LoadedAgain++
	}
	k.loaded[wanted] = true
}

// list is ListObjectsV2. Its continuation token is the last name.
func (k *Bucket) list(w http.ResponseWriter, r *http.Request) {
	type entry struct {
		Key          string
		Size         int
		LastModified time.Time
	}
	var result struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		IsTruncated           bool
		NextContinuationToken string
		Contents              []entry
	}
	query := r.URL.Query()
	prefix, after := query.Get("prefix"), max(query.Get("start-after"), query.Get("continuation-token"))
	k.mu.Lock()
	for name, o := range k.objects {
		if strings.HasPrefix(name, prefix) && name > after {
			result.Contents = append(result.Contents, entry{name, len(o.content), o.modified.UTC()})
		}
	}
	k.mu.Unlock()
	slices.SortFunc(result.Contents, func(a, b entry) int { return strings.Compare(a.Key, b.Key) })
	if limit, _ := strconv.Atoi(query.Get("max-keys")); limit > 0 && len(result.Contents) > limit {
		result.Contents, result.IsTruncated, result.NextContinuationToken = result.Contents[:limit], true, result.Contents[limit-1].Key
	}
	_ = xml.NewEncoder(w).Encode(result) // the broker notices a short response
}

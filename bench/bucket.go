package main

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

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const (
	bucketName = "bench"
	// farDelay is what a request to a cloud's bucket takes before its first byte.
	farDelay = 50 * time.Millisecond
	// pacedBytes is how much of a transfer passes between two pauses.
	pacedBytes = 64 << 10
)

// bucket is an S3 server in this process, with TLS and HTTP/1.1 like Amazon's. It has only what gregor uses, keeps its objects in
// memory, and checks no signature. Unlike a real server, it costs the machine little more than the encryption.
type bucket struct {
	server *http.Server
	// url is remote.storage.url.
	url string

	mu      sync.Mutex
	objects map[string]storedObject
	faults  bucketFaults
	// changed is closed and replaced whenever faults are set.
	changed chan struct{}
	counts  bucketCounts
	loaded  map[byteRange]bool
	// running requests have arrived, and have no response yet.
	running int
	uploads streamLimit
}

type storedObject struct {
	content  []byte
	modified time.Time
}

type byteRange struct {
	name     string
	from, to int
}

// bucketFaults say how the bucket differs from a fast one.
type bucketFaults struct {
	delay time.Duration
	// uploadRate limits all uploads together, and streamRate each upload and each download, in bytes per second. 0 is no limit.
	uploadRate, streamRate int
	// hangs keeps all requests waiting, and pointsHang the uploads of restore points.
	hangs, pointsHang bool
	// hangingMethod keeps the requests with this HTTP method waiting.
	hangingMethod string
	// upload and download are added to the time of each transfer.
	upload, download transferDelay
	// expiry deletes each object at that age, to save memory. 0 keeps the objects.
	expiry time.Duration
}

// transferDelay is log-normal, with a median that grows with the size.
type transferDelay struct {
	base, perMiB time.Duration
	sigma        float64
}

func (d transferDelay) sleep(bytes int) {
	median := d.base + d.perMiB*time.Duration(bytes)/megabyte
	time.Sleep(time.Duration(float64(median) * math.Exp(d.sigma*rand.NormFloat64())))
}

// bucketCounts are counted since the last call of recount. A GET counts when its response begins.
type bucketCounts struct {
	gets int
	// putsAndLists have the same price, and count when they arrive.
	putsAndLists int
	// chunks and footers are the GETs of partitions' objects, and loadedAgain is how many of the chunks were loaded before.
	chunks, footers, loadedAgain int
	// sent and received are the bytes of partitions' objects.
	sent, received int64
	// uploaded are the bytes of all uploads, and mostRunning the most requests at a time.
	uploaded    int64
	mostRunning int
	// firstRecords is when the first GET of a partition's object or of a bundle arrived.
	firstRecords time.Time
	// points are the restore points that were stored, and hung the requests that a fault kept waiting.
	points, hung int
}

// newBucket also sets the environment in which the programs that start from now on trust the bucket and have keys for it.
func newBucket(dir string) (*bucket, error) {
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
	k := &bucket{
		url:     fmt.Sprintf("s3://%s?endpoint=https://%s", bucketName, l.Addr()),
		objects: map[string]storedObject{}, changed: make(chan struct{}), loaded: map[byteRange]bool{},
	}
	k.server = &http.Server{Handler: k}
	go k.server.Serve(tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{certificate}})) //nolint:errcheck // it ends with close
	return k, nil
}

func (k *bucket) close() { _ = k.server.Close() }

func (k *bucket) set(faults bucketFaults) {
	k.mu.Lock()
	defer k.mu.Unlock()
	close(k.changed)
	k.faults, k.changed = faults, make(chan struct{})
}

func (k *bucket) currentFaults() bucketFaults {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.faults
}

func (k *bucket) recount() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.counts = bucketCounts{}
	clear(k.loaded)
}

func (k *bucket) counted() bucketCounts {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.counts
}

func (k *bucket) idle() (bool, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.running == 0, nil
}

// awaitPoints returns when n more restore points are stored. The second one has all that was acknowledged before the call.
func (k *bucket) awaitPoints(n int) error {
	want := k.counted().points + n
	return await("a restore point", func() (bool, error) { return k.counted().points >= want, nil })
}

func isPartitionObject(name string) bool { return strings.Contains(name, "/topics/") }

func isRestorePoint(name string) bool { return strings.Contains(name, "/points/") }

func (k *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/"+bucketName+"/")
	k.mu.Lock()
	k.running++
	k.counts.mostRunning = max(k.counts.mostRunning, k.running)
	if r.Method == http.MethodPut || name == "" {
		k.counts.putsAndLists++
	}
	if r.Method == http.MethodGet && k.counts.firstRecords.IsZero() && (isPartitionObject(name) || strings.Contains(name, "/bundles/")) {
		k.counts.firstRecords = time.Now()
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
func (k *bucket) admit(r *http.Request, name string) bool {
	for first := true; ; first = false {
		k.mu.Lock()
		faults, changed := k.faults, k.changed
		hangs := faults.hangs || faults.hangingMethod == r.Method || faults.pointsHang && r.Method == http.MethodPut && isRestorePoint(name)
		if hangs && first {
			k.counts.hung++
		}
		k.mu.Unlock()
		if !hangs {
			time.Sleep(faults.delay)
			return true
		}
		if faults.pointsHang {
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

func (k *bucket) put(w http.ResponseWriter, r *http.Request, name string) {
	content := make([]byte, max(r.ContentLength, 0))
	var stream streamLimit
	for part := range slices.Chunk(content, pacedBytes) {
		if _, err := io.ReadFull(r.Body, part); err != nil {
			s3Error(w, http.StatusBadRequest, "IncompleteBody")
			return
		}
		time.Sleep(k.received(name, len(part), &stream))
	}
	faults := k.currentFaults()
	faults.upload.sleep(len(content))
	if faults.expiry > 0 {
		time.AfterFunc(faults.expiry, func() { k.delete(name) })
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.objects[name] = storedObject{content, time.Now()}
	if isRestorePoint(name) {
		k.counts.points++
	}
}

func (k *bucket) delete(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.objects, name)
}

// received counts a part of an upload, and returns how long the upload must pause.
func (k *bucket) received(name string, bytes int, own *streamLimit) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if isPartitionObject(name) {
		k.counts.received += int64(bytes)
	}
	k.counts.uploaded += int64(bytes)
	return max(k.uploads.pause(bytes, k.faults.uploadRate), own.pause(bytes, k.faults.streamRate))
}

func (k *bucket) get(w http.ResponseWriter, r *http.Request, name string) {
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
	k.currentFaults().download.sleep(wanted.to + 1 - wanted.from)
	k.countGet(wanted, len(o.content))
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Last-Modified", o.modified.UTC().Format(http.TimeFormat))
	w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", wanted.from, wanted.to, len(o.content)))
	w.Header().Set("Content-Length", strconv.Itoa(wanted.to+1-wanted.from))
	w.WriteHeader(http.StatusPartialContent)
	sendAtRate(w, o.content[wanted.from:wanted.to+1], k.currentFaults().streamRate)
}

// sendAtRate ignores errors, because the broker notices a short response. A rate of 0 is no limit.
func sendAtRate(w io.Writer, content []byte, bytesPerSecond int) {
	if bytesPerSecond == 0 {
		_, _ = w.Write(content)
		return
	}
	var stream streamLimit
	for part := range slices.Chunk(content, pacedBytes) {
		time.Sleep(stream.pause(len(part), bytesPerSecond))
		if _, err := w.Write(part); err != nil {
			return
		}
	}
}

func (k *bucket) countGet(wanted byteRange, size int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.counts.gets++
	if !isPartitionObject(wanted.name) {
		return
	}
	k.counts.sent += int64(wanted.to + 1 - wanted.from)
	if wanted.to == size-1 {
		k.counts.footers++
		return
	}
	k.counts.chunks++
	if k.loaded[wanted] {
		k.counts.loadedAgain++
	}
	k.loaded[wanted] = true
}

// list is ListObjectsV2. Its continuation token is the last name.
func (k *bucket) list(w http.ResponseWriter, r *http.Request) {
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

package s3

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/gregor-broker/gregor/storage/remote"
)

// checkedResponses turns a response that does not come from the store into an outage. minio-go takes any 404 for NoSuchKey, and any XML
// document for a listing, so the page of a proxy would look like a lost object, a finished deletion or an empty bucket.
type checkedResponses struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (c checkedResponses) RoundTrip(req *http.Request) (*http.Response, error) {
	if token := req.URL.Query().Get("continuation-token"); token != "" { // minio-go does not show the pages of a listing
		remote.NextPage(req.Context(), token)
	}
	resp, err := c.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	fromStore := true
	switch {
	case resp.StatusCode == http.StatusNotFound:
		fromStore = peekRoot(resp) == "Error"
	case resp.StatusCode != http.StatusOK:
	case req.URL.Query().Has("list-type"):
		root := peekRoot(resp)
		if fromStore = strings.HasPrefix(root, "List") || root == "Error"; root == "Error" {
			resp.StatusCode = http.StatusInternalServerError // so that minio-go reads the error
		}
	case req.Method == http.MethodGet:
		fromStore = !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html")
	}
	if fromStore {
		return resp, nil
	}
	_ = resp.Body.Close() // nothing of the body is needed
	return nil, fmt.Errorf("HTTP %d is not a response of an S3 server: check the endpoint, and any proxy in front of the store", resp.StatusCode)
}

// peekRoot returns the root element of a response, and leaves the whole body to be read.
func peekRoot(resp *http.Response) string {
	var read bytes.Buffer
	root := rootElement(io.TeeReader(io.LimitReader(resp.Body, 64<<10), &read))
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&read, resp.Body), resp.Body}
	return root
}

// rootElement returns the name of the first element of an XML document, or "".
func rootElement(document io.Reader) string {
	for decoder := xml.NewDecoder(document); ; {
		token, err := decoder.Token()
		if err != nil {
			return ""
		}
		if start, is := token.(xml.StartElement); is {
			return start.Name.Local
		}
	}
}

package s3

import (
	"bytes"
	"encoding/xml"
	"io"
	"net/http"
	"strings"
)

// checkedListings gives the status 500 to a response that has the status 200 but is no listing. minio-go takes any XML document for a
// listing, so an error in the body, or the page of a proxy, would look like an empty bucket.
type checkedListings struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (c checkedListings) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := c.next.RoundTrip(req)
	if err != nil || resp.StatusCode != http.StatusOK || !req.URL.Query().Has("list-type") {
		return resp, err
	}
	var read bytes.Buffer
	if !strings.HasPrefix(rootElement(io.TeeReader(io.LimitReader(resp.Body, 64<<10), &read)), "List") {
		resp.StatusCode = http.StatusInternalServerError
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&read, resp.Body), resp.Body}
	return resp, nil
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

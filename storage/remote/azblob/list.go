package azblob

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/gregor-broker/gregor/storage/remote"
)

// largestPage is the most blobs that Azure lists in one response.
const largestPage = 5000

// startFromKey has the name at which a listing starts. The SDK has the option StartFrom, but version 1.8.0 does not send it.
type startFromKey struct{}

func addStartFrom(r *http.Request) error {
	if name, has := r.Context().Value(startFromKey{}).(string); has && !r.URL.Query().Has("marker") {
		r.URL.RawQuery += "&startFrom=" + url.QueryEscape(name)
	}
	return nil
}

func (s *store) List(ctx context.Context, prefix, after string, limit int) ([]remote.Object, error) {
	if err := remote.CheckList(prefix, limit); err != nil {
		return nil, err
	}
	// startFrom is inclusive, so the first page has room for one more blob.
	options := container.ListBlobsFlatOptions{
		Prefix: new(s.prefix + prefix), MaxResults: new(int32(limit + 1)), Include: container.ListBlobsInclude{Metadata: true},
	}
	if after > prefix {
		ctx = context.WithValue(ctx, startFromKey{}, s.prefix+after)
	}
	var found []remote.Object
	for last := ""; ; {
		page, err := s.client.NewListBlobsFlatPager(&options).NextPage(ctx)
		var objects []remote.Object
		if err == nil {
			objects, err = s.objectsOf(page.Segment)
		}
		if err != nil {
			return nil, s.explain(ctx, "list", prefix, err)
		}
		for _, object := range objects {
			// Callers go on from the last name, and would miss objects in a listing that is out of order.
			if object.Name <= last || !strings.HasPrefix(object.Name, prefix) {
				return nil, fmt.Errorf("list %s: the server does not list blobs in the order of their names; "+
					"use a storage account without a hierarchical namespace", prefix)
			}
			if last = object.Name; last > after {
				found = append(found, object)
			}
			if len(found) == limit {
				return found, nil
			}
		}
		if page.NextMarker == nil || *page.NextMarker == "" {
			return found, nil
		}
		remote.NextPage(ctx, *page.NextMarker)
		// An emulator may ignore startFrom, and must then be paged up to that name.
		options.Marker, options.MaxResults = page.NextMarker, new(int32(largestPage))
	}
}

// objectsOf leaves out the blobs that other tools create, such as the empty ones that stand for folders.
func (s *store) objectsOf(page *container.BlobFlatListSegment) (objects []remote.Object, _ error) {
	if page == nil {
		return nil, errors.New("the response is no listing")
	}
	for _, b := range page.BlobItems {
		if b.Name == nil || b.Properties == nil || b.Properties.ContentLength == nil || b.Properties.LastModified == nil {
			return nil, errors.New("the listing lacks the name, the size or the time of a blob")
		}
		if name, ours := strings.CutPrefix(*b.Name, s.prefix); ours && remote.CheckName(name) == nil && b.Metadata["hdi_isfolder"] == nil {
			objects = append(objects, remote.Object{Name: name, Size: *b.Properties.ContentLength, Modified: *b.Properties.LastModified})
		}
	}
	return objects, nil
}

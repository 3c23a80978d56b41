package rest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/gregor-broker/gregor/schema/registry"
)

// A list of 1,000 schemas can have a gigabyte. So the broker that has the client's connection asks the
// leader for one part after the other, and neither of them holds the whole response.

// partBytes is the size after which a part ends.
const partBytes = 2 << 20

// remainder says what a list still lacks. It names the last version that was sent and not an offset,
// so that a change between two parts neither repeats nor skips another version.
type remainder struct {
	AfterSubject string `json:"AfterSubject"`
	AfterVersion int32  `json:"AfterVersion"`
	Count        int    `json:"Count"`
}

// of returns the remainder among versions that are sorted by subject and number.
func (m *remainder) of(all []*registry.Version) []*registry.Version {
	i, found := slices.BinarySearchFunc(all, m, func(v *registry.Version, m *remainder) int {
		return cmp.Or(cmp.Compare(v.Subject, m.AfterSubject), cmp.Compare(v.Number, m.AfterVersion))
	})
	if found {
		i++
	}
	return all[i:][:min(max(0, m.Count), len(all)-i)]
}

// listInParts is a list of which the response has only the first part.
type listInParts []*schemaResponse

func (l listInParts) firstPart() (reply, error) {
	out := reply{Status: http.StatusOK, Body: []byte{'['}}
	for i, schema := range l {
		if len(out.Body) >= partBytes {
			out.Remainder = &remainder{l[i-1].Subject, l[i-1].Version, len(l) - i}
			break
		}
		encoded, err := encode(schema)
		if err != nil {
			return reply{}, err
		}
		if i > 0 {
			out.Body = append(out.Body, ',')
		}
		out.Body = append(out.Body, encoded...)
	}
	out.Body = append(out.Body, ']')
	return out, nil
}

// writeParts writes a reply with a remainder and all further parts as one JSON array.
func (s *calls) writeParts(ctx context.Context, w io.Writer, c *call, part reply) error {
	for separator := "["; ; separator = "," {
		if part.Status != http.StatusOK || len(part.Body) < len("[]") {
			return fmt.Errorf("status %d: %s", part.Status, part.Body)
		}
		if elements := part.Body[1 : len(part.Body)-1]; len(elements) > 0 {
			if _, err := io.WriteString(w, separator); err != nil {
				return err
			}
			if _, err := w.Write(elements); err != nil {
				return err
			}
		}
		if part.Remainder == nil {
			_, err := io.WriteString(w, "]")
			return err
		}
		c.Remainder = part.Remainder
		part = s.do(ctx, c)
	}
}

package short

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"text/template"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/cli/internal/schemas"
	"github.com/gregor-broker/gregor/metadata"
)

// printer writes the records of consume.
type printer struct {
	// out is the buffer before target.
	out    *bufio.Writer
	target io.Writer
	// format is nil without --format.
	format     *template.Template
	warnings   io.Writer
	json, keys bool
	// cluster returns the id of the cluster.
	cluster func() (string, error)
	// uncommitted says that transactional records may have been aborted.
	uncommitted bool
	// decoder may be nil. If it is optional, the user has not asked for it, and its failure is only a warning.
	decoder   *schemas.Decoder
	optional  bool
	undecoded int64
	// rejected is set in a group, which must not commit a record that the next program did not get as it asked.
	rejected error

	// record and line are reused for each record.
	record recordjson.Record
	line   []byte
}

func (p *printer) print(ctx context.Context, from *kgo.Record) error {
	onlyValue := !p.json && !p.keys && p.format == nil
	if onlyValue && p.decoder == nil {
		_, _ = p.out.Write(from.Value) // the writer keeps its first error
		return p.out.WriteByte('\n')
	}
	p.record = fromKafka(from)
	r := &p.record
	if onlyValue {
		r.Key.Bytes = nil // a key that is not printed needs no schema
	}
	if p.uncommitted && from.Attrs.IsTransactional() {
		r.Transaction = recordjson.Unknown
	}
	if err := cmp.Or(p.decode(ctx, r), p.nameCluster(r)); err != nil {
		return err
	}
	if p.format != nil {
		return p.format.Execute(p.out, formatted{r})
	}
	if p.line = p.line[:0]; p.json {
		p.line = recordjson.Append(p.line, r)
	} else {
		if p.keys {
			p.line = append(append(p.line, shown(r.Key)...), '\t')
		}
		p.line = append(append(p.line, shown(r.Value)...), '\n')
	}
	_, err := p.out.Write(p.line)
	return err
}

// nameCluster lets an import see that a schema id comes from another cluster.
func (p *printer) nameCluster(r *recordjson.Record) (err error) {
	if p.json && (schemas.Key.BeginsLikeID(r) || schemas.Value.BeginsLikeID(r)) {
		r.Cluster, err = p.cluster()
	}
	return err
}

func shown(d recordjson.Data) []byte {
	if d.Decoded != nil {
		return d.Decoded
	}
	return d.Bytes
}

func (p *printer) decode(ctx context.Context, r *recordjson.Record) error {
	if p.decoder == nil || metadata.IsInternal(r.Topic) { // the coordinators' records begin like the id of a schema
		return nil
	}
	err := p.decoder.Decode(ctx, r)
	if err != nil && p.optional {
		fmt.Fprintf(p.warnings, "warning: records seem to have a schema, but are not decoded: %v\n", err)
		p.decoder, err = nil, nil
	}
	return cmp.Or(err, p.rejected)
}

func (p *printer) rejectUndecoded(r *recordjson.Record, part schemas.Part, why error) {
	p.rejected = fmt.Errorf("the %s at offset %d of %s-%d cannot be decoded: %w\nTo take this record as it is, run the command with --decode=false -n 1",
		part, r.Offset, r.Topic, r.Partition, why)
}

// maxWarnings is how many keys and values that cannot be decoded get a warning of their own.
const maxWarnings = 5

func (p *printer) warnUndecoded(r *recordjson.Record, part schemas.Part, why error) {
	if p.undecoded++; p.undecoded <= maxWarnings {
		fmt.Fprintf(p.warnings, "warning: the %s at offset %d of %s-%d is not decoded: %v\n", part, r.Offset, r.Topic, r.Partition, why)
	}
}

func (p *printer) summarize() {
	if p.undecoded > maxWarnings {
		fmt.Fprintf(p.warnings, "warning: in total, %d keys and values are not decoded\n", p.undecoded)
	}
}

// isFile is false for a pipe, whose reader may print to the terminal that would show the progress.
func isFile(out io.Writer) bool {
	file, ok := out.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeSocket) == 0
}

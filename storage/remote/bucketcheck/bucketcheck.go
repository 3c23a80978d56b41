// Package bucketcheck tries whether a real bucket does what gregor assumes, for `gregor tier test`. It touches only objects below a
// new prefix of its own, so the bucket may be in use.
package bucketcheck

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
)

// cleanupTime limits the deletions, which also run after an interrupt.
const cleanupTime = 30 * time.Second

// names are in byte order. They have the characters of gregor's names, which a server that sorts by locale or by number orders otherwise.
var names = []string{"-/1", "1/10", "1/9", "10/1", "B/1", "_/1", "a/1"}

// permissions are what each call needs, by the scheme of the URL. On Azure, one role covers all calls, and the driver's errors name it.
var permissions = map[string]map[remote.Op]string{
	"s3": {remote.OpList: "s3:ListBucket", remote.OpPut: "s3:PutObject", remote.OpGet: "s3:GetObject", remote.OpDelete: "s3:DeleteObject"},
	"gs": {
		remote.OpList: "storage.objects.list", remote.OpPut: "storage.objects.create",
		remote.OpGet: "storage.objects.get", remote.OpDelete: "storage.objects.delete",
	},
}

// Check is one run against one bucket.
type Check struct {
	Store remote.Store
	URL   remote.URL
	// LargeBytes is the size of the largest upload.
	LargeBytes int64
	// Out gets one line for each step.
	Out io.Writer

	prefix string
	// written has the objects that may exist.
	written []string
	failed  bool
}

// Run reports whether all steps have passed. A step is left out if an earlier failure would make it fail too.
func (c *Check) Run(ctx context.Context) (passed bool) {
	c.prefix = "gregor-test-" + rand.Text() + "/"
	listErr := c.step(ctx, "list objects", remote.OpList, c.wantEmpty)
	if listErr != nil && !errors.Is(listErr, remote.ErrDenied) {
		return false
	}
	if c.step(ctx, "write objects", remote.OpPut, c.write) == nil {
		if listErr == nil {
			_ = c.step(ctx, "list in order and in pages", remote.OpList, c.listPages)
		}
		if c.step(ctx, "read ranges", remote.OpGet, c.readRanges) == nil {
			// S3 tells that an object is missing only to those who may list the bucket.
			_ = c.step(ctx, "report a missing object", remote.OpList, c.readMissing)
			_ = c.step(ctx, "reject a wrong checksum", remote.OpPut, c.writeWrongChecksum)
			_ = c.step(ctx, fmt.Sprintf("write an object of %d MiB", c.LargeBytes>>20), remote.OpPut, c.transferLarge)
		}
	}
	c.cleanUp(ctx, listErr == nil)
	return !c.failed && ctx.Err() == nil
}

func (c *Check) step(ctx context.Context, name string, needs remote.Op, do func(context.Context) error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	began := time.Now()
	err := do(ctx)
	if err == nil {
		fmt.Fprintf(c.Out, "ok      %s (%d ms)\n", name, time.Since(began).Milliseconds())
		return nil
	}
	c.failed = true
	if permission := permissions[c.URL.Scheme][needs]; permission != "" && errors.Is(err, remote.ErrDenied) {
		name += ", which needs the permission " + permission
	}
	fmt.Fprintf(c.Out, "FAILED  %s\n        %v\n", name, err)
	return err
}

func (c *Check) wantEmpty(ctx context.Context) error {
	found, err := c.Store.List(ctx, c.prefix, "", 1)
	if len(found) > 0 {
		return fmt.Errorf("the store lists %s, which does not exist", found[0].Name)
	}
	return err
}

func (c *Check) put(ctx context.Context, name string, content *remote.Content, size int) error {
	err := c.Store.Put(ctx, c.prefix+name, content, int64(size))
	if !errors.Is(err, remote.ErrDenied) {
		c.written = append(c.written, name)
	}
	return err
}

func (c *Check) wantBytes(ctx context.Context, name string, offset int, want []byte) error {
	got, err := c.Store.Get(ctx, c.prefix+name, int64(offset), int64(len(want)))
	if err == nil && !bytes.Equal(got, want) {
		return fmt.Errorf("the %d bytes at position %d differ from what was written", len(want), offset)
	}
	return err
}

func (c *Check) contentOf(name string) []byte { return []byte(c.prefix + name) }

func (c *Check) write(ctx context.Context) error {
	for _, name := range slices.Backward(names) {
		if err := c.put(ctx, name, remote.Bytes(c.contentOf(name)), len(c.contentOf(name))); err != nil {
			return err
		}
	}
	return nil
}

// listPages also starts after names that no object has, as the search for an offset does.
func (c *Check) listPages(ctx context.Context) error {
	const pageSize = 3
	for _, after := range append([]string{"", "1/5", "B/zzzz"}, names...) {
		page, err := c.Store.List(ctx, c.prefix, c.prefix+after, pageSize)
		if err != nil {
			return err
		}
		var got, want []string
		for _, object := range page {
			got = append(got, fmt.Sprintf("%s (%d bytes)", object.Name[len(c.prefix):], object.Size))
		}
		for _, name := range names {
			if name > after && len(want) < pageSize {
				want = append(want, fmt.Sprintf("%s (%d bytes)", name, len(c.contentOf(name))))
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("after %q, the store lists %q instead of %q; it must list new objects at once, in byte order", after, got, want)
		}
	}
	return nil
}

func (c *Check) readRanges(ctx context.Context) error {
	content := c.contentOf(names[0])
	for _, r := range [][2]int{{0, len(content)}, {0, 1}, {7, 20}, {len(content) - 1, len(content)}} {
		if err := c.wantBytes(ctx, names[0], r[0], content[r[0]:r[1]]); err != nil {
			return err
		}
	}
	_, err := c.Store.Get(ctx, c.prefix+names[0], 1, int64(len(content)))
	return wantError(err, remote.ErrShort, "the store has returned bytes beyond the end of an object")
}

func (c *Check) readMissing(ctx context.Context) error {
	_, err := c.Store.Get(ctx, c.prefix+"missing", 0, 1)
	return wantError(err, remote.ErrNotFound, "the store has returned an object that does not exist")
}

func wantError(got, want error, otherwise string) error {
	switch {
	case got == nil:
		return errors.New(otherwise)
	case errors.Is(got, want):
		return nil
	}
	return got
}

// writeWrongChecksum accepts any rejection, because servers differ in the code of that error.
func (c *Check) writeWrongChecksum(ctx context.Context) error {
	content := c.contentOf("changed")
	err := c.put(ctx, "changed", remote.NewContent(remote.Checksum{1}, func() io.Reader { return bytes.NewReader(content) }), len(content))
	switch {
	case err == nil || c.wantBytes(ctx, "changed", 0, content) == nil:
		return errors.New("the store has kept an object that does not match its Content-MD5, so it would not notice damage during an upload")
	case errors.Is(err, remote.ErrUnavailable):
		return err
	}
	return ctx.Err()
}

func (c *Check) transferLarge(ctx context.Context) error {
	block := make([]byte, 1<<20)
	rand.Read(block)
	blocks := slices.Repeat([][]byte{block}, int(c.LargeBytes)/len(block))
	if err := c.put(ctx, "large", remote.Bytes(blocks...), len(blocks)*len(block)); err != nil {
		return fmt.Errorf("%w; check that no proxy limits the size or the duration of requests", err)
	}
	return c.wantBytes(ctx, "large", (len(blocks)-1)*len(block), block)
}

func (c *Check) cleanUp(ctx context.Context, mayList bool) {
	if len(c.written) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTime)
	defer cancel()
	err := c.step(ctx, "delete objects", remote.OpDelete, func(ctx context.Context) error {
		for _, name := range append(c.written, "missing") {
			if err := c.Store.Delete(ctx, c.prefix+name); err != nil {
				return err
			}
		}
		if !mayList {
			return nil
		}
		return c.wantEmpty(ctx)
	})
	if err != nil {
		fmt.Fprintf(c.Out, "        Remove the objects below %s/ yourself.\n", path.Join(c.URL.Path, c.prefix))
	}
}

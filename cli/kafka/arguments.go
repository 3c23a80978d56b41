package kafka

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/internal/textfile"
)

var (
	serverOption     = option{name: "bootstrap-server", value: "host:port", about: "The bootstrap servers."}
	controllerOption = option{name: "bootstrap-controller", value: "host:port", about: "The bootstrap controllers, instead of brokers."}
	configOption     = option{name: "command-config", value: "file", about: "Properties of the client."}
)

// mandatory is the option as one that has to be there.
func mandatory(o option) option {
	o.required = true
	return o
}

// arguments reads the values of several options and keeps the first error.
type arguments struct {
	from *options
	err  error
}

func (c *call) arguments() *arguments { return &arguments{from: c.options} }

func (a *arguments) text(name string) string {
	text, err := a.from.text(name)
	a.err = cmp.Or(a.err, err)
	return text
}

func (a *arguments) number(name string, bits int) int64 {
	n, err := a.from.number(name, bits)
	a.err = cmp.Or(a.err, err)
	return n
}

func (a *arguments) int64(name string) int64 { return a.number(name, 64) }

func (a *arguments) int32(name string) int32 { return int32(a.number(name, 32)) }

// century stands for no limit.
const century = 100 * 365 * 24 * time.Hour

// millis is a duration. Scripts pass the largest long for "for ever", which must not overflow.
func (a *arguments) millis(name string) time.Duration {
	return time.Duration(max(-1, min(a.int64(name), century.Milliseconds()))) * time.Millisecond
}

// list splits a value at commas, and leaves out blanks around the parts and empty parts.
func (a *arguments) list(name string) (parts []string) {
	for part := range strings.SplitSeq(a.text(name), ",") {
		if part = strings.TrimSpace(part); part != "" {
			parts = append(parts, part)
		}
	}
	return parts
}

// ids is a list of brokers.
func (a *arguments) ids(name string) (ids []int32) {
	for _, text := range a.list(name) {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil && a.err == nil {
			a.err = &exception{"java.lang.NumberFormatException", fmt.Sprintf("For input string: %q", text)}
		}
		ids = append(ids, int32(id))
	}
	return ids
}

// file is the text of the file that an option names.
func (a *arguments) file(name string) []byte {
	text, err := textfile.Bytes(a.text(name))
	a.err = cmp.Or(a.err, err)
	return text
}

// deprecated is what most tools print for an option that has a new name.
const deprecated = "Option --%s has been deprecated and will be removed in a future version. Use --%s instead."

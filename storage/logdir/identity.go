package logdir

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"
	"unicode"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Identity is what the meta.properties of a log directory says: which node of which cluster it belongs to.
type Identity struct {
	ClusterID string // empty where the file names none
	NodeID    int32  // -1 where the file names none
}

// siblingsKey is the mark of a directory that gregor works with: the ids of all log directories of the node, in the order in
// which it came to know them. One that is in the list and not there was replaced, or is not mounted. Apache Kafka and older
// versions of gregor pass the key over.
const siblingsKey = "gregor.directories"

// laterVersionWay also names the way for an operator whose later release does not start.
const laterVersionWay = "start the later release, and follow its steps for a rollback; " +
	"or set version=1 in the file, which may lose data that only the later release can read"

// Properties are the contents of a meta.properties.
type Properties struct {
	Identity
	// Version is 0 for one that Apache Kafka wrote for ZooKeeper.
	Version int
	// ID is that of the directory, zero where the file names none.
	ID format.TopicID
	// Siblings are in the mark, marked tells that there is one.
	Siblings []format.TopicID
	Marked   bool
}

// ReadIdentity reads the identity of a log directory without opening it. The error wraps fs.ErrNotExist if the directory
// is not formatted.
func ReadIdentity(files vfs.FS, dir string) (Identity, error) {
	p, _, err := ReadProperties(files, dir)
	return p.Identity, err
}

// ReadProperties reads the meta.properties of a directory. Contents that make no sense are a CorruptError, and a
// later version is a LaterFormatError.
func ReadProperties(files vfs.FS, dir string) (p Properties, data []byte, err error) {
	name := path.Join(dir, format.MetaPropertiesFile)
	if data, err = format.ReadFile(files, name, format.SmallFileLimit); err != nil {
		return Properties{}, nil, err
	}
	p, err = parseIdentity(name, data)
	return p, data, err
}

func parseIdentity(name string, data []byte) (Properties, error) {
	garbled := func(reason string, args ...any) (Properties, error) {
		return Properties{}, &format.CorruptError{File: name, Reason: fmt.Sprintf(reason, args...)}
	}
	props := parseProperties(data)
	p := Properties{Identity: Identity{ClusterID: props["cluster.id"], NodeID: -1}, Version: 1}
	switch v := props["version"]; v {
	case "0":
		p.Version = 0
	case "1", "":
	default:
		if n, err := strconv.Atoi(v); err == nil && n > 1 {
			return Properties{}, &format.LaterFormatError{File: name, Format: "version=" + v, Way: laterVersionWay}
		}
		return garbled("version %q is not known", v)
	}
	node := props["node.id"]
	if node == "" {
		node = props["broker.id"]
	}
	if node == "" && p.ClusterID == "" {
		return garbled("it names neither a cluster nor a node")
	}
	if strings.ContainsFunc(p.ClusterID, func(r rune) bool { return r == unicode.ReplacementChar || !unicode.IsPrint(r) }) {
		return garbled("cluster.id %q is no id", p.ClusterID)
	}
	if node != "" {
		n, err := strconv.ParseInt(node, 10, 32)
		if err != nil || n < 0 {
			return garbled("node.id %q is not a number", node)
		}
		p.NodeID = int32(n)
	}
	var err error
	if text := props["directory.id"]; text != "" {
		if p.ID, err = format.ParseID(name, text); err != nil {
			return Properties{}, err
		}
	}
	var list string
	if list, p.Marked = props[siblingsKey]; p.Marked {
		for text := range strings.SplitSeq(list, ",") {
			if text = strings.TrimSpace(text); text == "" {
				continue
			}
			id, err := format.ParseID(name, text)
			if err != nil {
				return Properties{}, err
			}
			p.Siblings = append(p.Siblings, id)
		}
	}
	return p, nil
}

func (p *Properties) format() []byte {
	props := map[string]string{"version": "1", "node.id": strconv.Itoa(int(p.NodeID)), "directory.id": p.ID.String()}
	if p.ClusterID != "" {
		props["cluster.id"] = p.ClusterID
	}
	if p.Marked {
		ids := make([]string, 0, len(p.Siblings))
		for _, id := range p.Siblings {
			ids = append(ids, id.String())
		}
		props[siblingsKey] = strings.Join(ids, ",")
	}
	return formatProperties(props)
}

// writtenByGregor tells the form in which gregor writes meta.properties from Apache Kafka's, which has a comment with the date.
func writtenByGregor(data []byte) bool {
	return bytes.Equal(data, formatProperties(parseProperties(data)))
}

// Format makes a log directory and gives it an identity, durably. Open does the same for a directory that has none. The
// directory keeps its id if it has one.
func Format(files vfs.FS, dir string, id Identity) error {
	if err := Make(files, dir); err != nil {
		return err
	}
	p := Properties{Identity: id}
	if was, _, err := ReadProperties(files, dir); err == nil {
		p.ID = was.ID
	}
	if p.ID == (format.TopicID{}) {
		var err error
		if p.ID, err = NewID(); err != nil {
			return err
		}
	}
	return p.Write(files, dir)
}

func (p *Properties) Write(files vfs.FS, dir string) error {
	return vfs.WriteFileAtomic(files, path.Join(dir, format.MetaPropertiesFile), p.format())
}

// formatProperties writes a Java properties file with sorted keys.
func formatProperties(props map[string]string) []byte {
	keys := make([]string, 0, len(props))
	for k := range props {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	var b bytes.Buffer
	for _, k := range keys {
		fmt.Fprintf(&b, "%s=%s\n", k, props[k])
	}
	return b.Bytes()
}

// parseProperties reads the subset of Java properties that Kafka writes into meta.properties, and what an editor makes of it.
func parseProperties(data []byte) map[string]string {
	props := map[string]string{}
	for line := range strings.Lines(strings.TrimPrefix(string(data), "\ufeff")) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		key, value, _ := strings.Cut(line, "=")
		props[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return props
}

func (p *Properties) Equal(o *Properties) bool {
	return p.Identity == o.Identity && p.Version == o.Version && p.ID == o.ID && p.Marked == o.Marked && slices.Equal(p.Siblings, o.Siblings)
}

package storage

import (
	"bytes"
	"fmt"
	"path"
	"strconv"
	"strings"
	"unicode"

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

// properties are the contents of a meta.properties.
type properties struct {
	Identity
	// version is 0 for one that Apache Kafka wrote for ZooKeeper.
	version int
	// id is that of the directory, zero where the file names none.
	id TopicID
	// siblings are in the mark, marked tells that there is one.
	siblings []TopicID
	marked   bool
}

// ReadIdentity reads the identity of a log directory without opening it. The error wraps fs.ErrNotExist if the directory
// is not formatted.
func ReadIdentity(files vfs.FS, dir string) (Identity, error) {
	p, _, err := readProperties(files, dir)
	return p.Identity, err
}

// readProperties reads the meta.properties of a directory. Contents that make no sense are a CorruptError, and a
// later version is a LaterFormatError.
func readProperties(files vfs.FS, dir string) (p properties, data []byte, err error) {
	name := path.Join(dir, metaPropertiesFile)
	if data, err = readFile(files, name, smallFileLimit); err != nil {
		return properties{}, nil, err
	}
	p, err = parseIdentity(name, data)
	return p, data, err
}

func parseIdentity(name string, data []byte) (properties, error) {
	garbled := func(format string, args ...any) (properties, error) {
		return properties{}, &CorruptError{File: name, Reason: fmt.Sprintf(format, args...)}
	}
	props := parseProperties(data)
	p := properties{Identity: Identity{ClusterID: props["cluster.id"], NodeID: -1}, version: 1}
	switch v := props["version"]; v {
	case "0":
		p.version = 0
	case "1", "":
	default:
		if n, err := strconv.Atoi(v); err == nil && n > 1 {
			return properties{}, &LaterFormatError{File: name, Format: "version=" + v, Way: laterVersionWay}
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
		if p.id, err = parseUUID(name, text); err != nil {
			return properties{}, err
		}
	}
	var list string
	if list, p.marked = props[siblingsKey]; p.marked {
		for text := range strings.SplitSeq(list, ",") {
			if text = strings.TrimSpace(text); text == "" {
				continue
			}
			id, err := parseUUID(name, text)
			if err != nil {
				return properties{}, err
			}
			p.siblings = append(p.siblings, id)
		}
	}
	return p, nil
}

func (p *properties) format() []byte {
	props := map[string]string{"version": "1", "node.id": strconv.Itoa(int(p.NodeID)), "directory.id": p.id.String()}
	if p.ClusterID != "" {
		props["cluster.id"] = p.ClusterID
	}
	if p.marked {
		ids := make([]string, 0, len(p.siblings))
		for _, id := range p.siblings {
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
	if err := makeLogDir(files, dir); err != nil {
		return err
	}
	p := properties{Identity: id}
	if was, _, err := readProperties(files, dir); err == nil {
		p.id = was.id
	}
	if p.id == (TopicID{}) {
		var err error
		if p.id, err = newDirectoryID(); err != nil {
			return err
		}
	}
	return p.write(files, dir)
}

func (p *properties) write(files vfs.FS, dir string) error {
	return writeFileAtomic(files, path.Join(dir, metaPropertiesFile), p.format())
}

package node

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata/etcd"
	"github.com/gregor-broker/gregor/metadata/etcdembed"
	"github.com/gregor-broker/gregor/node/internal/datadir"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// lay writes files, and directories where a name ends with a slash.
func lay(t testing.TB, dir string, files map[string]string) string {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if strings.HasSuffix(name, "/") {
			err = errors.Join(err, os.MkdirAll(path, 0o755))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(content), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// tree lists all that is below a directory, with the sums of its contents.
func tree(t testing.TB, dir string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			fmt.Fprintln(&all, path)
			return err
		}
		data, err := os.ReadFile(path)
		fmt.Fprintf(&all, "%s %x\n", path, crc32.ChecksumIEEE(data))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

func identity(cluster string, node int) string {
	return fmt.Sprintf("cluster.id=%s\ndirectory.id=AAAAAAAAQACAAAAAAAAAAQ\nnode.id=%d\nversion=1\n", cluster, node)
}

// kafkas is a meta.properties as Apache Kafka writes it.
func kafkas(version int) string {
	return fmt.Sprintf("#\n#Sat Dec 19 10:00:00 UTC 2026\ncluster.id=%s\nversion=%d\nnode.id=1\n", clusterA, version)
}

// dirState is what a test takes a directory for.
type dirState struct {
	files map[string]string
	// cluster is the one that it names, foreign says that it is refused as it is.
	cluster string
	foreign bool
	// logs tells that it has partitions, named that it proves whose they are.
	logs, named bool
	// member is what it has of the files of a member of etcd, by patterns.
	member []string
}

const aLog = "t-0/partition.metadata"

var logStates = map[string]dirState{
	"missing":             {},
	"empty":               {files: map[string]string{"./": ""}},
	"formatted":           {files: map[string]string{"meta.properties": identity(clusterA, 1)}, cluster: clusterA},
	"formatted by Kafka":  {files: map[string]string{"meta.properties": kafkas(1), "bootstrap.checkpoint": ""}, cluster: clusterA},
	"ours":                {files: map[string]string{"meta.properties": identity(clusterA, 1), "gregor.processes": "x\n", aLog: ""}, cluster: clusterA, logs: true, named: true},
	"ours without a list": {files: map[string]string{"meta.properties": identity(clusterA, 1), aLog: ""}, cluster: clusterA, logs: true, named: true},
	"not named":           {files: map[string]string{aLog: ""}, logs: true},
	"garbled":             {files: map[string]string{"meta.properties": "\x00\x00\x00", aLog: ""}, logs: true},
	"empty file":          {files: map[string]string{"meta.properties": "", aLog: ""}, logs: true},
	"by hand or Kafka's":  {files: map[string]string{"meta.properties": kafkas(1), aLog: ""}, cluster: clusterA, logs: true},
	"another node's":      {files: map[string]string{"meta.properties": identity(clusterA, 2), aLog: ""}, foreign: true},
	"another cluster's":   {files: map[string]string{"meta.properties": identity(clusterB, 1), aLog: ""}, cluster: clusterB, logs: true, named: true},
	"KRaft":               {files: map[string]string{"meta.properties": kafkas(1), "__cluster_metadata-0/": "", aLog: ""}, foreign: true},
	"ZooKeeper":           {files: map[string]string{"meta.properties": kafkas(0), aLog: ""}, foreign: true},
}

// whole is what a member of etcd keeps.
var whole = []string{"snap/db", "wal/*.wal"}

// metadataStates are those of metadata.log.dir. There logs stands for metadata.
var metadataStates = map[string]dirState{
	"missing":           {},
	"empty":             {files: map[string]string{"__gregor_metadata/": ""}},
	"does not say":      {member: whole, logs: true},
	"ours":              {member: whole, files: map[string]string{"__gregor_metadata/meta.properties": identity(clusterA, 1)}, cluster: clusterA, logs: true},
	"another node's":    {member: whole, files: map[string]string{"__gregor_metadata/meta.properties": identity(clusterA, 2)}, foreign: true, logs: true},
	"another cluster's": {member: whole, files: map[string]string{"__gregor_metadata/meta.properties": identity(clusterB, 1)}, cluster: clusterB, logs: true},
	"without its log":   {member: whole[:1], foreign: true, logs: true},
	"only its log":      {member: whole[1:], foreign: true, logs: true},
	"KRaft":             {files: map[string]string{"meta.properties": kafkas(1), "__cluster_metadata-0/": ""}, foreign: true},
}

// layMember gives a directory some of the files that a member of etcd has in another one.
func layMember(t testing.TB, from, dir string, patterns []string) {
	t.Helper()
	for _, p := range patterns {
		files, err := filepath.Glob(filepath.Join(from, "member", p))
		if err != nil || len(files) == 0 {
			t.Fatal(p, files, err)
		}
		for _, f := range files {
			to := filepath.Join(dir, strings.TrimPrefix(f, from))
			if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.Link(f, to)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestDirectories judges every combination of what two log directories and the
// metadata's can be, for a node that is alone, one of three controllers, one that may
// join them anew, and one that is only a broker. What is refused is refused for a
// directory that is wrong, and nothing is written, whatever the judgement.
func TestDirectories(t *testing.T) {
	t.Parallel()
	three := []string{"controller.quorum.voters=1@a:1,2@b:1,3@c:1", "listeners=CONTROLLER://:1,PLAINTEXT://:2"}
	roles := map[string]struct {
		lines []string
		// keeps tells that the node keeps metadata, joins that it may do so from nothing.
		keeps, joins bool
	}{
		"alone":      {keeps: true},
		"controller": {lines: three, keeps: true},
		"joiner":     {lines: append(three, "controller.quorum.auto.join.enable=true"), keeps: true, joins: true},
		"broker":     {lines: []string{"controller.quorum.voters=7@a:1", "process.roles=broker"}},
	}
	root := t.TempDir()
	names := slices.Sorted(maps.Keys(logStates))
	var dirs []string
	for _, name := range names {
		dirs = append(dirs, lay(t, filepath.Join(root, name), logStates[name].files))
	}
	member := filepath.Join(t.TempDir(), "member")
	store, err := etcdembed.Open(t.Context(), etcdembed.Options{Dir: member, Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	for name, s := range metadataStates {
		lay(t, filepath.Join(root, "metadata", name), s.files)
		layMember(t, member, filepath.Join(root, "metadata", name, etcd.DirName), s.member)
	}
	before, tried := tree(t, root), 0
	for role, r := range roles {
		for metadata, m := range metadataStates {
			kept := filepath.Join(root, "metadata", metadata)
			v := values(t, append([]string{"node.id=1", "log.dirs=" + strings.Join(dirs, ","), "metadata.log.dir=" + kept}, r.lines...)...)
			q, err := planQuorum(v, thisMachine(os.Hostname))
			if err != nil {
				t.Fatal(err)
			}
			all := inspectDisks(&Options{Config: v, FS: vfs.OS{}}, q)
			for one := range names {
				for two := range names {
					tried++
					first, second := logStates[names[one]], logStates[names[two]]
					s := all
					s.Logs = []logdir.Survey{all.Logs[one], all.Logs[two]}
					_, err := datadir.Judge(s)

					states := map[string]dirState{dirs[one]: first, dirs[two]: second}
					lost := r.keeps && !m.logs
					wrong := wrongDirs(states, lost)
					if r.keeps {
						states[kept] = m
						wrong = append(wrong, wrongDirs(states, false)...)
						if lost && !r.joins && (first.logs || second.logs) {
							wrong = append(wrong, kept)
						}
					}
					var refused *datadir.Error
					if errors.As(err, &refused) != (len(wrong) > 0) ||
						refused != nil && !slices.ContainsFunc(wrong, func(dir string) bool { return strings.HasPrefix(refused.Dir, dir) }) {
						t.Errorf("%s, metadata %s, log directories %s and %s: %v; wrong are %q", role, metadata, names[one], names[two], err, wrong)
					}
				}
			}
		}
	}
	if after := tree(t, root); after != before {
		t.Errorf("something was written:\n%s\nwas\n%s", after, before)
	}
	t.Logf("%d combinations", tried)
}

// wrongDirs are the directories for which a start may be refused. lost tells that there
// is no metadata to say whose one is that does not say it itself.
func wrongDirs(states map[string]dirState, lost bool) (wrong []string) {
	clusters := map[string]bool{}
	for _, s := range states {
		clusters[s.cluster] = true
	}
	delete(clusters, "")
	for dir, s := range states {
		if s.foreign || lost && s.logs && !s.named || len(clusters) > 1 && s.cluster != "" {
			wrong = append(wrong, dir)
		}
	}
	return wrong
}

// One directory of a later release stops the whole node, although the node could run without that directory.
func TestLaterVersionEndsTheStart(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"one", "two", "one/" + etcd.DirName} {
		file := dir + "/meta.properties"
		root := lay(t, t.TempDir(), map[string]string{
			file:        strings.Replace(identity(clusterA, 1), "version=1", "version=2", 1),
			"two/.lock": "",
		})
		v := values(t, "node.id=1", "log.dirs="+filepath.Join(root, "one")+","+filepath.Join(root, "two"),
			"listeners=PLAINTEXT://127.0.0.1:0", "http.address=127.0.0.1:0", "schema.registry.address=127.0.0.1:0")
		before := tree(t, root)
		n, err := Start(t.Context(), Options{Config: v, Log: zerolog.Nop()})
		if err == nil {
			n.Close(t.Context())
		}
		var later *storage.LaterFormatError
		if !errors.As(err, &later) || filepath.Clean(later.File) != filepath.Join(root, file) {
			t.Errorf("%s: the start ends with %v", file, err)
		}
		if after := tree(t, root); after != before {
			t.Errorf("%s: something was written:\n%s\nwas\n%s", file, after, before)
		}
	}
}

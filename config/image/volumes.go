package image

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// defaultPrefix begins the variables by which an image changes defaults. A KAFKA_... variable
// would overrule the user's file.
const defaultPrefix = "GREGOR_DEFAULT_"

// defaults is the weakest source.
func defaults(environ []string) config.Source {
	src := config.Source{Name: "the image", Lenient: true}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		rest, ok := strings.CutPrefix(name, defaultPrefix)
		if !ok {
			continue
		}
		if rest == "LOG_DIR" && !holdsData(value) {
			mounts, _ := os.ReadFile("/proc/self/mountinfo") // without it no volume is known
			value = lastingLogDir(value, string(mounts))
		}
		src.Lines = append(src.Lines, config.Line{Key: envKey(rest), Value: value})
	}
	return src
}

func holdsData(dir string) bool {
	s := logdir.Look(vfs.OS{}, dir)
	return s.Kafka == "" && (s.Ours || s.Logs)
}

// usualVolumes are where compose files for other images of Kafka mount their data, often without
// naming the place in log.dirs. release/image/folders.sh makes them.
var usualVolumes = []struct{ mount, logDir string }{
	{"/bitnami/kafka/data", "/bitnami/kafka/data"},
	{"/bitnami/kafka", "/bitnami/kafka/data"},
	{"/bitnami", "/bitnami/kafka/data"},
	{"/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"},
	{"/tmp/kafka-logs", "/tmp/kafka-logs"},
	{"/opt/kafka/data", "/opt/kafka/data"},
	{"/kafka/data", "/kafka/data"},
	{"/kafka", "/kafka/data"},
}

// anonymousVolume is what an engine mounts for the VOLUME of an image. The next container gets another.
var anonymousVolume = regexp.MustCompile(`/[0-9a-f]{64}(/_data)?$`)

// lastingLogDir chooses the directory that the user has mounted for data: the image's own, or else a usual one.
func lastingLogDir(own, mountinfo string) string {
	lasting := map[string]bool{}
	for line := range strings.Lines(mountinfo) {
		if fields := strings.Fields(line); len(fields) > 5 {
			source, point, options := fields[3], fields[4], fields[5]
			lasting[point] = strings.HasPrefix(options, "rw") && !anonymousVolume.MatchString(source)
		}
	}
	for _, v := range usualVolumes {
		if lasting[v.mount] && !lasting[own] {
			return v.logDir
		}
	}
	return own
}

// abandonedVolume returns the image's own directory if it holds a broker's data that the
// configuration would leave behind. Earlier images kept data there whatever a file said, so only
// KAFKA_LOG_DIRS and --override lead away from it.
func abandonedVolume(v *config.Values, environ []string) string {
	own := getenv(environ, defaultPrefix+"LOG_DIR")
	used := slices.ContainsFunc(v.LogDirs(), func(dir string) bool { return filepath.Clean(dir) == own })
	if own == "" || used || getenv(environ, "KAFKA_LOG_DIRS") != "" || !holdsData(own) {
		return ""
	}
	return own
}

// CheckNoImportBelow keeps an empty cluster from starting in a volume whose data was imported
// into a directory below.
func CheckNoImportBelow(logDirs []string) error {
	for _, dir := range logDirs {
		entries, _ := os.ReadDir(dir) // the node says what is wrong with the directory itself
		for _, e := range entries {
			if below := filepath.Join(dir, e.Name()); strings.HasSuffix(below, "-gregor") && holdsData(below) && !holdsData(dir) {
				return fmt.Errorf("directory %s has no data of its own, but an import below it: name %s in log.dirs (KAFKA_LOG_DIRS)", dir, below)
			}
		}
	}
	return nil
}

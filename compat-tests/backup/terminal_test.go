package backup

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// The headings of the pages that have commands.
const (
	turnOn      = "Try the backup on one machine"
	lose        = "Lose the example cluster"
	check       = "Check the backup"
	writeNow    = "Write a restore point now"
	restore     = "Restore a cluster"
	undelete    = "Bring back a deleted topic"
	goBack      = "Go back in time"
	rehearse    = "Rehearse a restore"
	secureDrill = "Secure a drill"
	twoClusters = "Two clusters and one bucket"
)

// The pages have exampleBucket in their commands, and tell the reader to use pageBucket on one machine.
const (
	exampleBucket = "'s3://backups/kafka?region=eu-west-1'"
	pageBucket    = "file://$PWD/bucket"
)

var pageFiles = []string{"backup.md", "rehearse-restore.md", "emergencies/restore.md", "emergencies/undelete.md", "emergencies/damaged-bucket.md"}

// page has the blocks of commands below each heading of pageFiles that were not played yet.
type page map[string][]string

var commandBlock = regexp.MustCompile(`\n\n((?: {4}.*\n)+)`)

func readPage(t *testing.T) page {
	t.Helper()
	p := page{}
	for _, name := range pageFiles {
		text, err := os.ReadFile(filepath.Join(harness.Root(), "..", "docs", name))
		must(t, err)
		for _, section := range strings.Split(string(text), "\n## ")[1:] {
			heading, _, _ := strings.Cut(section, "\n")
			for _, m := range commandBlock.FindAllStringSubmatch(section, -1) {
				p[heading] = append(p[heading], strings.ReplaceAll(m[1], exampleBucket, pageBucket))
			}
		}
	}
	return p
}

// terminal is the shell of the page's reader. All commands run in one bash, because the page uses its jobs.
type terminal struct {
	t        *testing.T
	page     page
	dir      string
	bucket   string
	thousand string // replaces the first digit of the page's ports
	input    io.Writer
	prompts  *bufio.Reader
	steps    int
}

// openTerminal starts the shell. The settings (key=value) apply to all nodes that the shell starts.
func openTerminal(t *testing.T, bucket string, settings ...string) *terminal {
	t.Helper()
	gregor := world.Gregor(t)
	bin := home(t, "bin")
	must(t, os.Symlink(gregor, filepath.Join(bin, "gregor")))
	term := &terminal{t: t, page: readPage(t), dir: home(t, "machine"), bucket: bucket}
	var err error
	term.thousand, err = harness.FreeThousand(strings.Fields("092 192 292 392 093 193 293 393 094 194 294 644 744 844 944 081 082 083")...)
	must(t, err)

	bash := exec.Command("bash", "-e", "-o", "pipefail")
	bash.Dir, bash.SysProcAttr = term.dir, &syscall.SysProcAttr{Setpgid: true}
	bash.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "AWS_ACCESS_KEY_ID="+harness.AccessKey, "AWS_SECRET_ACCESS_KEY="+harness.SecretKey)
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		bash.Env = append(bash.Env, "KAFKA_"+strings.ToUpper(strings.NewReplacer(".", "_", "-", "___").Replace(key))+"="+value)
	}
	term.input, err = bash.StdinPipe()
	must(t, err)
	prompts, err := bash.StdoutPipe()
	must(t, err)
	term.prompts = bufio.NewReader(prompts)
	must(t, bash.Start())
	t.Cleanup(func() {
		syscall.Kill(-bash.Process.Pid, syscall.SIGKILL)
		bash.Wait()
	})
	return term
}

// address returns where a port of the page is in this test.
func (term *terminal) address(port string) string { return "localhost:" + term.thousand + port[1:] }

// next takes the next block of commands below a heading.
func (term *terminal) next(heading string) string {
	term.t.Helper()
	blocks := term.page[heading]
	if len(blocks) == 0 {
		term.t.Fatalf("the page has no further commands below %q", heading)
	}
	term.page[heading] = blocks[1:]
	return blocks[0]
}

// play runs the next block of commands below a heading.
func (term *terminal) play(heading string) step {
	term.t.Helper()
	return term.run(term.next(heading))
}

var (
	withDefaultBroker = regexp.MustCompile(`gregor (produce|consume|topic create|topic delete) orders`)
	pagePort          = regexp.MustCompile(`localhost:[89]`)
)

// run runs commands on the test's ports and with the test's bucket. A command that fails ends the test.
func (term *terminal) run(commands string) step {
	term.t.Helper()
	term.steps++
	s := step{term.t, filepath.Join(term.dir, fmt.Sprint("step-", term.steps))}
	commands = withDefaultBroker.ReplaceAllString(commands, "$0 -b localhost:9092")
	commands = strings.ReplaceAll(commands, "undelete orders", "undelete orders -b localhost:9092")
	commands = pagePort.ReplaceAllString(commands, "localhost:"+term.thousand)
	must(term.t, os.WriteFile(s.path+".sh", []byte(strings.ReplaceAll(commands, pageBucket, term.bucket)+"\n"), 0o644))
	fmt.Fprintf(term.input, "{ . ./%[1]s.sh; } </dev/null >>%[1]s.out 2>>%[1]s.err\necho\n", filepath.Base(s.path))
	ended := make(chan error, 1)
	go func() {
		_, err := term.prompts.ReadByte()
		ended <- err
	}()
	select {
	case err := <-ended:
		if err != nil {
			term.t.Fatalf("a command failed:\n%s\n%s%s", commands, s.output(), s.read(".err"))
		}
	case <-time.After(patience):
		term.t.Fatalf("the commands do not end:\n%s\n%s%s", commands, s.output(), s.read(".err"))
	}
	return s
}

// step has what some commands have printed, including the nodes that they started.
type step struct {
	t    *testing.T
	path string
}

func (s step) read(ending string) string {
	s.t.Helper()
	text, err := os.ReadFile(s.path + ending)
	must(s.t, err)
	return string(text)
}

func (s step) output() string { return s.read(".out") }

func (s step) log() string { return s.output() + s.read(".err") }

func (s step) awaitReady(nodes int) {
	s.t.Helper()
	await(s.t, "all nodes to log ready", func(context.Context) error {
		log := s.log()
		return unless(strings.Count(log, harness.GregorReady) == nodes, "the nodes have logged:\n%s", log)
	})
}

// restorePoint is what gregor tier ls prints of one topic.
type restorePoint struct {
	title   string
	ends    map[int32]int64
	records int64 // the sum of the ends
}

var listedPartition = regexp.MustCompile(`(?m)^\S+ +(\d+) +(?:backed up|tiered) +\d+ +\d+ +(\d+) +\d+ +-$`)

// newest returns the restore point that a restore would choose. It has no partitions if there is none with the topic.
func (term *terminal) newest(topic string) restorePoint {
	term.t.Helper()
	out := term.run("gregor tier ls --from " + pageBucket + " --topic " + topic + " 2>&1 || true").output()
	p := restorePoint{ends: map[int32]int64{}}
	p.title, _, _ = strings.Cut(out, "\n")
	for _, m := range listedPartition.FindAllStringSubmatch(out, -1) {
		partition, _ := strconv.Atoi(m[1])
		end, _ := strconv.ParseInt(m[2], 10, 64)
		p.ends[int32(partition)] = end
		p.records += end
	}
	return p
}

// awaitBackup returns when the ends of a topic's partitions add up to at least the given number in the newest restore point.
func (term *terminal) awaitBackup(topic string, records int64) (p restorePoint) {
	term.t.Helper()
	await(term.t, fmt.Sprintf("a restore point with %d offsets of %s", records, topic), func(context.Context) error {
		p = term.newest(topic)
		return unless(p.records >= records, "the newest is %+v", p)
	})
	return p
}

// moment returns a time for --at, and returns only when that time has passed.
func moment() string {
	at := time.Now().Truncate(time.Second).Add(time.Second)
	time.Sleep(time.Until(at))
	return at.UTC().Format(time.RFC3339)
}

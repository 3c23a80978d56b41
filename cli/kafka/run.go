package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

// release is the Kafka whose tools these are like.
const release = "4.4.0"

// tool is one of Kafka's.
type tool struct {
	name string
	// does says it in a few words, for a list of commands.
	does string
	// about is what it says before its options.
	about   string
	options []option
	run     func(ctx context.Context, c *call) error
	// failed prints an error as this tool does, and returns the exit code.
	failed func(c *call, err error) int
	// commands are what the tool does, where it takes a word for that.
	commands []command
	// argparse says that a tool without commands reads its options as those with commands do.
	argparse bool
	// writes says that every call changes the cluster, also without one of changingOptions.
	writes bool
}

// call is one call of a tool.
type call struct {
	*cli.Session
	*options
	tool *tool
	args []string
	// command is the one that was chosen, of a tool that has some.
	command string
	// incomplete says that some of the work failed while the tool went on. It then ends with 1.
	incomplete atomic.Bool
	// began is the time that --by-duration counts from, for all groups alike.
	began time.Time
	// planned is the content of --from-file, once it was read.
	planned plan
	// adminProperties are those with which admin has connected. --command-config may be a pipe, which can be read only once.
	adminProperties cli.Properties
}

// complain reports a part of the work that failed.
func (c *call) complain(format string, args ...any) {
	c.incomplete.Store(true)
	fmt.Fprintf(c.Err, format+"\n", args...)
}

// quit ends a call with one line on why.
func (c *call) quit(format string, args ...any) error {
	c.complain(format, args...)
	return status(1)
}

// tools are all there are, those that people use most first.
func tools() []*tool {
	return []*tool{
		&topicsTool, &configsTool, &producerTool, &consumerTool, &groupsTool, &storageTool, &apiVersionsTool,
		&aclsTool, &offsetsTool, &deleteRecordsTool, &clusterTool, &quorumTool, &clientMetricsTool,
		&reassignTool, &electionTool, &logDirsTool, &featuresTool, &dumpLogTool,
		&transactionsTool, &allGroupsTool, &shareGroupsTool, &streamsGroupsTool, &tokensTool, &shareConsumerTool,
		&producerPerfTool, &consumerPerfTool, &latencyTool, &verifiableProducerTool, &verifiableConsumerTool, &replicaVerificationTool,
	}
}

// Names are the names of the tools.
func Names() []string {
	var names []string
	for _, t := range tools() {
		names = append(names, t.name)
	}
	return names
}

// About says in a line what a tool does.
func About(name string) string { return find(name).does }

// Called is the tool that a program's path names, such as /opt/kafka/bin/kafka-topics.sh;
// "" for none.
func Called(program string) string {
	name := strings.TrimSuffix(filepath.Base(program), ".sh")
	if find(name) == nil {
		return ""
	}
	return name
}

func find(name string) *tool {
	all := tools()
	i := slices.IndexFunc(all, func(t *tool) bool { return t.name == name })
	if i < 0 {
		return nil
	}
	return all[i]
}

// usageError ends a call with a message and the list of options.
type usageError struct{ text string }

func (e *usageError) Error() string { return e.text }

func misused(format string, args ...any) error { return &usageError{fmt.Sprintf(format, args...)} }

// status ends a call for which everything has been printed.
type status int

func (s status) Error() string { return fmt.Sprintf("status %d", int(s)) }

// Run runs a tool to its end and returns its exit code.
func Run(ctx context.Context, s *cli.Session, name string, args []string) int {
	t := find(name)
	c := &call{Session: new(*s), tool: t, args: args, began: time.Now()}
	if !s.Interactive() {
		c.Out = &watchedOutput{to: s.Out, call: c}
	}
	c.Unreachable = func(node int32, address string) {
		c.log("WARN", "org.apache.kafka.clients.NetworkClient", fmt.Sprintf("Connection to node %d (%s) could not be established. Node may not be available.", node, address))
	}
	err := c.begin()
	if err == nil {
		err = t.run(ctx, c)
	}
	var (
		usage *usageError
		wrong *commandError
		code  status
	)
	switch {
	case err == nil && c.incomplete.Load():
		return 1
	case err == nil, cli.OutputClosed(err):
		return 0
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return 1
	case errors.As(err, &wrong):
		fmt.Fprintln(c.Err, wrong)
		return 1
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &usage):
		fmt.Fprintf(c.Err, "%s\n%s", usage.text, c.usage())
		return 1
	}
	return t.failed(c, err)
}

// watchedOutput fails the call when its output is lost, as a saved plan on a full disk would be.
type watchedOutput struct {
	to   io.Writer
	call *call
	told sync.Once
}

func (w *watchedOutput) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	if err != nil && !cli.OutputClosed(err) {
		w.told.Do(func() { w.call.complain("Error: %v", err) })
	}
	return n, err
}

// begin reads the options and answers --help and --version.
func (c *call) begin() error {
	var err error
	if c.tool.commands != nil || c.tool.argparse {
		if c.command, c.options, err = c.parseCommands(); err == nil && c.options == nil {
			return status(0)
		}
		return err
	}
	c.options, err = parseOptions(c.tool.options, c.args)
	switch {
	case err != nil:
		return err
	case c.count == 0 || c.has("help"):
		return misused("%s", c.tool.about)
	case c.has("version"):
		fmt.Fprintln(c.Out, release)
		return status(0)
	}
	if err := c.checkUnused(c.tool.writes); err != nil {
		return err
	}
	c.warnOfUnused()
	return nil
}

// required checks that options are there.
func (c *call) required(names ...string) error {
	for _, name := range names {
		if !c.has(name) {
			return misused("Missing required argument \"[%s]\"", name)
		}
	}
	return nil
}

// excluded checks that options are not there together with one.
func (c *call) excluded(used string, others ...string) error {
	if !c.has(used) {
		return nil
	}
	for _, name := range others {
		if name != used && c.has(name) {
			return misused("Option \"[%s]\" can't be used with option \"[%s]\"", used, name)
		}
	}
	return nil
}

// admin connects as --bootstrap-server and --command-config say. wait bounds the connection and each
// request; 0 means default.api.timeout.ms. end disconnects.
func (c *call) admin(ctx context.Context, wait time.Duration) (_ *cli.Admin, end func(), err error) {
	file, err := c.text("command-config")
	if err != nil {
		return nil, nil, err
	}
	if file == "" && len(c.values["command-config"]) > 0 { // scripts pass a variable that is empty in development
		fmt.Fprintln(c.Err, "warning: --command-config is empty, so the tool connects without TLS and SASL")
	}
	props, err := c.Load(file)
	if err != nil {
		return nil, nil, err
	}
	from := "bootstrap-server"
	if c.has("bootstrap-controller") {
		from = "bootstrap-controller"
	}
	if props["bootstrap.servers"], err = c.text(from); err != nil {
		return nil, nil, err
	}
	if wait == 0 {
		if wait, err = props.Millis("default.api.timeout.ms", time.Minute); err != nil {
			return nil, nil, err
		}
	}
	if props["client.id"] == "" {
		props["client.id"] = "adminclient-1"
	}
	connecting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	client, err := c.Connect(connecting, props, kgo.RetryTimeout(wait))
	if err != nil {
		return nil, nil, err
	}
	c.adminProperties = props
	admin := cli.NewAdmin(client)
	admin.SetRequestTimeout(wait)
	return admin, func() {
		if err := admin.Omissions(); err != nil {
			c.complain("Error: %v", err)
		}
		client.Close()
	}, nil
}

// thrown is an error as Java prints an exception: its class and its text.
func thrown(err error) string {
	if errors.As(err, new(*invalidJSON)) { // the tools have printed the cause in the line before
		return operationFailed + ": " + invalidJSONText
	}
	return class(err) + ": " + message(err)
}

func class(err error) string {
	var (
		rejection *cli.Error
		own       *exception
	)
	switch {
	case errors.As(err, &rejection):
		return rejection.Class()
	case errors.As(err, &own):
		return own.class
	case errors.Is(err, cli.ErrNoAnswer), errors.Is(err, context.DeadlineExceeded):
		return "org.apache.kafka.common.errors.TimeoutException"
	}
	return "org.apache.kafka.common.KafkaException"
}

// message is what an error says, in the broker's words where they are its.
func message(err error) string {
	var rejection *cli.Error
	if errors.As(err, &rejection) {
		return rejection.Message
	}
	return err.Error()
}

// exception is an error that Kafka's tools find by themselves.
type exception struct{ class, text string }

func (e *exception) Error() string { return e.text }

// invalidJSON is Kafka's exception for a JSON file, with the cause that Kafka's tools omit.
type invalidJSON struct{ cause error }

const invalidJSONText = "The input string is not a valid JSON"

func (e *invalidJSON) Error() string { return invalidJSONText + ": " + e.cause.Error() }

// Unwrap gives the error its class.
func (*invalidJSON) Unwrap() error { return &exception{operationFailed, invalidJSONText} }

const illegalArgument = "java.lang.IllegalArgumentException"

func wrongArgument(format string, args ...any) error {
	return &exception{illegalArgument, fmt.Sprintf(format, args...)}
}

// logError writes an error as Kafka's tools log an exception.
func (c *call) logError(class, text, exception string) {
	c.log("ERROR", class, text)
	fmt.Fprintln(c.Err, exception)
}

// log writes a line in the form of Kafka's tools, whose users look for words in it.
func (c *call) log(level, class, text string) {
	fmt.Fprintf(c.Err, "[%s] %s %s (%s)\n", time.Now().Format("2006-01-02 15:04:05,000"), level, text, class)
}

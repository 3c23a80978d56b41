package kafka

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
)

var (
	voterDryRun = option{name: "dry-run", about: "Only print what would be done."}

	addControllerCommand = command{
		name: "add-controller", about: "Add the running controller of --command-config to the quorum.", one: oneServer, options: []option{voterDryRun},
	}
	removeControllerCommand = command{name: "remove-controller", about: "Remove a controller from the quorum.", one: oneServer, options: []option{
		{name: "controller-id", short: "i", value: "id", required: true, about: "Its node id."},
		{name: "controller-directory-id", short: "d", value: "id", required: true, about: "Its directory id, as describe --replication shows it."},
		voterDryRun,
		{name: "unregister", about: "Have the cluster forget its address, too."},
	}}
)

func voterError(format string, args ...any) error {
	return &exception{terse, fmt.Sprintf(format, args...)}
}

func notAController(why string) error {
	return voterError("%s. Is this a valid controller configuration file?", why)
}

func addController(ctx context.Context, c *call) error {
	req, err := voterOfFile(c)
	if err != nil {
		return err
	}
	verb := "DRY RUN of adding"
	if !c.has("dry-run") {
		admin, end, err := c.admin(ctx, 0)
		if err != nil {
			return err
		}
		defer end()
		resp, err := req.RequestWith(ctx, c.controlPlane(admin))
		if err == nil {
			err = cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return executionFailed(err)
		}
		verb = "Added"
	}
	var endpoints []string
	for _, l := range req.Listeners {
		endpoints = append(endpoints, l.Name+"://"+net.JoinHostPort(l.Host, fmt.Sprint(l.Port)))
	}
	fmt.Fprintf(c.Out, "%s controller %d with directory id %s and endpoints: %s\n", verb, req.VoterID, directory(req.VoterDirectoryID), strings.Join(endpoints, ", "))
	return nil
}

// voterOfFile describes the controller whose configuration is --command-config.
func voterOfFile(c *call) (*kmsg.AddRaftVoterRequest, error) {
	if !c.has("command-config") {
		return nil, voterError("You must supply the configuration file of the controller you are adding when using add-controller.")
	}
	file, err := c.text("command-config")
	if err != nil {
		return nil, err
	}
	props, err := c.Load(file)
	if err != nil {
		return nil, err
	}
	id, err := strconv.ParseInt(strings.TrimSpace(props["node.id"]), 10, 32)
	switch {
	case err != nil:
		return nil, notAController("node.id not found in configuration file")
	case id < 0:
		return nil, notAController("node.id was negative in configuration file")
	case !strings.Contains(props["process.roles"], "controller"):
		return nil, notAController("process.roles did not contain 'controller' in configuration file")
	}
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.VoterID, req.TimeoutMillis = int32(id), 30_000
	if req.VoterDirectoryID, err = voterDirectory(c, props); err != nil {
		return nil, err
	}
	req.Listeners, err = voterListeners(props)
	return req, err
}

// voterDirectory reads the id of the metadata's directory. gregor's controllers need no format
// and no such id, so a directory without one has the zero id. Kafka's controllers refuse that.
func voterDirectory(c *call, props map[string]string) (id [16]byte, err error) {
	first, _, _ := strings.Cut(props["log.dirs"], ",")
	dir := strings.TrimSpace(cmp.Or(props["metadata.log.dir"], first))
	if dir == "" {
		return id, notAController("Neither metadata.log.dir nor log.dirs were found")
	}
	if meta, err := c.Properties(filepath.Join(dir, "meta.properties")); err == nil && meta["directory.id"] != "" {
		return parseDirectoryID(meta["directory.id"])
	}
	return id, nil
}

func parseDirectoryID(text string) (id [16]byte, err error) {
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "= "))
	if err != nil || len(b) != len(id) {
		return id, fmt.Errorf("%q is not 16 bytes in base64", text)
	}
	return [16]byte(b), nil
}

func voterListeners(props map[string]string) (listeners []kmsg.AddRaftVoterRequestListener, _ error) {
	if props["controller.listener.names"] == "" {
		return nil, notAController("controller.listener.names was not found")
	}
	addresses := map[string]string{}
	for listener := range strings.SplitSeq(props["listeners"]+","+props["advertised.listeners"], ",") {
		name, address, _ := strings.Cut(strings.TrimSpace(listener), "://")
		addresses[strings.ToUpper(name)] = address
	}
	for name := range strings.SplitSeq(strings.ToUpper(props["controller.listener.names"]), ",") {
		name = strings.TrimSpace(name)
		host, text, err1 := net.SplitHostPort(addresses[name])
		port, err2 := strconv.ParseUint(text, 10, 16)
		if err1 != nil || err2 != nil {
			return nil, voterError("Cannot find information about controller listener name: %s", name)
		}
		listeners = append(listeners, kmsg.AddRaftVoterRequestListener{Name: name, Host: cmp.Or(host, "localhost"), Port: uint16(port)})
	}
	return listeners, nil
}

func removeController(ctx context.Context, c *call) error {
	req, err := voterOfOptions(c)
	if err != nil {
		return err
	}
	removed := fmt.Sprintf("KRaft controller %d with directory id %s", req.VoterID, directory(req.VoterDirectoryID))
	if c.has("dry-run") {
		fmt.Fprintln(c.Out, "DRY RUN of removing", removed)
		if c.has("unregister") {
			fmt.Fprintln(c.Out, "DRY RUN of unregistering KRaft controller", req.VoterID)
		}
		return nil
	}
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	warnOfBroker(ctx, c, admin, req.VoterID)
	resp, err := req.RequestWith(ctx, c.controlPlane(admin))
	if err != nil {
		return executionFailed(err)
	}
	if err := cli.Refusal(resp.ErrorCode, resp.ErrorMessage); err != nil {
		if c.has("unregister") && (resp.ErrorCode == kerr.VoterNotFound.Code || resp.ErrorCode == kerr.UnsupportedVersion.Code) {
			return stillRegistered("remove KRaft voter", req.VoterID, err)
		}
		return executionFailed(err)
	}
	fmt.Fprintln(c.Out, "Removed", removed)
	if !c.has("unregister") {
		return nil
	}
	return unregisterVoter(ctx, c, admin, req.VoterID)
}

// warnOfBroker comes before the removal, which ends the node's whole process. Controllers do not list the brokers, and the removal
// reports a cluster that cannot be reached.
func warnOfBroker(ctx context.Context, c *call, admin *cli.Admin, id int32) {
	const timeout = 5 * time.Second
	if c.has("bootstrap-controller") {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resp, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, admin)
	if err == nil && slices.ContainsFunc(resp.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id }) {
		fmt.Fprintf(c.Err, "warning: node %d is a broker, and a gregor broker stops when its controller is removed. To keep the broker, "+
			"start it again with process.roles=broker and without the controller listener; see docs/controllers.md.\n", id)
	}
}

func voterOfOptions(c *call) (*kmsg.RemoveRaftVoterRequest, error) {
	number, err1 := c.text("controller-id")
	dir, err2 := c.text("controller-directory-id")
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	id, err := strconv.ParseInt(number, 10, 32)
	if err != nil {
		return nil, voterError("argument --controller-id/-i: could not convert '%s' to integer (32 bits)", number)
	}
	if id < 0 {
		return nil, voterError("Invalid negative --controller-id: %d", id)
	}
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID = int32(id)
	if req.VoterDirectoryID, err = parseDirectoryID(dir); err != nil {
		return nil, voterError("Failed to parse --controller-directory-id: %v", err)
	}
	return req, nil
}

// unregisterVoter follows the removal of a voter. The removed node stops, possibly while it handles this request, so the
// request is repeated once, and a registration that is already gone is no error.
func unregisterVoter(ctx context.Context, c *call, admin *cli.Admin, id int32) error {
	err := requestUnregistration(ctx, c, admin, id)
	if err != nil {
		err = requestUnregistration(ctx, c, admin, id)
	}
	if err != nil && !errors.Is(err, kerr.ControllerIDNotRegistered) {
		return stillRegistered("unregister controller", id, err)
	}
	fmt.Fprintln(c.Out, "Unregistered KRaft controller", id)
	return nil
}

func requestUnregistration(ctx context.Context, c *call, admin *cli.Admin, id int32) error {
	req := kmsg.NewPtrUnregisterControllerRequest()
	req.ControllerID = id
	resp, err := req.RequestWith(ctx, c.controlPlane(admin))
	if err != nil {
		return err
	}
	return cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
}

func stillRegistered(failed string, id int32, err error) error {
	return voterError("Failed to %s %d: %s. To unregister the controller from the cluster, run `kafka-cluster.sh unregister-controller --id %[2]d`.", failed, id, message(err))
}

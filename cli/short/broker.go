package short

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
)

// The commands that change a broker set a state and then watch the cluster, so that repeating or interrupting them is harmless.

func newBroker(f *flags) *cobra.Command {
	b := &balancing{flags: f, usesServers: true}
	cmd := &cobra.Command{
		Use: "broker", Short: "List brokers, drain or remove a broker, or put it into maintenance", Args: oneOf, RunE: help,
		Long: "Except for list, these commands set broker.mode, also while the broker is down. You can repeat or interrupt each of them.\n" +
			"gregor balance status lists the brokers and their modes.",
	}
	b.addHTTPFlag(cmd)
	cmd.AddCommand(newBrokerList(f), b.newDrain(), b.newRemove(),
		b.newMode("maintain", metadata.ModeMaintenance, "Move a broker's leaderships away, and keep its replicas while it is down",
			"is in maintenance, and hands over the leaderships that another broker can take"),
		b.newMode("resume", metadata.ModeNormal, "End the maintenance or the drain of a broker", "is in normal service"))
	return cmd
}

// brokerCommand makes a command whose arguments are broker ids.
func (b *balancing) brokerCommand(verb, short string, do func(*brokerTask) error) *cobra.Command {
	return &cobra.Command{
		Use: verb + " BROKER...", Short: short,
		RunE: func(cmd *cobra.Command, args []string) error {
			t := &brokerTask{balancing: b, cmd: cmd, out: cmd.OutOrStdout()}
			for _, arg := range args {
				id, err := strconv.ParseInt(arg, 10, 32)
				if err != nil || id < 0 {
					return fmt.Errorf("%q is no broker id; gregor balance status lists the brokers", arg)
				}
				t.ids = append(t.ids, int32(id))
			}
			if len(args) == 0 {
				return fmt.Errorf("usage: %s", cmd.UseLine())
			}
			slices.Sort(t.ids)
			t.ids = slices.Compact(t.ids)
			if b.output == "json" {
				t.out = b.session.Err
			}
			err := b.admin(cmd, func(_ context.Context, admin *cli.Admin) error {
				t.admin = admin
				if err := do(t); err != nil {
					return errors.New(strings.TrimSpace(err.Error())) // keeps the broker's own message
				}
				return nil
			})
			if err != nil || b.output != "json" {
				return err
			}
			return printJSON(cmd.OutOrStdout(), map[string]any{"command": verb, "brokers": append([]int32{}, t.ids...)})
		},
	}
}

// brokerTask is one run of a command for some brokers.
type brokerTask struct {
	*balancing
	cmd   *cobra.Command
	admin *cli.Admin
	out   io.Writer
	ids   []int32
}

func (b *balancing) newMode(verb string, mode metadata.BrokerMode, short, done string) *cobra.Command {
	return b.brokerCommand(verb, short, func(t *brokerTask) error {
		_, unknown, err := t.registered()
		if err != nil {
			return err
		}
		if len(unknown) > 0 && mode != metadata.ModeNormal { // the mode of an unregistered broker can still be removed
			return errUnknownBrokers(unknown)
		}
		if err := t.replaceMode(t.ids, mode); err != nil {
			return err
		}
		for _, id := range t.ids {
			if slices.Contains(unknown, id) {
				fmt.Fprintf(t.out, "broker %d is not registered, and has no mode\n", id)
			} else {
				fmt.Fprintf(t.out, "broker %d %s\n", id, done)
			}
		}
		return nil
	})
}

func errUnknownBrokers(ids []int32) error {
	return fmt.Errorf("there is no broker %s; gregor balance status lists the brokers", idList(ids))
}

func (t *brokerTask) describeCluster() ([]kmsg.DescribeClusterResponseBroker, error) {
	return registeredBrokers(t.cmd.Context(), t.admin)
}

// registered splits the task's brokers into those that the cluster knows, up or down, and the others.
func (t *brokerTask) registered() (known, unknown []int32, err error) {
	brokers, err := t.describeCluster()
	for _, id := range t.ids {
		if slices.ContainsFunc(brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id }) {
			known = append(known, id)
		} else {
			unknown = append(unknown, id)
		}
	}
	return known, unknown, err
}

// otherBroker returns a broker that is up, and if possible one that the task is not about. The client would send a change of
// a broker's settings to that broker.
func (t *brokerTask) otherBroker() (requests.Client, error) {
	brokers, err := t.describeCluster()
	if err != nil {
		return nil, err
	}
	brokers = slices.DeleteFunc(brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.IsFenced })
	if len(brokers) == 0 {
		return nil, errors.New("no broker is up")
	}
	other := slices.IndexFunc(brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return !slices.Contains(t.ids, b.NodeID) })
	return t.admin.Broker(brokers[max(other, 0)].NodeID), nil
}

// modeTimeout bounds the question for a broker's mode, because a broker that hangs is a reason to change its mode.
const modeTimeout = 2 * time.Second

// modeOf returns "" if the broker does not tell its mode: no other broker describes its configs.
func (t *brokerTask) modeOf(id int32) metadata.BrokerMode {
	ctx, cancel := context.WithTimeout(t.cmd.Context(), modeTimeout)
	defer cancel()
	q := requests.SettingsQuery{Kind: kmsg.ConfigResourceTypeBroker, Keys: []string{metadata.BrokerModeKey}}
	settings, err := q.Of(ctx, t.admin.Broker(id), strconv.Itoa(int(id)))
	if err != nil || len(settings) != 1 || settings[0].Value == nil {
		return ""
	}
	return metadata.BrokerMode(*settings[0].Value)
}

// replaceMode is setMode, and says which drain or maintenance that ends: a broker has only one mode.
func (t *brokerTask) replaceMode(ids []int32, mode metadata.BrokerMode) error {
	other, replaces := map[metadata.BrokerMode]metadata.BrokerMode{
		metadata.ModeDrain: metadata.ModeMaintenance, metadata.ModeMaintenance: metadata.ModeDrain,
	}[mode]
	if !replaces {
		return t.setMode(ids, mode)
	}
	brokers, err := t.describeCluster()
	if err != nil {
		return err
	}
	was := map[int32]metadata.BrokerMode{}
	for _, b := range brokers {
		if !b.IsFenced && slices.Contains(ids, b.NodeID) {
			was[b.NodeID] = t.modeOf(b.NodeID)
		}
	}
	if err := t.setMode(ids, mode); err != nil {
		return err
	}
	for _, id := range ids {
		switch was[id] {
		case other:
			fmt.Fprintf(t.out, "broker %d had broker.mode=%s; its %s has ended\n", id, other, other)
		case "":
			fmt.Fprintf(t.out, "broker %d does not tell its earlier mode; if that was %s, its %s has ended\n", id, other, other)
		}
	}
	return nil
}

func (t *brokerTask) setMode(ids []int32, mode metadata.BrokerMode) error {
	var value *string
	if mode != metadata.ModeNormal {
		value = new(string(mode))
	}
	var all []requests.Alteration
	for _, id := range ids {
		all = append(all, requests.Alteration{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(id)),
			Configs: []requests.SettingChange{requests.Set(metadata.BrokerModeKey, value)},
		})
	}
	broker, err := t.otherBroker()
	if err != nil {
		return err
	}
	changes, err := requests.AlterSettings(t.cmd.Context(), broker, false, all...)
	errs := []error{err}
	for _, c := range changes {
		if c.Err != nil {
			errs = append(errs, fmt.Errorf("broker %s: %s", text.OneLine(c.Name), text.OneLine(c.Err.Error())))
		}
	}
	return errors.Join(errs...)
}

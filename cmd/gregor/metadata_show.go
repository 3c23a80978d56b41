package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/metadata/etcd"
)

func newMetadataStatus() *cobra.Command {
	return readingCommandWith("status", "Show what the metadata holds, and the controllers that keep it", func(cmd *cobra.Command, s backup.Snapshot, members []etcd.Member) error {
		w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
		if err := printContent(w, s); err != nil {
			return err
		}
		if err := printState(w, s); err != nil {
			return err
		}
		printMembers(w, members)
		return w.Flush()
	}, printBucketStatus)
}

func printContent(w io.Writer, s backup.Snapshot) error {
	img, err := metadata.FromKVs(s.KVs, s.Revision)
	if err != nil {
		return err
	}
	var brokers []int32
	for _, b := range img.Brokers() {
		brokers = append(brokers, b.ID)
	}
	_, err = fmt.Fprintf(w, "cluster\t%s\nrevision\t%d\nbrokers\t%v\ntopics\t%d\ncredentials\t%d\nACLs\t%d\n",
		quotedIfOdd(img.ClusterID), s.Revision, brokers, img.TopicCount(), len(img.Scram().IDs()), img.ACLs().Len())
	return err
}

// printState shows what the cluster is waiting for or has stopped doing.
func printState(w io.Writer, s backup.Snapshot) error {
	img, err1 := metadata.FromKVs(s.KVs, s.Revision)
	restore, err2 := metadata.ReadRestore(s.KVs)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	if restore.Pending {
		fmt.Fprintf(w, "restore\tcontroller %d waits for the brokers %v\n", restore.Node, restore.Awaited())
	}
	if img.DeletionPaused() {
		fmt.Fprintln(w, "deletion\tpaused by log.deletion.paused")
	}
	switch b := img.Backup(); {
	case b.Drill:
		fmt.Fprintln(w, "bucket\tnot written: this cluster is a drill")
	case b.Other != "":
		fmt.Fprintf(w, "bucket\tnot written: another cluster wrote the restore point %s\n", quotedIfOdd(b.Other))
	case b.Paused:
		fmt.Fprintln(w, "bucket\tnot written: paused until gregor tier resume")
	case b.Newest != "":
		fmt.Fprintf(w, "restore point\t%s (%s)\n", timeOfPoint(time.UnixMilli(b.TakenMs)), quotedIfOdd(b.Newest))
	}
	return nil
}

func printMembers(w io.Writer, members []etcd.Member) {
	if len(members) > 0 {
		fmt.Fprintln(w, "\nCONTROLLER\tADDRESS\tROLE\tREVISION\tBYTES\tPROBLEMS")
	}
	slices.SortFunc(members, func(a, b etcd.Member) int { return cmp.Or(len(a.Name)-len(b.Name), cmp.Compare(a.Name, b.Name)) })
	for _, m := range members {
		role, state := "voter", fmt.Sprintf("%d\t%d\t%s", m.Revision, m.Bytes, cmp.Or(m.Problems, "-"))
		if m.Learner {
			role = "joining"
		}
		if m.Revision < 0 {
			state = "-\t-\tdoes not respond"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", cmp.Or(m.Name, "?"), m.Address, role, state)
	}
}

func newMetadataShow() *cobra.Command {
	var prefix string
	var keysOnly bool
	cmd := readingCommand("show", "Print the keys of the metadata with their values, without secrets", func(cmd *cobra.Command, s backup.Snapshot, _ []etcd.Member) error {
		w := bufio.NewWriter(cmd.OutOrStdout())
		for _, kv := range s.KVs {
			switch {
			case !strings.HasPrefix(kv.Key, prefix):
			case keysOnly:
				fmt.Fprintln(w, quotedIfOdd(kv.Key))
			default:
				fmt.Fprintf(w, "%s\t%s\n", quotedIfOdd(kv.Key), quotedIfOdd(withoutSecrets(kv)))
			}
		}
		return w.Flush()
	})
	cmd.Flags().StringVar(&prefix, "prefix", "", "only keys that begin with this, such as topics/ or brokers/")
	cmd.Flags().BoolVar(&keysOnly, "keys-only", false, "leave the values out")
	return cmd
}

// quotedIfOdd keeps names that users chose from making lines or steering the terminal.
func quotedIfOdd(text string) string {
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

// withoutSecrets hides credentials, a link's login at its source, and the settings of brokers that may be passwords.
func withoutSecrets(kv metadata.KV) string {
	const hidden = "[hidden]"
	var record struct {
		Configs map[string]string `json:"configs"`
	}
	switch {
	case strings.HasPrefix(kv.Key, "scram/"):
		return hidden
	case strings.HasPrefix(kv.Key, "follow/"):
		var link map[string]json.RawMessage
		if json.Unmarshal(kv.Value, &link) != nil {
			return hidden
		}
		if link["properties"] != nil {
			link["properties"] = json.RawMessage(strconv.Quote(hidden))
		}
		text, _ := json.Marshal(link) // it was JSON just now
		return string(text)
	case !strings.HasPrefix(kv.Key, "configs/brokers/"):
		return string(kv.Value)
	case json.Unmarshal(kv.Value, &record) != nil:
		return hidden
	}
	for name := range record.Configs {
		if k := config.BrokerKeyFor(name); k == nil || k.Sensitive() {
			record.Configs[name] = hidden
		}
	}
	text, err := json.Marshal(record)
	if err != nil {
		return hidden
	}
	return string(text)
}

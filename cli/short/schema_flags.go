package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/schemas"
)

const defaultRegistryPort = "8081"

// registryFlag finds the schema registry for a command.
type registryFlag struct {
	*flags
	address string
}

func addRegistryFlag(f *flags, cmd *cobra.Command) *registryFlag {
	r := &registryFlag{flags: f}
	cmd.PersistentFlags().StringVar(&r.address, "registry", "",
		"the URL of the schema registry; by default "+schemas.URLProperty+", or port "+defaultRegistryPort+" of the first bootstrap server")
	return r
}

func (r *registryFlag) open(ctx context.Context) (*schemas.Registry, error) {
	props, err := r.properties()
	if err != nil {
		return nil, err
	}
	if props[schemas.URLProperty] = cmp.Or(r.address, props[schemas.URLProperty]); props[schemas.URLProperty] != "" {
		return schemas.Open(r.session, props, r.timeout)
	}
	cluster, err := r.clusterID(ctx, props)
	if err != nil {
		return nil, err
	}
	first, _, _ := strings.Cut(props["bootstrap.servers"], ",")
	host, _, _ := net.SplitHostPort(strings.TrimSpace(first[strings.LastIndexByte(first, '/')+1:])) // after PLAINTEXT://
	return schemas.Discover(ctx, r.session, net.JoinHostPort(host, defaultRegistryPort), cluster, r.timeout)
}

// clusterID asks the brokers over a connection of its own.
func (f *flags) clusterID(ctx context.Context, props cli.Properties) (string, error) {
	client, err := f.connect(ctx, props)
	if err != nil {
		return "", err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	cluster, err := cli.NewAdmin(client).BrokerMetadata(ctx)
	return cluster.Cluster, cli.Refused(err)
}

func parseVersion(text string) (int, error) {
	if text == "" || text == "latest" {
		return schemas.Latest, nil
	}
	version, err := strconv.Atoi(text)
	if err != nil || version < 1 {
		return 0, fmt.Errorf("a version is a number from 1 on, or latest, not %q", text)
	}
	return version, nil
}

// schemaFlags say how consume decodes records, and how produce encodes them.
type schemaFlags struct {
	registry                *registryFlag
	protoFiles, importPaths []string
	key, value              partFlags
	encode, ignoreRules     bool
	rawKeys                 bool
	copyFrom, declared      string
}

// partFlags choose the schema of keys or of values.
type partFlags struct {
	part                      schemas.Part
	subject, version, message string
}

func (s *schemaFlags) parts() []*partFlags { return []*partFlags{&s.key, &s.value} }

func addSchemaFlags(f *flags, cmd *cobra.Command) *schemaFlags {
	s := &schemaFlags{registry: addRegistryFlag(f, cmd), key: partFlags{part: schemas.Key}, value: partFlags{part: schemas.Value}}
	cmd.Flags().StringArrayVar(&s.protoFiles, "proto", nil, "a .proto file, for Protobuf without a registry; may be repeated")
	cmd.Flags().StringArrayVarP(&s.importPaths, "proto-path", "I", nil, "a directory with the imports of --proto; may be repeated")
	for _, p := range s.parts() {
		cmd.Flags().StringVar(&p.message, string(p.part)+"-message", "", fmt.Sprintf("the Protobuf message of the %ss", p.part))
	}
	return s
}

const declaredHelp = "the parts that have a schema: key, value, both or none; by default those with the subject TOPIC-key or TOPIC-value at the source"

func (s *schemaFlags) addEncodingFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&s.encode, "encode", "e", false, "encode JSON with the schema of the subject TOPIC-value, and of TOPIC-key if that exists")
	cmd.Flags().StringVar(&s.copyFrom, "copy-schemas-from", "", "with --input json, copy each record's schemas from this named cluster or registry URL, and replace their ids")
	_ = cmd.RegisterFlagCompletionFunc("copy-schemas-from", nameSource(clusterNames).complete) // the option exists
	cmd.Flags().StringVar(&s.declared, "schemas", "", "with --copy-schemas-from, "+declaredHelp)
	cmd.Flags().BoolVar(&s.rawKeys, "raw-keys", false, "the keys have no schema: keep their bytes, even if they begin like a schema id")
	cmd.Flags().BoolVar(&s.ignoreRules, "ignore-rules", false, "encode although the schema has rules, such as encryption, which this command does not run")
	for _, p := range s.parts() {
		cmd.Flags().StringVar(&p.subject, string(p.part)+"-subject", "", fmt.Sprintf("encode the %ss with this subject", p.part))
		cmd.Flags().StringVar(&p.version, string(p.part)+"-version", "", fmt.Sprintf("encode the %ss with this version instead of the latest", p.part))
	}
}

// messages are those of --proto. The files are for the values, unless only the keys have a message.
func (s *schemaFlags) messages() (map[schemas.Part]*schemas.Message, error) {
	if len(s.protoFiles) == 0 {
		if len(s.importPaths) > 0 {
			return nil, errors.New("-I needs --proto")
		}
		return nil, nil
	}
	all, err := schemas.LoadProto(s.protoFiles, s.importPaths)
	if err != nil {
		return nil, err
	}
	chosen := map[schemas.Part]*schemas.Message{}
	for _, p := range s.parts() {
		if p.message != "" || p.part == schemas.Value && s.key.message == "" {
			if chosen[p.part], err = all.Find(p.message); err != nil {
				return nil, fmt.Errorf("--%s-message: %w", p.part, err)
			}
		}
	}
	return chosen, nil
}

// decoder returns nil if nothing is to be decoded.
func (s *schemaFlags) decoder(ctx context.Context, byRegistry bool) (*schemas.Decoder, error) {
	messages, err := s.messages()
	if err == nil && messages == nil && s.key.message+s.value.message != "" {
		err = errors.New("--key-message and --value-message need --proto; with a registry, each record names its message")
	}
	if err != nil || messages == nil && !byRegistry {
		return nil, err
	}
	d := &schemas.Decoder{Messages: messages}
	if byRegistry {
		d.Registry = s.lazyRegistry(ctx)
	}
	return d, nil
}

func (s *schemaFlags) lazyRegistry(ctx context.Context) func() (*schemas.Registry, error) {
	return sync.OnceValues(func() (*schemas.Registry, error) { return s.registry.open(ctx) })
}

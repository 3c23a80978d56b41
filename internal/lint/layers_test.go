package lint

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/gregor-broker/gregor"

// THINK HARD ABOUT THE LAYERING BEFORE CHANGING THIS TABLE.
//
// Arrows point down only: a package may import of ours what its row names and
// of others' what its row names. Whoever needs an interface declares it, and
// upward news is a callback that never blocks.
//
// The top-level directory internal is the lowest layer: its packages import nothing of ours from outside of it, and
// every package that is not pure may import them without an entry in its row.
var layers = map[string]layer{
	"auth":     {},
	"protocol": {ours: []string{"protocol/internal/gunzip"}, third: []string{kmsg, kerr, klauspost, lz4}},
	// The fast path of the gzip codec.
	"protocol/internal/gunzip": {},
	// The program that writes protocol/schema_gen.go.
	"protocol/internal/gen": {},
	"storage/vfs":           {third: []string{xsys}},
	"config":                {},
	"config/...":            {ours: []string{"config", "config/..."}},
	"config/dynamic":        {ours: []string{"config", "metadata"}, third: []string{kerr, zerolog}},
	"metadata":              {third: []string{kerr}},
	"metadata/storetest": {
		ours: []string{"metadata"}, third: []string{goleak, rapid},
	},
	"metadata/memstore":          {ours: []string{"metadata"}},
	"metadata/backup":            {ours: []string{"metadata"}},
	"metadata/balance":           {ours: []string{"metadata"}},
	"metadata/etcd":              {ours: []string{"metadata"}, third: []string{zerolog}},
	"metadata/etcdstore":         {ours: []string{"metadata", "metadata/etcd"}, third: append([]string{zerolog}, etcd...)},
	"metadata/etcdembed":         {ours: []string{"metadata", "metadata/etcd", "metadata/etcdstore", "storage/vfs"}, third: append([]string{zerolog, "google.golang.org/protobuf"}, etcd...)},
	"storage":                    {ours: []string{"protocol", "storage/vfs"}, third: []string{kerr, zerolog, xsys}},
	"storage/...":                {ours: []string{"protocol", "storage", "storage/vfs"}, third: []string{kerr, zerolog, datadriven}},
	"broker/peer":                {ours: []string{"broker/internal/relay", "protocol", "replication"}, third: []string{kmsg, kerr}},
	"link/source":                {ours: []string{"broker/peer", "broker/secure", "metadata", "protocol", "replication"}, third: []string{kmsg, kerr, zerolog}},
	"metadata/controller":        {ours: []string{"protocol", "metadata"}, third: []string{kerr, zerolog}},
	"replication":                {ours: []string{"protocol", "storage", "metadata", "config"}, third: []string{kerr, zerolog, xsync}},
	"coordinator/runtime":        {ours: []string{"protocol"}, third: []string{kerr, zerolog}},
	"coordinator/group":          {ours: []string{"coordinator/records", "coordinator/runtime", "coordinator/group/assignor", "coordinator/group/streams", "metadata", "protocol"}, third: []string{kmsg, kerr, kbin}},
	"coordinator/group/assignor": {},
	"coordinator/group/streams":  {ours: []string{"coordinator/records", "metadata"}, third: []string{kmsg, kerr, kbin}},
	"coordinator/txn":            {ours: []string{"coordinator/runtime", "metadata", "protocol"}, third: []string{kmsg, kerr}},
	"coordinator/records":        {third: []string{kbin}},
	"coordinator/logstate":       {ours: []string{"coordinator/records", "coordinator/share/sharepartition", "metadata", "protocol"}, third: []string{kmsg, kbin}},
	"coordinator/adopt": {
		ours: []string{"coordinator/group", "coordinator/logstate", "coordinator/runtime", "coordinator/share", "coordinator/share/persister", "metadata"},
	},
	"coordinator/records/...": {},
	"coordinator/txn/driver": {
		ours:  []string{"coordinator/runtime", "coordinator/group", "coordinator/txn", "metadata", "protocol", "replication", "storage"},
		third: []string{kmsg, kerr, zerolog},
	},
	"broker/faults":                    {third: []string{kmsg, kerr}},
	"coordinator/share":                {ours: []string{"coordinator/records", "coordinator/runtime", "metadata"}, third: []string{kerr, kbin}},
	"coordinator/share/persister":      {ours: []string{"coordinator/runtime", "coordinator/share", "metadata"}, third: []string{kmsg, kerr}},
	"coordinator/share/sharepartition": {third: []string{kerr}},
	"coordinator/share/sharepartition/deadletter": {
		ours:  []string{"coordinator/share", "metadata", "protocol", "replication", "coordinator/share/sharepartition", "coordinator/share/sharepartition/failures", "storage"},
		third: []string{kmsg, kerr, zerolog},
	},
	"coordinator/share/sharepartition/failures": {ours: []string{"coordinator/share", "coordinator/share/sharepartition"}, third: []string{zerolog}},
	"coordinator/share/sharepartition/leader": {
		ours:  []string{"coordinator/share", "metadata", "protocol", "replication", "coordinator/share/sharepartition", "coordinator/share/sharepartition/failures", "storage"},
		third: []string{kerr, zerolog},
	},
	"schema/rest": {
		ours: []string{"schema/schemacheck", "auth", "protocol", "broker/access", "broker/webaccess", "coordinator/runtime", "metadata", "schema/registry", "schema/decode"}, third: []string{kerr, zerolog},
	},
	"schema/registry":   {},
	"schema/avro":       {ours: []string{"schema/schemacheck", "schema/registry", "schema/decimal", "schema/internal/jsontree"}, third: []string{twmbAvro}},
	"broker/access":     {ours: []string{"auth", "config", "internal/apiname", "metadata"}, third: []string{zerolog}},
	"broker/webaccess":  {ours: []string{"auth", "broker/access", "broker/secure", "metadata"}},
	"console/curves":    {},
	"broker/lag":        {ours: []string{"auth", "broker/adminhttp", "metadata", "metadata/service", "protocol", "replication", "storage"}, third: []string{kerr}},
	"schema/decimal":    {},
	"schema/decode":     {ours: []string{"schema/registry"}},
	"schema/jsonschema": {ours: []string{"schema/schemacheck", "schema/registry", "schema/jsonschema/internal/jsoncheck", "schema/internal/jsontree"}, third: []string{santhosh, xtext}},
	"schema/protobuf":   {ours: []string{"schema/schemacheck", "schema/registry", "schema/decimal"}, third: []string{protocompile, protobuf}},

	// Schema validation.
	"schema/internal/jsontree":             {third: []string{jsontext}},
	"schema/schemacheck":                   {third: []string{jsontext}},
	"schema/jsonschema/internal/jsoncheck": {ours: []string{"schema/schemacheck"}, third: []string{santhosh, jsontext}},
	"schema/validation": {
		ours:  []string{"schema/schemacheck", "broker/access", "broker/handler", "config", "metadata", "protocol", "storage", "schema/registry", "schema/decode"},
		third: []string{kerr, zerolog},
	},

	"broker/telemetry": {
		ours:  []string{"config", "metadata", "protocol"},
		third: []string{kerr, zerolog, prometheus, promModel, protobuf, xnet},
	},
	"broker/internal/nodeauth": {ours: []string{"broker/access", "metadata"}},
	"broker/internal/relay":    {ours: []string{"storage/remote"}, third: []string{zerolog, prometheus}},
	"broker/internal/wire":     {ours: []string{"storage"}, third: []string{kerr}},
	"broker/internal/leaders":  {ours: []string{"metadata", "replication"}, third: []string{kerr}},
	"broker/internal/denial":   {ours: []string{"broker/faults"}, third: []string{kmsg, kerr}},
	"broker/failures":          {ours: []string{"metadata"}, third: []string{kmsg, kerr}},
	"broker/fetching": {
		ours:  []string{"broker/access", "broker/internal/...", "metadata", "protocol", "replication", "storage"},
		third: []string{kmsg, kerr, zerolog},
	},
	"broker/handler": {
		ours: []string{
			"broker/failures", "broker/fetching", "broker/internal/...",
			"broker/access", "broker/faults", "protocol", "metadata", "replication", "storage", "storage/vfs", "config", "auth",
			"coordinator/runtime", "coordinator/group", "coordinator/group/streams", "coordinator/txn", "coordinator/txn/driver",
			"coordinator/share", "coordinator/share/persister", "coordinator/share/sharepartition", "coordinator/share/sharepartition/leader", "broker/telemetry",
		},
		third: []string{kmsg, kerr, zerolog},
	},
	"broker/secure": {
		ours:  []string{"auth", "config", "protocol"},
		third: []string{"github.com/twmb/franz-go/pkg/sasl", kmsg, kerr, zerolog, prometheus, pkcs8, pkcs12, jose},
	},
	"cli": {
		ours:  []string{"doctor/diagnosis", "admin/outcome", "admin/aclcheck", "admin/requests", "protocol", "auth", "broker/secure", "config", "cli/internal/reason"},
		third: []string{"golang.org/x/term", "github.com/twmb/franz-go/pkg/sasl", kgo, kadm, kmsg, kerr},
	},
	"cli/short": {
		ours:  []string{"doctor/diagnosis", "admin/recordjson", "admin/outcome", "admin/offsetreset", "admin/grouplag", "admin/aclcheck", "cli", "cli/internal/clusters", "cli/internal/reason", "admin/requests", "cli/internal/reset", "cli/internal/schemas", "broker/access", "broker/lag", "link/source", "coordinator/records", "metadata", "metadata/balance", "link/follow", "protocol", "backup"},
		third: []string{kgo, kadm, kmsg, kerr, cobra, sr, xsys, xtext, "golang.org/x/term"},
	},
	"cli/internal/clusters": {ours: []string{"cli/internal/jsonfile", "storage/vfs"}},
	"cli/internal/schemas": {
		ours:  []string{"admin/recordjson", "auth", "broker/secure", "cli", "cli/internal/jsonfile", "schema/registry", "schema/avro", "schema/decode", "schema/jsonschema", "schema/protobuf"},
		third: []string{sr, protocompile},
	},
	"cli/...": {
		ours:  []string{"admin/outcome", "admin/offsetreset", "admin/aclcheck", "auth", "cli", "cli/internal/jsonfile", "admin/requests", "cli/internal/reset", "coordinator/records", "metadata", "protocol"},
		third: []string{kgo, kadm, kmsg, kerr, cobra},
	},
	"broker": {
		ours:  []string{"protocol", "broker/handler", "broker/secure", "auth", "metadata", "storage", "storage/vfs", "config"},
		third: []string{kmsg, kerr, zerolog, xsys, prometheus},
	},
	"console":            {ours: []string{"doctor/diagnosis", "admin/recordjson", "admin/outcome", "admin/offsetreset", "admin/grouplag", "admin/aclcheck", "admin/requests", "broker/failures", "broker/lag", "broker/peer", "link/follow", "console/curves", "config", "coordinator/records", "auth", "metadata", "metadata/balance", "protocol", "schema/registry", "schema/decimal", "schema/decode", "schema/schemacheck"}, third: []string{kmsg, kerr, kbin, humanize, udiff, jsontext}},
	"node":               {all: true},
	"link/follow":        {ours: []string{"coordinator/logstate", "link/forward", "metadata/service", "broker/handler", "link/source", "config", "config/dynamic", "metadata", "protocol", "replication", "storage"}, third: []string{kerr, zerolog}},
	"metrics/kafkanames": {ours: []string{"broker/lag", "coordinator/group", "metadata", "backup", "broker/census", "replication", "replication/tier", "storage"}, third: []string{prometheus}},
	"metadata/kraft":     {ours: []string{"metadata", "protocol"}, third: []string{kbin}},
	"migrate":            {ours: []string{"migrate/internal/transfer", "config", "metadata/kraft", "metadata", "node", "storage", "storage/vfs"}},
	"brokertest":         {ours: []string{"brokertest/launcher", "config", "broker/faults"}, third: []string{zerolog, kmsg}},
	"cmd/gregor":         {all: true},
	"internal/apiname":   {third: []string{kmsg}},
	"internal/certify":   {},
	"broker/internal/sharestate": {
		ours: []string{"coordinator/group", "coordinator/runtime", "coordinator/share", "coordinator/share/persister", "metadata"}, third: []string{kerr},
	},
	"internal/lint": {},
	"release/dist":  {},

	// The launcher of test brokers stands above node.
	"brokertest/launcher": {all: true},
	"node/hooks":          {},

	// The manual. Only cmd/gregor links its pages and their renderer.
	"docs":                         {},
	"cmd/gregor/internal/firstgc":  {},
	"cmd/gregor/internal/markdown": {ours: []string{"docs"}, third: []string{goldmark}},

	// gregor export.
	"migrate/export": {
		ours:  []string{"cmd/internal/...", "config", "config/dynamic", "coordinator/logstate", "metadata/kraft", "metadata", "metadata/backup", "node", "protocol", "storage", "storage/vfs"},
		third: []string{zerolog},
	},
	"migrate/export/etcdlog":      {third: append([]string{"google.golang.org/protobuf"}, etcd...)},
	"migrate/export/coordinators": {ours: []string{"coordinator/logstate", "coordinator/records", "coordinator/share", "coordinator/txn", "metadata"}, third: []string{kmsg}},
	"migrate/export/properties":   {ours: []string{"auth", "broker/secure", "migrate/internal/transfer", "config", "metadata"}},
	"migrate/internal/transfer":   {ours: []string{"config"}, third: []string{xsys}},

	// The bucket. Only cmd/gregor links the S3 driver.
	"storage/remote":             {ours: []string{"storage/vfs"}},
	"storage/remote/storetest":   {ours: []string{"storage/remote"}},
	"storage/remote/s3":          {ours: []string{"storage/remote"}, third: []string{minio, "gopkg.in/ini.v1"}},
	"storage/remote/azblob":      {ours: []string{"storage/remote"}, third: []string{azure}},
	"storage/remote/bucketcheck": {ours: []string{"storage/remote"}},
	"replication/tier": {
		ours:  []string{"config", "metadata", "protocol", "replication", "replication/tier/object", "storage", "storage/remote"},
		third: []string{kerr, zerolog},
	},
	"replication/tier/object": {ours: []string{"metadata", "protocol", "storage", "storage/remote"}, third: []string{kerr}},

	"doctor/diagnosis":       {},
	"internal/clients":       {third: []string{kmsg}},
	"internal/manual":        {},
	"admin/grouplag":         {third: []string{kmsg}},
	"internal/text":          {third: []string{xtext, humanize}},
	"internal/textfile":      {},
	"internal/family":        {},
	"internal/incident":      {third: []string{zerolog}},
	"internal/loglimit":      {third: []string{zerolog}},
	"internal/rpc":           {third: []string{kerr, xsys}},
	"internal/compaction":    {ours: []string{"internal/tagged"}},
	"internal/delayed":       {ours: []string{"internal/tagged"}, third: []string{kmsg}},
	"internal/tagged":        {},
	"internal/uploadbody":    {},
	"admin/aclcheck":         {third: []string{kmsg}},
	"internal/admincall":     {},
	"internal/filemode":      {},
	"internal/firststart":    {},
	"internal/keptport":      {},
	"internal/defaultport":   {},
	"internal/neterr":        {third: []string{xsys}},
	"internal/overlap":       {third: []string{xsync}},
	"internal/background":    {},
	"internal/diskwatch":     {},
	"internal/backoff":       {},
	"admin/requests":         {ours: []string{"admin/aclcheck", "admin/grouplag", "admin/outcome", "auth", "metadata", "protocol"}, third: []string{kerr, kmsg}},
	"admin/outcome":          {third: []string{kerr}},
	"admin/offsetreset":      {ours: []string{"protocol"}},
	"admin/recordjson":       {third: []string{"github.com/go-json-experiment/json"}},
	"internal/histogram":     {},
	"internal/ratewindow":    {},
	"internal/pace":          {},
	"internal/timeleft":      {},
	"internal/topicrule":     {},
	"internal/usergroup":     {},
	"internal/tokensource":   {third: []string{"golang.org/x/oauth2", "github.com/twmb/franz-go/pkg/sasl"}},
	"internal/turns":         {},
	"node/internal/nodeauth": {ours: []string{"auth", "broker/access", "broker/secure", "config", "metadata"}, third: []string{zerolog}},

	// The features, and the parts of node.
	"metadata/retry":               {ours: []string{"metadata"}},
	"node/internal/reversedial":    {ours: []string{"broker/secure", "metadata", "node/internal/controllerport", "protocol"}, third: []string{kmsg, zerolog}},
	"node/internal/controllerport": {ours: []string{"auth", "broker/handler", "broker/secure", "protocol"}, third: []string{kmsg}},
	"metrics": {
		ours: []string{
			"broker/access", "broker/handler", "metadata/service",
			"coordinator/group", "coordinator/runtime", "coordinator/share", "coordinator/share/persister", "coordinator/share/sharepartition/deadletter", "coordinator/txn",
			"coordinator/share/sharepartition/failures", "metadata", "replication", "replication/tier", "storage", "schema/rest",
		},
		third: []string{prometheus},
	},
	"node/internal/liveness":  {ours: []string{"metadata/service", "metadata", "metadata/controller"}, third: []string{prometheus, kerr, kmsg, zerolog}},
	"node/internal/refresh":   {ours: []string{"metadata"}, third: []string{zerolog}},
	"node/internal/users":     {ours: []string{"auth", "metadata", "metadata/controller", "metadata/retry", "storage/vfs"}, third: []string{zerolog}},
	"node/internal/firstacls": {ours: []string{"admin/aclcheck", "auth", "metadata"}, third: []string{kmsg}},
	"node/internal/shardkeys": {ours: []string{"coordinator/records", "coordinator/share", "metadata", "protocol", "storage"}, third: []string{kbin}},
	"node/internal/topiclist": {},
	"balancer": {
		ours: []string{"auth", "broker/adminhttp", "metadata/service", "replication", "config", "metadata", "metadata/balance", "storage"}, third: []string{prometheus, kerr, zerolog},
	},
	"link/cutover": {
		ours: []string{
			"coordinator/group", "coordinator/runtime", "coordinator/share", "coordinator/share/persister", "coordinator/txn",
			"metadata", "metadata/controller", "link/follow", "coordinator/txn/reconcile", "replication",
		},
		third: []string{kmsg, kerr},
	},
	"backup": {
		ours: []string{
			"auth", "broker/adminhttp", "metadata/service", "config", "coordinator/logstate", "metadata", "metadata/backup", "metadata/retry", "protocol",
			"replication", "replication/tier", "replication/tier/object", "storage", "storage/remote",
		},
		third: []string{prometheus, kmsg, kerr, klauspost, zerolog, xsync},
	},
	"coordinator/txn/reconcile": {
		ours: []string{
			"metadata/service", "coordinator/runtime", "coordinator/txn", "coordinator/txn/driver", "metadata", "protocol",
			"replication", "storage",
		},
		third: []string{prometheus, kerr, zerolog},
	},
	"broker/adminhttp": {
		ours: []string{
			"auth", "broker/webaccess",
			"metadata", "metadata/service",
		},
		third: []string{kerr, zerolog},
	},
	"node/internal/testapi": {
		ours:  []string{"node/hooks", "broker/faults", "metadata", "metadata/controller", "broker/adminhttp", "metadata/service"},
		third: []string{kmsg, kerr, zerolog},
	},
	"metadata/service": {
		ours:  []string{"metadata"},
		third: []string{prometheus},
	},
	"schema/schemastopic": {
		ours: []string{"config", "metadata", "metadata/controller"}, third: []string{kmsg, zerolog},
	},
	"node/internal/metadatalog": {ours: []string{"config", "metadata"}, third: []string{zerolog}},
	"doctor/grouplog": {
		ours: []string{"doctor/diagnosis", "auth", "broker/lag", "coordinator/group", "metadata", "broker/adminhttp", "metadata/service"}, third: []string{kerr, zerolog},
	},
	"doctor": {
		ours: []string{
			"doctor/diagnosis", "admin/grouplag", "auth", "broker/handler", "broker/lag", "config", "config/dynamic", "coordinator/group", "coordinator/runtime", "coordinator/txn", "metadata", "metadata/balance",
			"broker/secure", "broker/adminhttp", "doctor/applications", "broker/census", "doctor/grouplog", "metrics", "metadata/service", "replication", "storage", "storage/vfs", "doctor/holds",
			"coordinator/share/sharepartition/failures",
		},
		third: []string{kerr, kmsg, prometheus, zerolog},
	},
	"doctor/applications": {
		ours:  []string{"auth", "broker/access", "coordinator/group", "coordinator/runtime", "metadata", "broker/adminhttp", "metrics", "metadata/service", "storage"},
		third: []string{kerr},
	},
	"broker/census": {
		ours:  []string{"coordinator/group", "coordinator/runtime", "coordinator/txn", "metadata", "metadata/service", "storage"},
		third: []string{prometheus, zerolog},
	},
	"doctor/progress": {
		ours: []string{"auth", "metadata", "broker/adminhttp", "metadata/service", "replication"}, third: []string{zerolog},
	},
	"doctor/holds": {
		ours: []string{"metadata", "metadata/service", "replication"}, third: []string{prometheus},
	},
	"link/forward": {
		ours:  []string{"broker/handler", "link/source", "metadata", "protocol", "replication", "storage"},
		third: []string{kerr, xsync},
	},
	"link/followhttp": {
		ours:  []string{"auth", "broker/webaccess", "metadata", "link/follow", "broker/adminhttp", "metadata/service", "replication"},
		third: []string{kerr, prometheus},
	},
	"node/internal/datadir":  {ours: []string{"config", "metadata", "metadata/etcd", "metadata/retry", "storage", "storage/vfs"}, third: []string{zerolog}},
	"node/internal/shardlog": {ours: []string{"coordinator/runtime", "protocol", "replication", "storage"}},
}

// unboundPrefixes are trees of programs for measuring and trying, which stand
// beside the broker: they may import everything and nothing imports them.
var unboundPrefixes = []string{"bench", "compat-tests", "sim", "tests/kit", "tests/kit/testutil"}

// pure packages hold decisions only. What happens at what time, in what order
// and on which goroutine is their caller's, so a test can play every schedule.
var pure = []string{"auth", "internal/compaction", "internal/delayed", "internal/family", "internal/tagged", "internal/text", "internal/topicrule", "internal/usergroup", "protocol", "protocol/internal/gunzip", "metadata", "metadata/balance", "coordinator/records", "coordinator/group", "coordinator/group/assignor", "coordinator/group/streams", "coordinator/txn", "coordinator/share", "coordinator/share/sharepartition", "metadata/kraft", "schema/registry", "schema/decode", "schema/jsonschema", "schema/protobuf", "schema/schemacheck", "schema/jsonschema/internal/jsoncheck", "schema/internal/jsontree"}

// pureForbidden are the standard packages that a pure package has no use for.
// sync is allowed in protocol for pools of codecs only; see pureExceptions.
var pureForbidden = []string{"net", "os", "sync", "sync/atomic", "math/rand", "math/rand/v2", "os/exec", "io/ioutil", "syscall"}

// pureExceptions names, with the reason, the imports that are allowed all the
// same.
var pureExceptions = map[string][]string{
	// Encoders and decoders are dear to build; a sync.Pool of them is no
	// shared state that a caller could see.
	"protocol": {"sync"},
}

// notLinked may not become part of the broker itself: test doubles and tools.
var notLinked = []string{"github.com/twmb/franz-go/pkg/kfake"}

const (
	kmsg       = "github.com/twmb/franz-go/pkg/kmsg"
	kerr       = "github.com/twmb/franz-go/pkg/kerr"
	sr         = "github.com/twmb/franz-go/pkg/sr"
	kbin       = "github.com/twmb/franz-go/pkg/kbin"
	klauspost  = "github.com/klauspost/compress"
	lz4        = "github.com/pierrec/lz4/v4"
	xsync      = "golang.org/x/sync"
	xsys       = "golang.org/x/sys"
	xnet       = "golang.org/x/net"
	zerolog    = "github.com/rs/zerolog"
	twmbAvro   = "github.com/twmb/avro"
	goleak     = "go.uber.org/goleak"
	rapid      = "pgregory.net/rapid"
	datadriven = "github.com/cockroachdb/datadriven"
	prometheus = "github.com/prometheus/client_golang"
	promModel  = "github.com/prometheus/client_model"
	azure      = "github.com/Azure/azure-sdk-for-go"
	humanize   = "github.com/dustin/go-humanize"
	udiff      = "github.com/aymanbagabas/go-udiff"
	goldmark   = "github.com/yuin/goldmark"
	minio      = "github.com/minio/minio-go/v7"
	jose       = "github.com/go-jose/go-jose/v4"
	pkcs8      = "github.com/youmark/pkcs8"
	pkcs12     = "software.sslmate.com/src/go-pkcs12"
)

// What formats of schemas are read with.
const (
	protocompile = "github.com/bufbuild/protocompile"
	santhosh     = "github.com/santhosh-tekuri/jsonschema/v6"
	jsontext     = "github.com/go-json-experiment/json/jsontext"
	xtext        = "golang.org/x/text"
	protobuf     = "google.golang.org/protobuf"
)

// What commands reach a broker with.
const (
	kgo   = "github.com/twmb/franz-go/pkg/kgo"
	kadm  = "github.com/twmb/franz-go/pkg/kadm"
	cobra = "github.com/spf13/cobra"
)

var etcd = []string{"go.etcd.io/etcd", "go.etcd.io/raft", "go.etcd.io/bbolt", "go.uber.org/zap", "google.golang.org/grpc"}

type layer struct {
	ours  []string
	third []string
	// all allows every import.
	all bool
}

// goPackage is what go list says of one package.
type goPackage struct {
	ImportPath   string
	Dir          string
	Doc          string
	GoFiles      []string
	TestGoFiles  []string
	XTestGoFiles []string
	Imports      []string
	Standard     bool
}

// rel is the path below the module.
func (p goPackage) rel() string {
	return strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
}

func (p goPackage) onlyTests() bool { return len(p.GoFiles) == 0 }

func listPackages(t *testing.T) []goPackage {
	t.Helper()
	if knownPackages != nil {
		return slices.Clone(knownPackages)
	}
	out := goOutput(t, "list", "-json=ImportPath,Dir,Doc,GoFiles,TestGoFiles,XTestGoFiles,Imports,Standard", "./...")
	var pkgs []goPackage
	dec := json.NewDecoder(strings.NewReader(string(out)))
	for {
		var p goPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
	if len(pkgs) < 4 {
		t.Fatalf("go list found only %d packages", len(pkgs))
	}
	knownPackages = slices.Clone(pkgs)
	return pkgs
}

// knownPackages keeps the result of listPackages, whose callers do not run in parallel.
var knownPackages []goPackage

// root is the top of the module.
func root(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestImportsFollowTheLayers(t *testing.T) {
	for _, p := range listPackages(t) {
		if p.onlyTests() {
			continue
		}
		for _, problem := range checkImports(p) {
			t.Error(problem)
		}
	}
}

// checkImports judges one package by the tables above.
func checkImports(p goPackage) []string {
	rel := p.rel()
	if rel == "" {
		return []string{"the module's root holds no package"}
	}
	if above := func(imp string) bool { return under(imp, module) && !under(imp, module+"/internal") }; under(rel, "tests/kit/testutil") && slices.ContainsFunc(p.Imports, above) {
		return []string{rel + " imports a package of the broker; such fixtures belong in tests/kit"}
	}
	if unbound(rel) {
		return nil
	}
	row, ok := rowOf(rel)
	if !ok {
		return []string{rel + ": unknown package; give it a row in the table of layers_test.go and in design/packages.md"}
	}
	var problems []string
	for _, imp := range p.Imports {
		if slices.ContainsFunc(notLinked, func(prefix string) bool { return under(imp, prefix) }) {
			problems = append(problems, rel+" imports "+imp+", which is for tests only")
		}
		switch {
		case row.all:
		case under(imp, module):
			ours := strings.TrimPrefix(imp, module+"/")
			allowed := slices.ContainsFunc(row.ours, func(name string) bool { return matches(name, ours) })
			if under(ours, "internal") {
				allowed = !slices.Contains(pure, rel) || slices.Contains(pure, ours)
			} else if under(rel, "internal") {
				allowed = false
			}
			if !allowed {
				problems = append(problems, rel+" imports "+ours+" against the layering")
			}
		case strings.Contains(strings.SplitN(imp, "/", 2)[0], "."):
			if !slices.ContainsFunc(row.third, func(prefix string) bool { return under(imp, prefix) }) {
				problems = append(problems, rel+" imports "+imp+", which its row does not allow")
			}
		case slices.Contains(pure, rel) && slices.Contains(pureForbidden, imp) && !slices.Contains(pureExceptions[rel], imp):
			problems = append(problems, rel+" is pure and imports "+imp)
		}
		if rest, ok := strings.CutPrefix(imp, module+"/"); ok && unbound(rest) {
			problems = append(problems, rel+" imports "+rest+", which is not part of the broker")
		}
	}
	return problems
}

func rowOf(rel string) (layer, bool) {
	if row, ok := layers[rel]; ok {
		return row, true
	}
	for name, row := range layers {
		if strings.HasSuffix(name, "/...") && matches(name, rel) {
			return row, true
		}
	}
	return layer{}, false
}

// matches reports whether the table's name, which may end in /... for
// everything below, means the package.
func matches(name, rel string) bool {
	if prefix, ok := strings.CutSuffix(name, "/..."); ok {
		return strings.HasPrefix(rel, prefix+"/")
	}
	return name == rel
}

func under(path, prefix string) bool {
	return path == prefix || strings.HasPrefix(path, prefix+"/")
}

func unbound(rel string) bool {
	return slices.ContainsFunc(unboundPrefixes, func(prefix string) bool { return under(rel, prefix) })
}

// TestCheckImportsFindsFaults shows that the judge can say no.
func TestCheckImportsFindsFaults(t *testing.T) {
	for name, tc := range map[string]struct {
		pkg   string
		imp   string
		fault bool
	}{
		"downward":               {"storage", module + "/protocol", false},
		"upward":                 {"protocol", module + "/storage", true},
		"third party":            {"storage", zerolog, false},
		"third party not in row": {"replication", kmsg, true},
		"etcd below the store":   {"metadata/controller", "go.etcd.io/etcd/client/v3", true},
		"etcd in the store":      {"metadata/etcdstore", "go.etcd.io/etcd/client/v3", false},
		"pure with os":           {"metadata", "os", true},
		"pure with sync":         {"metadata", "sync", true},
		"pure with strings":      {"metadata", "strings", false},
		"excepted":               {"protocol", "sync", false},
		"lowest layer":           {"storage", module + "/internal/overlap", false},
		"lowest layer if pure":   {"metadata", module + "/internal/overlap", true},
		"up from lowest layer":   {"internal/overlap", module + "/protocol", true},
		"up from test support":   {"tests/kit/testutil", module + "/storage", true},
		"test support":           {"storage", module + "/tests/kit/testutil", true},
		"unknown package":        {"surprise", "strings", true},
		"bench into the broker":  {"cmd/gregor", module + "/bench/x", true},
	} {
		t.Run(name, func(t *testing.T) {
			got := checkImports(goPackage{ImportPath: module + "/" + tc.pkg, Imports: []string{tc.imp}})
			if (len(got) > 0) != tc.fault {
				t.Fatalf("problems %q, want fault %v", got, tc.fault)
			}
		})
	}
}

func TestEveryPackageSaysWhatItIsFor(t *testing.T) {
	for _, p := range listPackages(t) {
		if p.onlyTests() {
			continue
		}
		if p.Doc == "" {
			t.Errorf("%s has no package comment", p.rel())
		}
	}
}

func TestArchitectureListsEveryPackage(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root(t), "design/packages.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range listPackages(t) {
		if !unbound(p.rel()) && !p.onlyTests() && !strings.Contains(string(page), "\n| `"+p.rel()+"` |") {
			t.Errorf("the table of packages in design/packages.md lacks %s", p.rel())
		}
	}
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/tokensource"
)

// Connect creates a client from Kafka client properties, and waits until a broker
// responds, because commands may run while brokers are starting. The wait ends if a
// broker rejects this client, or if the broker's certificate is not trusted.
func (s *Session) Connect(ctx context.Context, props Properties, more ...kgo.Opt) (*kgo.Client, error) {
	props, err := s.resolve(props) // those of the command line, too
	if err != nil {
		return nil, err
	}
	seeds, err := addresses(props["bootstrap.servers"])
	if err != nil {
		return nil, err
	}
	if props, err = s.withLogin(props); err != nil {
		return nil, err
	}
	security, err := s.securityOptions(ctx, props, more...)
	if err != nil {
		return nil, err
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.WithHooks(&unreachable{session: s, told: map[string]bool{}, reached: map[string]bool{}}, &lostResponses{out: s.Err}),
		kgo.SoftwareNameAndVersion("gregor", "cli"),
		// The first answer comes sooner without pushing telemetry on the way out.
		kgo.DisableClientMetrics(),
	}
	if id := props["client.id"]; id != "" {
		opts = append(opts, kgo.ClientID(id))
	}
	client, err := kgo.NewClient(slices.Concat(opts, security, more)...)
	if err != nil {
		return nil, err
	}
	if err = dropSilentSeeds(ctx, client, seeds); err == nil {
		err = await(ctx, client)
	}
	if err != nil {
		client.Close()
		s.warnOfPlaceholders(props)
		return nil, err
	}
	return client, nil
}

// ErrNoAnswer means that no broker responded in time. Its text is that of Kafka's clients.
var ErrNoAnswer = errors.New("Timed out waiting for a node assignment")

func await(ctx context.Context, client *kgo.Client) error {
	pause := backoff.Backoff{First: 100 * time.Millisecond, Longest: time.Second}
	for {
		err := client.Ping(ctx)
		if err == nil || final(err) {
			return err
		}
		if isController(ctx, client) {
			return nil
		}
		if pause.Wait(ctx) != nil {
			return fmt.Errorf("%w: %w", ErrNoAnswer, err)
		}
	}
}

// isController reports whether the address belongs to a controller. A ping cannot tell, because it sends Metadata, which
// controllers do not serve.
func isController(ctx context.Context, client *kgo.Client) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor", "cli"
	return slices.ContainsFunc(client.SeedBrokers(), func(seed *kgo.Broker) bool {
		resp, err := req.RequestWith(ctx, seed)
		return err == nil && resp.ErrorCode == 0 &&
			!slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == kmsg.Metadata.Int16() })
	})
}

// final says that another attempt will not do better.
func final(err error) bool { return secure.Refused(err) || errors.Is(err, tokensource.ErrNoToken) }

// addresses splits bootstrap.servers.
func addresses(list string) ([]string, error) {
	var out []string
	for address := range strings.SplitSeq(list, ",") {
		address = strings.TrimSpace(address)
		if address == "" {
			continue
		}
		if _, rest, ok := strings.Cut(address, "://"); ok {
			address = rest
		}
		host, port, err := net.SplitHostPort(address)
		if n, bad := strconv.Atoi(port); err != nil || host == "" || bad != nil || n < 0 || n > 65535 {
			return nil, fmt.Errorf("Invalid url in bootstrap.servers: %s", address)
		}
		out = append(out, address)
	}
	if len(out) == 0 {
		return nil, errors.New("No resolvable bootstrap urls given in bootstrap.servers")
	}
	return out, nil
}

// CheckAddresses says what is wrong with a list of host:port.
func CheckAddresses(list string) error {
	_, err := addresses(list)
	return err
}

// unreachable tells the session once of each address that cannot be reached.
type unreachable struct {
	session       *Session
	mu            sync.Mutex
	told, reached map[string]bool
}

var _ kgo.HookBrokerConnect = (*unreachable)(nil)

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (u *unreachable) OnBrokerConnect(meta kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if u.session.Unreachable == nil || errors.Is(err, context.Canceled) || final(err) {
		return
	}
	address := net.JoinHostPort(meta.Host, strconv.Itoa(int(meta.Port)))
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case err == nil:
		u.reached[address] = true
	case u.told[address]:
	case u.reached[address] && u.session.Lost != nil:
		u.told[address] = true
		u.session.Lost(max(meta.NodeID, -1), address)
	default:
		u.told[address] = true
		u.session.Unreachable(max(meta.NodeID, -1), address)
	}
}

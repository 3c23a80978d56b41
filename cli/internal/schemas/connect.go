package schemas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/cli"
)

const propertyPrefix = "schema.registry."

// URLProperty is the client property with the registry's address.
const URLProperty = propertyPrefix + "url"

// RetriesProperty is the client property that says how often a request to the registry is repeated.
const RetriesProperty = "max.retries"

// ParseURLs splits a list of addresses, each HOST:PORT or a URL. Its error never shows a password.
func ParseURLs(list string) (urls []*url.URL, _ error) {
	for address := range strings.SplitSeq(list, ",") {
		if address = strings.TrimSpace(address); !strings.Contains(address, "://") {
			address = "http://" + address
		}
		u, err := url.Parse(address)
		if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || u.RawQuery != "" || u.Fragment != "" {
			return nil, errors.New("the address of a schema registry is HOST:PORT, or a URL such as https://registry:8081")
		}
		u.Path = cmp.Or(u.Path, "/")
		urls = append(urls, u)
	}
	return urls, nil
}

// Open prepares a client for the registry that the user has named in URLProperty. The other properties are those of
// Confluent's serializers. The client uses no proxy and follows no redirect, so credentials reach no other address.
func Open(s *cli.Session, props cli.Properties, timeout time.Duration) (*Registry, error) {
	urls, err := ParseURLs(props[URLProperty])
	if err != nil {
		return nil, err
	}
	opts, err := credentials(props)
	if err != nil {
		return nil, err
	}
	tlsProps := cli.Properties{"security.protocol": "SSL"}
	for key, value := range props {
		if strings.HasPrefix(key, propertyPrefix+"ssl.") {
			tlsProps[strings.TrimPrefix(key, propertyPrefix)] = value
		}
	}
	dialTLS, err := secure.ClientDialer(tlsProps, s.DialContext)
	if err != nil {
		return nil, fmt.Errorf("TLS for the schema registry: %w", err)
	}
	retries, err := props.Number(RetriesProperty, defaultRetries)
	if err != nil {
		return nil, err
	}
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	transport := &failover{addresses: urls, retries: int(retries), client: &http.Client{
		Timeout:       timeout,
		Transport:     &http.Transport{DialContext: s.DialContext, DialTLSContext: dialTLS, DisableKeepAlives: true},
		CheckRedirect: noRedirect,
	}}
	if props[RetriesProperty] == "" { // a user who names a number of retries gets all of them
		transport.retryFor = timeout
	}
	httpClient := &http.Client{Transport: transport, CheckRedirect: noRedirect}
	if len(opts) == 0 { // a password or a static token comes first
		httpClient.Transport = withTokens(transport, props, urls)
	}
	var hosts []string
	for _, u := range urls {
		hosts = append(hosts, u.Host)
	}
	opts = append(opts, sr.URLs(urls[0].Scheme+"://"+urls[0].Host), sr.UserAgent("gregor-cli"), sr.HTTPClient(httpClient))
	client, err := sr.NewClient(opts...)
	return &Registry{client: client, host: strings.Join(hosts, ",")}, err
}

// property returns a property that may have the registry's prefix.
func property(props cli.Properties, key string) string {
	return strings.TrimSpace(cmp.Or(props[propertyPrefix+key], props[key]))
}

func credentials(props cli.Properties) ([]sr.ClientOpt, error) {
	get := func(key string) string { return property(props, key) }
	switch token, userInfo := get("bearer.auth.token"), get("basic.auth.user.info"); {
	case token != "":
		return []sr.ClientOpt{sr.BearerToken(token)}, nil
	case strings.EqualFold(get("basic.auth.credentials.source"), "SASL_INHERIT"):
		entry, err := auth.ParseLoginEntry(props["sasl.jaas.config"])
		if err != nil {
			return nil, fmt.Errorf("SASL_INHERIT needs sasl.jaas.config: %w", err)
		}
		return []sr.ClientOpt{sr.BasicAuth(entry.Option("username"), entry.Option("password"))}, nil
	case userInfo != "":
		user, password, ok := strings.Cut(userInfo, ":")
		if !ok {
			return nil, errors.New("basic.auth.user.info is not of the form user:password")
		}
		return []sr.ClientOpt{sr.BasicAuth(user, password)}, nil
	}
	return nil, nil
}

// Discover tries an address that the user has not named, so it sends no credentials. The registry must say that it belongs
// to the cluster, because the ids of another registry mean other schemas.
func Discover(ctx context.Context, s *cli.Session, address, clusterID string, timeout time.Duration) (*Registry, error) {
	r, err := Open(s, cli.Properties{URLProperty: address, RetriesProperty: "0"}, timeout) // most often, nothing listens there
	if err != nil {
		return nil, err
	}
	var identity struct {
		Scope struct{ Clusters map[string]string }
	}
	const remedy = "name the registry with --registry URL, or with " + URLProperty + " in the client file"
	if r.client.Do(ctx, http.MethodGet, "/v1/metadata/id", nil, &identity) != nil {
		return nil, fmt.Errorf("no schema registry responds at %s without TLS and credentials; %s", address, remedy)
	}
	if identity.Scope.Clusters["kafka-cluster"] != clusterID {
		return nil, fmt.Errorf("the schema registry at %s belongs to another cluster; %s", address, remedy)
	}
	return Open(s, cli.Properties{URLProperty: address}, timeout)
}

package schemas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/cmd/cli"
)

const propertyPrefix = "schema.registry."

// URLProperty is the client property with the registry's address.
const URLProperty = propertyPrefix + "url"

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
		urls = append(urls, u)
	}
	return urls, nil
}

// Open prepares a client for the registry that the user has named in URLProperty. The other properties are those of
// Confluent's serializers. The client uses no proxy and follows no redirect, so credentials reach no other address.
func Open(props cli.Properties, timeout time.Duration) (*Registry, error) {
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
	dialTLS, err := secure.ClientDialer(tlsProps, (&net.Dialer{}).DialContext)
	if err != nil {
		return nil, fmt.Errorf("TLS for the schema registry: %w", err)
	}
	var addresses []string
	for _, u := range urls {
		addresses = append(addresses, u.String())
	}
	client, err := sr.NewClient(append(opts, sr.URLs(addresses...), sr.UserAgent("gregor-cli"), sr.HTTPClient(&http.Client{
		Timeout:       timeout,
		Transport:     &http.Transport{DialTLSContext: dialTLS, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}))...)
	return &Registry{client: client, host: urls[0].Host}, err
}

func credentials(props cli.Properties) ([]sr.ClientOpt, error) {
	get := func(key string) string { return strings.TrimSpace(cmp.Or(props[propertyPrefix+key], props[key])) }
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
func Discover(ctx context.Context, address, clusterID string, timeout time.Duration) (*Registry, error) {
	r, err := Open(cli.Properties{URLProperty: address}, timeout)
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
	return r, nil
}

// explain names the registry in an error of its client, and says what to do.
func (r *Registry) explain(err error) error {
	response, responded := errors.AsType[*sr.ResponseError](err)
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	switch {
	case err == nil:
		return nil
	case secure.Refused(err):
		return fmt.Errorf("the schema registry at %s: %w; its TLS settings begin with %sssl", r.host, err, propertyPrefix)
	case responded && response.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("the schema registry at %s needs valid credentials: name it with --registry, and set basic.auth.user.info=USER:PASSWORD in the client file", r.host)
	case responded && response.ErrorCode == 0: // the body may be a whole web page
		return fmt.Errorf("%s responds with %d %s, and not as a schema registry does", r.host, response.StatusCode, http.StatusText(response.StatusCode))
	}
	return fmt.Errorf("the schema registry at %s: %w", r.host, err)
}

func hasStatus(err error, status int) bool {
	response, ok := errors.AsType[*sr.ResponseError](err)
	return ok && response.StatusCode == status
}

package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// credentialsTimeout limits a request for credentials, which minio-go does not cancel with the call that caused it.
	credentialsTimeout = 10 * time.Second
	// rereadAfter is how long credentials without an expiry are used before their source is read again.
	rereadAfter = time.Minute
	// retryAfter is how long the old credentials are used after a renewal failed.
	retryAfter = 10 * time.Second
	// rejectedAfter is the least time between two renewals while the store denies requests. A missing permission may cause thousands.
	rejectedAfter = 2 * time.Second
)

// identity is the one source of a store's credentials. It never falls back to another source or to anonymous requests, because a
// broker would then use permissions that nobody meant it to have, or report a misleading error.
type identity struct {
	// source names the source in errors.
	source   string
	retrieve func() (credentials.Value, error)
	// bearer means that the session token is sent as a bearer token, and requests are not signed.
	bearer bool

	mu      sync.Mutex
	current credentials.Value
	// askedAt is when the source last responded or failed.
	askedAt, renewAt time.Time
	// previous is kept for redact, because a response may be to a request from before the renewal.
	previous credentials.Value
}

// findIdentity chooses the source. minio-go's IAM provider reads the environment by itself and asks the metadata address as its last
// choice, so it is used only where the environment or the URL makes that choice explicit.
func findIdentity(u remote.URL, region string) (*identity, error) {
	env, aws := os.Getenv, u.Scheme == "s3"
	switch {
	case u.MachineCredentials && !aws:
		return &identity{source: "the metadata server of Google Cloud", retrieve: googleToken, bearer: true}, nil
	case !u.MachineCredentials && (env("AWS_ACCESS_KEY_ID") != "" || env("AWS_SECRET_ACCESS_KEY") != ""):
		if env("AWS_ACCESS_KEY_ID") == "" || env("AWS_SECRET_ACCESS_KEY") == "" {
			return nil, fmt.Errorf("%w: set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", remote.ErrDenied)
		}
		return &identity{source: "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", retrieve: (&credentials.EnvAWS{}).Retrieve}, nil
	case aws && env("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		provider := &credentials.IAM{Endpoint: env("AWS_ENDPOINT_URL_STS"), Region: region, Client: credentialsClient(true)}
		return &identity{source: "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN", retrieve: provider.Retrieve}, nil
	case aws && env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "":
		if u.MachineCredentials {
			return &identity{source: "the task role of ECS", retrieve: (&credentials.IAM{Client: credentialsClient(false)}).Retrieve}, nil
		}
	case aws && env("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return &identity{source: "AWS_CONTAINER_CREDENTIALS_FULL_URI", retrieve: (&credentials.IAM{Client: credentialsClient(false)}).Retrieve}, nil
	case u.MachineCredentials:
		if strings.EqualFold(env("AWS_EC2_METADATA_DISABLED"), "true") {
			return nil, fmt.Errorf("%w: the URL has credentials=machine, but AWS_EC2_METADATA_DISABLED is true", remote.ErrDenied)
		}
		provider := &credentials.IAM{Endpoint: strings.TrimSuffix(env("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/"), Client: credentialsClient(false)}
		return &identity{source: "the instance profile of EC2", retrieve: provider.Retrieve}, nil
	}
	return sharedFile()
}

// sharedFile is the profile AWS_PROFILE in the credentials file of AWS's tools.
func sharedFile() (*identity, error) {
	name := os.Getenv("AWS_SHARED_CREDENTIALS_FILE")
	if name == "" {
		home, err := os.UserHomeDir()
		name = filepath.Join(home, ".aws", "credentials")
		if _, missing := os.Stat(name); err != nil || missing != nil {
			return nil, fmt.Errorf("%w: there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or AWS_SHARED_CREDENTIALS_FILE, "+
				"give the pod an IAM role, or add credentials=machine to the URL to use the identity of the machine", remote.ErrDenied)
		}
	}
	provider := &credentials.FileAWSCredentials{Filename: name, Profile: cmp.Or(os.Getenv("AWS_PROFILE"), "default")}
	return &identity{
		source: fmt.Sprintf("the profile %q in %q", provider.Profile, name),
		retrieve: func() (credentials.Value, error) {
			if value, ok := staticKeys(name, provider.Profile); ok {
				return value, nil
			}
			value, err := provider.RetrieveWithCredContext(&credentials.CredContext{Client: credentialsClient(true)})
			if unreadable := new(fs.PathError); err != nil && !errors.As(err, &unreadable) {
				// The parser's errors quote the line, which may be the secret.
				err = errors.New("the file is malformed, or the profile is missing or incomplete")
			}
			return value, err
		},
	}, nil
}

// staticKeys reads the keys of a profile as botocore does, whatever the case of their names. minio-go knows only lower case, and
// handles all other profiles and all errors.
func staticKeys(file, profile string) (_ credentials.Value, ok bool) {
	parsed, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true}, file)
	if err != nil {
		return credentials.Value{}, false
	}
	key := parsed.Section(profile).Key
	value := credentials.Value{
		AccessKeyID: key("aws_access_key_id").String(), SecretAccessKey: key("aws_secret_access_key").String(),
		SessionToken: key("aws_session_token").String(), SignerType: credentials.SignatureV4,
	}
	return value, value.AccessKeyID != "" && value.SecretAccessKey != ""
}

// credentialsClient returns a client for a source of credentials. The addresses on the machine's own link must not go to a proxy.
func credentialsClient(useProxy bool) *http.Client {
	transport := &http.Transport{DisableKeepAlives: true}
	if useProxy {
		transport.Proxy = http.ProxyFromEnvironment
	}
	return &http.Client{
		Transport: sourceTransport{transport}, Timeout: credentialsTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// sourceTransport reports a source of credentials that is down or busy as errSourceDown. minio-go's errors have no status.
type sourceTransport struct{ next http.RoundTripper }

var errSourceDown = errors.New("the source is unavailable")

// RoundTrip implements http.RoundTripper.
func (t sourceTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err == nil && isTransientStatus(response.StatusCode) {
		_ = response.Body.Close() // the status says all that is needed
		return nil, fmt.Errorf("%w: HTTP %d", errSourceDown, response.StatusCode)
	}
	return response, err
}

// isOutage says that a source has failed to respond, or has asked for a retry. Any other error of a source is a denial.
func isOutage(err error) bool {
	sts, _ := errors.AsType[credentials.ErrorResponse](err)
	return errors.Is(err, errSourceDown) || isTransientCode(sts.STSError.Code) ||
		errors.As(err, new(*net.OpError)) || os.IsTimeout(err)
}

// rejected has the credentials renewed early, because the source may have replaced keys that were revoked.
func (i *identity) rejected() {
	i.mu.Lock()
	defer i.mu.Unlock()
	if early := i.askedAt.Add(rejectedAfter); early.Before(i.renewAt) {
		i.renewAt = early
	}
}

// attach returns the credentials and the transport for minio-go.
func (i *identity) attach(transport http.RoundTripper) (*credentials.Credentials, http.RoundTripper) {
	if i.bearer {
		return credentials.NewStaticV4("", "", ""), &bearerTransport{tokens: credentials.New(i), next: transport}
	}
	return credentials.New(i), transport
}

// IsExpired implements credentials.Provider.
func (i *identity) IsExpired() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return !time.Now().Before(i.renewAt)
}

// RetrieveWithCredContext implements credentials.Provider.
func (i *identity) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return i.Retrieve()
}

// Retrieve implements credentials.Provider. Credentials are renewed after half of their lifetime, so that a source that is down for
// a while fails no request.
func (i *identity) Retrieve() (credentials.Value, error) {
	value, err := i.retrieve()
	for _, part := range []*string{&value.AccessKeyID, &value.SecretAccessKey, &value.SessionToken} {
		*part = strings.TrimRight(*part, "\r\n") // as in a Secret that was made with echo
	}
	if err == nil && (i.bearer && value.SessionToken == "" || !i.bearer && (value.AccessKeyID == "" || value.SecretAccessKey == "")) {
		err = errors.New("the source has no keys")
	}
	if err != nil {
		return i.renewalFailed(err)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.previous, i.current, i.askedAt = i.current, value, time.Now()
	i.renewAt = time.Now().Add(rereadAfter)
	if !value.Expiration.IsZero() {
		i.renewAt = time.Now().Add(time.Until(value.Expiration) / 2)
	}
	return value, nil
}

func (i *identity) renewalFailed(cause error) (credentials.Value, error) {
	failure := &credentialsError{kind: remote.ErrDenied, text: fmt.Sprintf("no credentials from %s: %.300q", i.source, i.redact(cause.Error()))}
	if isOutage(cause) {
		failure.kind = remote.ErrUnavailable
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if time.Until(i.current.Expiration) < retryAfter {
		return credentials.Value{}, failure
	}
	i.askedAt, i.renewAt = time.Now(), time.Now().Add(retryAfter)
	return i.current, nil
}

// redact removes the secrets from a text that a server or a library wrote.
func (i *identity) redact(text string) string {
	i.mu.Lock()
	secrets := []string{i.current.SecretAccessKey, i.current.SessionToken, i.previous.SecretAccessKey, i.previous.SessionToken}
	i.mu.Unlock()
	secrets = append(secrets, os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN"))
	for _, variable := range []string{"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"} {
		if token, err := os.ReadFile(os.Getenv(variable)); err == nil {
			secrets = append(secrets, strings.TrimSpace(string(token)))
		}
	}
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "[hidden]")
		}
	}
	return text
}

// credentialsError says that a request was not sent, because its credentials could not be obtained.
type credentialsError struct {
	kind error
	text string
}

func (e *credentialsError) Error() string { return e.kind.Error() + ": " + e.text }
func (e *credentialsError) Unwrap() error { return e.kind }

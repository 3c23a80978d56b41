package azblob

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/storage/remote"
)

// tokenTimeout leaves a call the time to continue with its old token, or to name the identity service as the cause of its failure.
const tokenTimeout = 10 * time.Second

// connect creates the client with exactly one source of credentials. The SDK's DefaultAzureCredential would fall back from source to
// source, ask the metadata address unbidden, and run other programs.
func (s *store) connect(address, account string, machine bool, transport *http.Transport) (err error) {
	options := &container.ClientOptions{ClientOptions: clientOptions(transport)}
	options.PerCallPolicies = []policy.Policy{beforeRequest(pinVersion), beforeRequest(addStartFrom)}
	var identity azcore.TokenCredential
	switch key, file := os.Getenv("AZURE_STORAGE_KEY"), os.Getenv("AZURE_STORAGE_KEY_FILE"); {
	case key != "" && !machine:
		s.source = "AZURE_STORAGE_KEY"
		return s.connectWithKey(address, account, options, func() ([]byte, error) { return []byte(key), nil })
	case file != "" && !machine:
		s.source = "AZURE_STORAGE_KEY_FILE"
		return s.connectWithKey(address, account, options, func() ([]byte, error) { return os.ReadFile(file) })
	case os.Getenv("AZURE_FEDERATED_TOKEN_FILE") != "":
		s.source = "the workload identity"
		identity, err = workloadIdentity(transport)
	case machine:
		s.source = "the managed identity"
		identity, err = managedIdentity(transport)
	default:
		err = errors.New("there are no credentials: set AZURE_STORAGE_KEY or AZURE_STORAGE_KEY_FILE, give the pod a workload identity, " +
			"or add credentials=machine to the URL to use the managed identity of the machine")
	}
	if err != nil {
		return err
	}
	if !strings.HasPrefix(address, "https:") {
		return errors.New(s.source + " needs an endpoint with https")
	}
	options.PerRetryPolicies = []policy.Policy{withoutChallenges{}}
	s.client, err = container.NewClient(address, explainedTokens{identity}, options)
	return err
}

// withoutChallenges makes the SDK return a 401. The SDK would otherwise send the request again,
// which an upload does not allow.
type withoutChallenges struct{}

func (withoutChallenges) Do(r *policy.Request) (*http.Response, error) {
	response, err := r.Next()
	if err == nil {
		response.Header.Del("WWW-Authenticate")
	}
	return response, err
}

// connectWithKey reads the key for each request, so that a key in a file can be rotated without a restart.
func (s *store) connectWithKey(address, account string, options *container.ClientOptions, read func() ([]byte, error)) error {
	shared, err := container.NewSharedKeyCredential(account, "")
	if err != nil {
		return err
	}
	useCurrentKey := func(*http.Request) error {
		data, err := read()
		if err != nil {
			return &credentialsError{remote.ErrDenied, err.Error()}
		}
		if key := strings.Trim(string(text.Convert(data)), "\" \t\r\n"); key == "" || shared.SetAccountKey(key) != nil {
			return &credentialsError{remote.ErrDenied, "expected only the account's access key in base64, as plain text, and no connection string"}
		}
		return nil
	}
	if err := useCurrentKey(nil); err != nil {
		return fmt.Errorf("%s: %w", s.source, err)
	}
	options.PerCallPolicies = append(options.PerCallPolicies, beforeRequest(useCurrentKey))
	s.client, err = container.NewClientWithSharedKeyCredential(address, shared, options)
	return err
}

func workloadIdentity(transport *http.Transport) (azcore.TokenCredential, error) {
	if os.Getenv("AZURE_CLIENT_ID") == "" || os.Getenv("AZURE_TENANT_ID") == "" {
		return nil, errors.New("the workload identity needs AZURE_CLIENT_ID and AZURE_TENANT_ID: " +
			"annotate the pod's service account with azure.workload.identity/client-id")
	}
	// Instance discovery would ask Azure's public cloud about AZURE_AUTHORITY_HOST, which other clouds may not reach.
	return azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{
		ClientOptions: clientOptions(transport), DisableInstanceDiscovery: true,
	})
}

func managedIdentity(transport *http.Transport) (azcore.TokenCredential, error) {
	direct := transport.Clone()
	direct.Proxy = nil // the metadata address is on the machine's own link
	options := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: clientOptions(direct)}
	if id := os.Getenv("AZURE_CLIENT_ID"); id != "" {
		options.ID = azidentity.ClientID(id)
	}
	return azidentity.NewManagedIdentityCredential(options)
}

// explainedTokens tells a denial from an outage of the identity service. It replaces the SDK's text, which has the whole response.
type explainedTokens struct{ identity azcore.TokenCredential }

func (e explainedTokens) GetToken(ctx context.Context, options policy.TokenRequestOptions) (azcore.AccessToken, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	token, err := e.identity.GetToken(ctx, options)
	if err == nil {
		return token, nil
	}
	failed, is := errors.AsType[*azidentity.AuthenticationFailedError](err)
	if !is || failed.RawResponse == nil {
		text, _, _ := strings.Cut(err.Error(), "raw message was") // which may have a token
		return token, &credentialsError{remote.ErrUnavailable, text}
	}
	var said struct {
		Description string `json:"error_description"`
	}
	body, _ := runtime.Payload(failed.RawResponse)
	_ = json.Unmarshal(body, &said) // without a description, the status has to do
	kind, status := remote.ErrUnavailable, failed.RawResponse.StatusCode
	if status == http.StatusBadRequest || status == http.StatusUnauthorized || status == http.StatusForbidden {
		kind = remote.ErrDenied
	}
	return token, &credentialsError{kind, strings.TrimSpace(fmt.Sprintf("HTTP %d %s", status, said.Description))}
}

// credentialsError says that a request was not sent, because its credentials could not be obtained.
type credentialsError struct {
	kind error
	text string
}

func (e *credentialsError) Error() string { return e.text }

package s3

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// googleToken asks the metadata server for an access token of the machine's service account. On GKE with Workload Identity, the
// server responds with a token of the pod's service account.
func googleToken() (credentials.Value, error) {
	host := cmp.Or(os.Getenv("GCE_METADATA_HOST"), "169.254.169.254")
	request, err := http.NewRequest(http.MethodGet, "http://"+host+"/computeMetadata/v1/instance/service-accounts/default/token", nil)
	if err != nil {
		return credentials.Value{}, err
	}
	request.Header.Set("Metadata-Flavor", "Google")
	response, err := credentialsClient(false).Do(request)
	if err != nil {
		return credentials.Value{}, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return credentials.Value{}, fmt.Errorf("HTTP %d", response.StatusCode)
	}
	var token struct {
		AccessToken string `json:"access_token"`
		ExpiresIn   int32  `json:"expires_in"`
	}
	if json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&token) != nil {
		return credentials.Value{}, errors.New("the response is not an access token")
	}
	return credentials.Value{SessionToken: token.AccessToken, Expiration: time.Now().Add(time.Duration(token.ExpiresIn) * time.Second)}, nil
}

// bearerTransport adds an access token to each request. Without a token it sends nothing.
type bearerTransport struct {
	tokens *credentials.Credentials
	next   http.RoundTripper
}

func (t *bearerTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	token, err := t.tokens.GetWithContext(nil)
	if err != nil {
		if request.Body != nil {
			_ = request.Body.Close() // a transport must close it; the error that matters is err
		}
		return nil, err
	}
	request = request.Clone(request.Context())
	request.Header.Set("Authorization", "Bearer "+token.SessionToken)
	return t.next.RoundTrip(request)
}

package azblob

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"

	"github.com/gregor-broker/gregor/storage/remote"
)

// explain turns an error of the SDK into an error of package remote that tells the operator what to check.
func (s *store) explain(ctx context.Context, call, name string, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	} else if failure, is := errors.AsType[*credentialsError](err); is {
		err = fmt.Errorf("%w: no credentials from %s: %.400q", failure.kind, s.source, failure.text)
	} else if response, is := errors.AsType[*azcore.ResponseError](err); is {
		err = s.explainResponse(response.StatusCode, response.ErrorCode)
	} else {
		err = fmt.Errorf("%w: %w", remote.ErrUnavailable, err)
	}
	return fmt.Errorf("%s %s: %w", call, name, err)
}

// explainResponse leaves the response's body out, which may repeat the headers of the request. Only a code of Azure's says something
// about an object, because a bare status may come from a proxy.
func (s *store) explainResponse(status int, code string) error {
	said := fmt.Sprintf("HTTP %d", status)
	if code != "" {
		said += fmt.Sprintf(", %.64q", code)
	}
	advise := func(kind error, advice string) error { return fmt.Errorf("%w: %s (%s)", kind, advice, said) }
	switch code {
	case "BlobNotFound":
		return remote.ErrNotFound
	case "InvalidRange":
		return remote.ErrShort
	case "Md5Mismatch":
		return fmt.Errorf("%w (%s)", remote.ErrChecksum, said)
	case "ContainerNotFound", "ContainerBeingDeleted":
		return advise(remote.ErrNoBucket, fmt.Sprintf("create the container %q, or correct its URL", s.container))
	case "BlobArchived", "BlobBeingRehydrated":
		return advise(remote.ErrArchived, "rehydrate the blob, and remove the lifecycle rule that archives blobs")
	case "KeyBasedAuthenticationNotPermitted":
		return advise(remote.ErrDenied, "the storage account accepts no access keys; use a workload identity or a managed identity")
	case "AuthorizationPermissionMismatch":
		return advise(remote.ErrDenied, fmt.Sprintf("give %s the role Storage Blob Data Contributor for the container %q", s.source, s.container))
	}
	switch {
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		return advise(remote.ErrDenied, "check the credentials from "+s.source+", the network rules of the storage account, and the clock of this machine")
	case status == http.StatusInsufficientStorage:
		return fmt.Errorf("%w (%s)", remote.ErrFull, said)
	case code == "" || isTransient(status):
		return fmt.Errorf("%w (%s)", remote.ErrUnavailable, said)
	}
	return fmt.Errorf("the server rejected the request (%s)", said)
}

func isTransient(status int) bool {
	return status >= 500 || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
}

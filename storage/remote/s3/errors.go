package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/gregor-broker/gregor/storage/remote"
)

// explain turns an error of minio-go into an error of package remote that tells the operator what to check.
func (s *store) explain(ctx context.Context, call, name string, err error) error {
	var (
		credentials *credentialsError
		response    minio.ErrorResponse
	)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = ctx.Err()
	case errors.As(err, &credentials):
		err = credentials
	case errors.As(err, &response) && response.StatusCode != 0:
		if err = s.explainResponse(response); errors.Is(err, remote.ErrDenied) {
			s.identity.rejected()
		}
		if !remote.OfOneObject(err) {
			err = fmt.Errorf("%w%s", err, s.ignored)
		}
	default:
		err = fmt.Errorf("%w: %s%s", remote.ErrUnavailable, s.identity.redact(err.Error()), s.ignored)
	}
	return fmt.Errorf("%s %s: %w", call, name, err)
}

func (s *store) explainResponse(r minio.ErrorResponse) error {
	said := fmt.Sprintf("HTTP %d", r.StatusCode)
	// For a response that is no S3 error, the code is the status line and the message is the body. Such a body is left out,
	// because a proxy's error page may repeat the headers of the request.
	if r.Code != "" && !strings.Contains(r.Code, " ") {
		said += fmt.Sprintf(", %.300q", s.identity.redact(r.Code+": "+r.Message))
	}
	otherRegion := r.Region != "" && r.Region != s.region
	switch {
	case r.Code == minio.NoSuchKey:
		return remote.ErrNotFound
	case r.Code == minio.NoSuchBucket:
		return fmt.Errorf("%w: create the bucket %q, or correct its URL (%s)", remote.ErrNoBucket, s.bucket, said)
	case r.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return remote.ErrShort
	case r.Code == "BadDigest":
		return fmt.Errorf("%w (%s)", remote.ErrChecksum, said)
	case r.Code == "InvalidObjectState":
		return fmt.Errorf("%w: restore the object, and remove the lifecycle rule that archives objects (%s)", remote.ErrArchived, said)
	case otherRegion && (r.StatusCode == http.StatusBadRequest || r.StatusCode/100 == 3):
		return fmt.Errorf("%w: set the region in the bucket's URL to %.64q instead of %q (%s)", remote.ErrWrongRegion, r.Region, s.region, said)
	case r.StatusCode == http.StatusMovedPermanently || r.Code == minio.InvalidRegion || r.Code == "IllegalLocationConstraintException":
		return fmt.Errorf("%w: set the bucket's region in its URL instead of %q (%s)", remote.ErrWrongRegion, s.region, said)
	case r.StatusCode == http.StatusInsufficientStorage || strings.Contains(r.Code, "QuotaExceeded") || strings.Contains(r.Code, "StorageFull"):
		return fmt.Errorf("%w (%s)", remote.ErrFull, said)
	case r.Code == "RequestTimeTooSkewed":
		return fmt.Errorf("%w: correct the clock of this machine (%s)", remote.ErrDenied, said)
	case r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusUnauthorized || r.Code == "ExpiredToken" || r.Code == "InvalidToken" ||
		r.Code == minio.AuthorizationHeaderMalformed:
		return fmt.Errorf("%w: check the credentials from %s, and their permissions for the bucket %q (%s)", remote.ErrDenied, s.identity.source, s.bucket, said)
	case r.Code == "NotImplemented" && s.encryption != nil:
		return fmt.Errorf("the server rejected the request: remove sse from the bucket's URL if the store does not support it (%s)", said)
	case isTransientStatus(r.StatusCode) || isTransientCode(r.Code):
		return fmt.Errorf("%w (%s)", remote.ErrUnavailable, said)
	}
	return fmt.Errorf("the server rejected the request (%s)", said)
}

func isTransientStatus(status int) bool {
	return status >= 500 || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
}

// isTransientCode knows the errors of S3, STS, KMS and Cloudflare R2 that ask for a retry although their status is 400 or 409.
func isTransientCode(code string) bool {
	return strings.Contains(code, "Throttling") ||
		slices.Contains([]string{"RequestTimeout", "IncompleteBody", "OperationAborted", "ClientDisconnect", "IDPCommunicationError"}, code)
}

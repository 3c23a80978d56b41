package requests

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/cmd/cli"
)

var (
	// ClientQuotas are the quotas of users and client ids.
	ClientQuotas = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}
	// IPQuotas are the quotas of addresses.
	IPQuotas = []string{"connection_creation_rate"}
	// Mechanisms are the SCRAM mechanisms by name.
	Mechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}
)

// AlterQuotas changes the quotas of one entity.
func AlterQuotas(ctx context.Context, admin *cli.Admin, entry kadm.AlterClientQuotaEntry) error {
	results, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	for _, result := range results {
		if result.Err != nil {
			return WithMessage(result.Err, result.ErrMessage)
		}
	}
	return cli.Refused(err)
}

// AlterCredentials deletes and sets SCRAM credentials. Kafka rejects a request that names a user twice.
func AlterCredentials(ctx context.Context, admin *cli.Admin, remove []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	results, err := admin.AlterUserSCRAMs(ctx, remove, set)
	for _, result := range results.Sorted() {
		if result.Err != nil {
			return WithMessage(result.Err, result.ErrMessage)
		}
	}
	return cli.Refused(err)
}

// WithMessage gives an error with a Kafka code another message, unless the message is empty.
func WithMessage(err error, message string) error {
	if known, ok := errors.AsType[*cli.Error](cli.Refused(err)); ok && message != "" {
		return cli.Refusal(known.Code, &message)
	}
	return cli.Refused(err)
}

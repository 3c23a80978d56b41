package doctor

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/diagnosis"
	"github.com/gregor-broker/gregor/internal/family"
)

// connectTransactions ties each open transaction to its application, and to the groups that may wait for it. Different coordinators
// report these. The caller has removed the findings that the user may not see.
func (e *exam) connectTransactions(ctx context.Context, found []*finding) {
	ctx, cancel := context.WithTimeout(ctx, stepTime/2)
	defer cancel()
	users := sync.OnceValue(func() map[string]string { return e.usersOfTransactionalIDs(ctx) })
	blockers := map[string]*finding{}
	for _, f := range found {
		if f.Check != "open-transaction" || f.TransactionalID == "" {
			continue
		}
		if f.Application = users()[f.TransactionalID]; f.Application == "" {
			f.Application = users()[family.Pattern(family.Stem(f.TransactionalID))]
		}
		for _, topic := range f.Topics {
			if f.Severity != diagnosis.Note {
				blockers[topic] = f
			}
		}
	}
	for _, f := range found {
		i := slices.IndexFunc(f.Topics, func(topic string) bool { return blockers[topic] != nil })
		if f.Check != "group-stuck" || i < 0 {
			continue
		}
		blocker := blockers[f.Topics[i]]
		blocker.Lag = max(blocker.Lag, f.Lag)
		f.Detail += " The transaction of " + quoted(blocker.TransactionalID) + " is open in this topic."
		// The coordinator does not know the consumer's isolation level, so the other cure stays.
		f.cure("If the consumer uses read_committed, end that transaction first. Otherwise, %s", strings.Replace(f.Cure, "Read", "read", 1))
	}
}

// usersOfTransactionalIDs has the application of each id or pattern of ids. The name is empty if several applications use it.
func (e *exam) usersOfTransactionalIDs(ctx context.Context) map[string]string {
	users := map[string]string{}
	for _, r := range e.Applications.Report(ctx, e.who, clients.Filter{Verbs: []clients.Verb{clients.UsesTransactionalID}}).Rows {
		if other, known := users[r.Object]; known && other != r.Name {
			r.Name = ""
		}
		users[r.Object] = r.Name
	}
	return users
}

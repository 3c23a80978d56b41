package console

import (
	"github.com/gregor-broker/gregor/link/follow"
)

// migrationSide lists the applications of one cluster.
type migrationSide struct {
	ID, Title, Empty string
	Rows             []migrationRow
	// More counts the rows that did not fit.
	More int
}

type migrationRow struct{ Kind, Name, Detail string }

const maxMigrationRows = 200

func (s *migrationSide) add(kind, detail string, names ...string) {
	for _, name := range names {
		if len(s.Rows) < maxMigrationRows {
			s.Rows = append(s.Rows, migrationRow{kind, name, detail})
		} else {
			s.More++
		}
	}
}

func migrationSides(m *follow.Migration) []migrationSide {
	source := migrationSide{ID: "at-source", Title: "Still at the source", Empty: "The link sees no application at the source."}
	source.add("Topic", "Written at the source in the last minute", m.TopicsWrittenAtSource...)
	source.add("Group", "Has members", m.ActiveGroupsAtSource...)
	source.add("Group", "Has no members", m.IdleGroupsAtSource...)
	moved := migrationSide{ID: "moved", Title: "Moved to gregor", Empty: "No group has moved, and no batch was forwarded in the last minute."}
	moved.add("Group", "Commits its offsets here", m.MovedGroups...)
	for _, p := range m.ForwardedProducers {
		moved.add("Producer", "Writes to "+p.Topic+" as "+p.Principal, p.ClientID)
	}
	moved.add("Topic", "Only in gregor: the source does not get its records", m.TopicsOnlyHere...)
	return []migrationSide{source, moved}
}

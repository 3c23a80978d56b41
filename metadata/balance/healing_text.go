package balance

import "fmt"

// Healing says whether and when the broker's lost replicas are rebuilt, or is empty. duration formats a number of seconds.
func (b BrokerStatus) Healing(duration func(seconds int64) string) string {
	switch {
	case b.HealsInSeconds == nil:
		return ""
	case b.Stranded > 0 && b.Stranded == b.Replicas:
		return "cannot be healed"
	case *b.HealsInSeconds > 0 && b.Stranded > 0:
		return fmt.Sprintf("%d of %d replicas cannot be healed; healing begins in %s", b.Stranded, b.Replicas, duration(*b.HealsInSeconds))
	case *b.HealsInSeconds > 0:
		return "healing begins in " + duration(*b.HealsInSeconds)
	case b.MovesOut > 0:
		return "being healed"
	case b.HealingHeld:
		return "healing held back"
	case b.Blocked > 0:
		return "cannot be healed"
	}
	return "healing is due"
}

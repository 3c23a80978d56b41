package replication

import (
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// A running consumer keeps its position when its topic is deleted and created again. It starts over only if it finds that position out
// of range, and with auto.offset.reset=latest it skips nothing only if the new log is still empty. A mirror topic appears later than the
// source's, and would be filled at once. So a mirror partition that replaces another stays empty for a moment.

const (
	// emptyTime covers the metadata refreshes and backoffs of a consumer whose topic id has become unknown.
	emptyTime = 5 * time.Second
	// levelWithin is how recently a mirror partition that is level with its source has noticed so. Its status is taken every second.
	levelWithin = 2 * time.Second
)

// replacesMirror reports whether a topic is a mirror topic that has taken the name of another.
func replacesMirror(img *metadata.Image, id storage.TopicID) bool {
	t := img.TopicByID(metadata.ID(id))
	return img.IsShadow(t) && t.Source.Replaces
}

// staysEmpty reports whether the leader of a mirror partition must not copy yet. The caller holds role.
func (l *leadership) staysEmpty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.copying != nil && l.env.elapsed() < l.copying.emptyUntil
}

// mayBeAhead reports whether a consumer beyond the log end may have read further at the source, and so should wait for the mirror. In a
// replaced topic, its position is taken to be of the old topic unless the mirror is behind. The caller holds role.
func (p *Partition) mayBeAhead() bool {
	if !p.state.ofSource() || !p.state.replacesMirror {
		return p.state.ofSource()
	}
	l := p.leadership.Load()
	if l == nil || l.staysEmpty() { // a follower's error sends the consumer to the leader
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.copying
	return !c.wasWhole || l.logEnd < c.sourceEnd || l.env.elapsed()-c.caughtUp > levelWithin
}

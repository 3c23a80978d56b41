package metadata

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file has what nodes of release 0.8.0 must hear from this release, because they know no release number. The other files of this
// name belong to it. compat-tests/upgrade shows what happens without them. COMPAT(0.8)

// brokerAnnouncements are part of a broker's liveness record.
type brokerAnnouncements struct {
	// Without Release08, nodes of 0.8.0 suspend all ACLs for groups, including DENY. They also reject deny:shorten, and keep the broker
	// fenced if a link forwards.
	Release08 bool `json:"release08,omitempty"`
	// Without these, the broker stays fenced in a cluster with large ACLs, a link or tiered topics.
	ACLParts bool `json:"aclParts,omitempty"`
	Follows  bool `json:"follows,omitempty"`
	Tiers    bool `json:"tiers,omitempty"`
	// Without DropsEpochZero, a new topic may repeat the leader epoch of a deleted topic.
	DropsEpochZero bool `json:"dropsEpochZero,omitempty"`
	// Without ValidatesSchemas, the settings for schema validation are rejected.
	ValidatesSchemas bool `json:"validatesSchemas,omitempty"`
	// Without Offers, a separate controller dials the broker, and does not use the connections that the broker opens.
	Offers bool `json:"offers,omitempty"`
}

var announcedByBrokers = brokerAnnouncements{
	Release08: true, ACLParts: true, Follows: true, Tiers: true, DropsEpochZero: true, ValidatesSchemas: true, Offers: true,
}

// controllerAnnouncements are part of the active controller's record.
type controllerAnnouncements struct {
	Release08 bool `json:"release08,omitempty"`
	// Without TakesOffers, a broker without an authorizer takes the clients of its further listeners for nodes.
	TakesOffers bool `json:"takesOffers,omitempty"`
}

var announcedByControllers = controllerAnnouncements{Release08: true, TakesOffers: true}

// unnumberedRelease is the release of a node whose record has no number. All releases before 0.8.0 count as 0.
func unnumberedRelease(release08 bool) int {
	if release08 {
		return 8
	}
	return 0
}

// storesReleases is false while the active controller runs 0.8.0, and so drops the release from another controller's registration.
func (i *Image) storesReleases() bool { return i.controller.record.release() > 8 }

// runsPreviousRelease says that a broker runs 0.8.0.
func (i *Image) runsPreviousRelease(id int32) bool {
	s := i.brokerState(id)
	return s != nil && s.liveRev != 0 && s.live.release() < Release
}

// announcedRetention returns what the liveness record says about the broker's file. A broker of 0.8.0 announces only the defaults that
// it applies, which are those of its file unless a dynamic setting overrides them.
func (s *brokerState) announcedRetention(img *Image) (_ Retention, known bool) {
	switch {
	case !s.alive():
		return Retention{}, false
	case s.live.Retention != nil:
		return *s.live.Retention, true
	}
	for _, name := range []string{"", strconv.Itoa(int(s.id))} {
		dynamic := img.Config(ConfigResource{Type: ConfigBroker, Name: name})
		_, hasTime := dynamic["log.retention.ms"]
		if _, hasPolicy := dynamic["log.cleanup.policy"]; hasTime || hasPolicy {
			return Retention{}, false
		}
	}
	ms, err := strconv.ParseInt(s.live.TopicDefaults["retention.ms"], 10, 64)
	policy := strings.Split(s.live.TopicDefaults["cleanup.policy"], ",")
	return Retention{Ms: ms, Delete: slices.Contains(policy, "delete"), Compact: slices.Contains(policy, "compact")}, err == nil
}

// storeAnnouncedRetention completes a registration that a node of 0.8.0 has written, and reports whether that changes it.
func (s *brokerState) storeAnnouncedRetention(img *Image, reg *regRecord) (changed bool) {
	r, known := s.announcedRetention(img)
	if changed = known && (reg.Retention == nil || *reg.Retention != r); changed {
		reg.Retention = &r
	}
	return changed
}

var newKeys = map[ConfigType][]string{
	ConfigTopic:  {"write.caching", "delete.internal.topic.enable", deliveryDelayKey},
	ConfigBroker: {"log.write.caching", "group.share.release.backoff.mode", "group.share.release.backoff.ms", "group.share.max.release.backoff.ms"},
	ConfigGroup:  {"share.release.backoff.mode", "share.release.backoff.ms", "share.release.backoff.max.ms"},
}

// newKeyProblem rejects a new or changed value of a setting that 0.8.0 lacks, while a node runs that release. Such a broker would ignore the
// setting, and such a controller would reject every other change of the topic. Deleting the setting is always possible.
func (i *Image) newKeyProblem(of ConfigType, old, next map[string]string) string {
	at := slices.IndexFunc(newKeys[of], func(key string) bool {
		value, set := next[key]
		return set && value != old[key]
	})
	if at < 0 {
		return ""
	}
	const problem = "%s needs gregor 0.9.0 or later on all nodes. Upgrade node %d first"
	switch id, standby, found := i.nodeToUpgrade(); {
	case !found:
		return ""
	case standby:
		return fmt.Sprintf(problem+", or unregister that controller if it no longer exists.", newKeys[of][at], id)
	default:
		return fmt.Sprintf(problem+".", newKeys[of][at], id)
	}
}

// AwaitsUpgrade reports whether the cluster rejects a setting because a node runs 0.8.0.
func (i *Image) AwaitsUpgrade(of ConfigType, key string) bool {
	return slices.Contains(newKeys[of], key) && !i.IsUpgraded()
}

// IsUpgraded reports that no node runs 0.8.0.
func (i *Image) IsUpgraded() bool {
	_, _, found := i.nodeToUpgrade()
	return !found
}

// nodeToUpgrade finds a node that runs 0.8.0. Of a standby controller only the registration is known, which outlasts the process.
func (i *Image) nodeToUpgrade() (id int32, standby, found bool) {
	const needed = 9
	for _, b := range i.regs {
		if b.liveRev != 0 && b.live.release() < needed {
			return b.id, false, true
		}
	}
	if c := &i.controller; c.fence != 0 && c.record.release() < needed {
		return c.record.ID, false, true
	}
	for _, c := range i.controllers {
		if c.Release < needed && c.ID != i.ControllerID() {
			return c.ID, true, true
		}
	}
	return 0, false, false
}

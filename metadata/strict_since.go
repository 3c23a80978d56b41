package metadata

import "strings"

// With batch.validation=relaxed, the header of a compressed batch may claim an older timestamp than its records have. Retention must
// then read the records before it deletes a segment, on every replica and also after the setting has changed. Topic.StrictSinceMs
// spares all other topics that work.

const validationKey = "batch.validation"

// strictFromCreation is the StrictSinceMs of a topic that has never had an unchecked batch.
const strictFromCreation = 1

func isStrict(value string) bool { return strings.TrimSpace(value) == "strict" }

// validation is what the brokers report of their defaults for batch.validation.
type validation struct {
	// relaxed says that a running broker has that default, or is too old to report one.
	relaxed bool
	// unknown says that a registered broker is down, and that its default is therefore not known.
	unknown bool
}

func (i *Image) defaultValidation() (v validation) {
	for _, b := range i.brokers {
		if s := i.brokerState(b.ID); !s.alive() || !s.live.Ready {
			v.unknown = true
		} else if !isStrict(s.live.TopicDefaults[validationKey]) {
			v.relaxed = true
		}
	}
	return v
}

// with returns the validation of a topic that has these configs.
func (v validation) with(configs map[string]string) validation {
	if own, set := configs[validationKey]; set {
		return validation{relaxed: !isStrict(own)}
	}
	return v
}

// TrackValidation returns the plans that bring StrictSinceMs of all topics up to date. It looks only at what has changed since
// tracked, an earlier image whose plans were carried out. tracked may be nil.
func TrackValidation(tracked, img *Image, env *Env) (plans []Plan) {
	defaults := img.defaultValidation()
	if tracked == nil || tracked.defaultValidation() != defaults || tracked.Link() != img.Link() {
		tracked = Empty()
	}
	diff(tracked.topics, img.topics, func(_ string, _ *Topic, _ bool, t *Topic, exists bool) {
		if !exists {
			return
		}
		next := *t
		switch v := defaults.with(t.Configs); {
		case v.relaxed || img.IsShadow(t): // the validation of a link's source is not known
			next.StrictSinceMs = 0
		case t.StrictSinceMs == 0 && !v.unknown:
			next.StrictSinceMs = max(env.Now.read().UnixMilli(), 0)
		}
		if next.StrictSinceMs != t.StrictSinceMs {
			plans = append(plans, Plan{Commit: []Change{putTopic(&next, int32(len(t.Partitions)), t.Configs, t.Revision)}})
		}
	})
	return plans
}

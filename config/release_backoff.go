package config

import (
	"fmt"
	"time"
)

// The group settings have the names of KIP-1395, and so has the broker's limit.
const (
	releaseBackoffModeKey = "share.release.backoff.mode"
	releaseBackoffKey     = "share.release.backoff.ms"
	releaseBackoffMaxKey  = "share.release.backoff.max.ms"
	maxReleaseBackoffKey  = "group.share.max.release.backoff.ms"
)

// ReleaseBackoff returns how long a released record of a share group with the given overrides waits after its first delivery, and
// the limit up to which that time doubles with each further delivery. Both are 0 if released records do not wait.
func (v *Values) ReleaseBackoff(overrides map[string]string) (first, longest time.Duration) {
	mode, _ := v.groupValue(EntityKey("group", releaseBackoffModeKey), overrides)
	if mode.Raw == "off" {
		return 0, 0
	}
	longest = time.Duration(v.GroupInt(releaseBackoffMaxKey, overrides)) * time.Millisecond
	first = min(longest, time.Duration(v.GroupInt(releaseBackoffKey, overrides))*time.Millisecond)
	if mode.Raw == "fixed" {
		return first, first
	}
	return first, longest
}

// CheckReleaseBackoff rejects the overrides of a group if one of them would cancel the other.
func (v *Values) CheckReleaseBackoff(overrides map[string]string) error {
	_, hasFirst := overrides[releaseBackoffKey]
	if hasFirst && v.GroupInt(releaseBackoffKey, overrides) > v.GroupInt(releaseBackoffMaxKey, overrides) {
		return fmt.Errorf("%s must not be greater than %s", releaseBackoffKey, releaseBackoffMaxKey)
	}
	return nil
}

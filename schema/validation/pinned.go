package validation

import (
	"context"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// pinnedVersions are the versions that one batch has had to load. The batch keeps them, because the cache may drop them before the
// batch's next walk, and the batch would then never be judged.
type pinnedVersions struct {
	all     map[schemacheck.Version]*parsedVersion
	loading []*parsedVersion
	// bytes is the size of the versions that are no longer loading.
	bytes int
}

// mostLoadsPerWalk bounds how far a batch can exceed its limit of memory, since the size of a version is known only after its load.
const mostLoadsPerWalk = 2 * mostLoading

// get returns a loaded version, or else the reason why there is none.
func (p *pinnedVersions) get(v *schemacheck.Version, cache *validators) (*parsedVersion, reason) {
	parsed, isPinned := p.all[*v]
	switch {
	case isPinned:
	case p.bytes > cache.limit:
		return nil, unusableSchema
	case len(p.loading) >= mostLoadsPerWalk:
		return nil, awaitsRegistry
	default:
		parsed = cache.get(*v)
	}
	if parsed.isLoaded() {
		return parsed, fits
	}
	if !isPinned {
		if p.all == nil {
			p.all = map[schemacheck.Version]*parsedVersion{}
		}
		p.all[*v] = parsed
		p.loading = append(p.loading, parsed)
	}
	return nil, awaitsRegistry
}

func (p *pinnedVersions) await(ctx context.Context) error {
	for ; len(p.loading) > 0; p.loading = p.loading[1:] {
		if err := p.loading[0].await(ctx); err != nil {
			return err
		}
		p.bytes += p.loading[0].bytes
	}
	return nil
}

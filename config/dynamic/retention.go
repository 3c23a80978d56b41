package dynamic

import (
	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// ApplyClusterRetention gives v the default retention that follows from the files of all brokers. A broker's own file always counts,
// because the image may still have the registration of its previous start.
func ApplyClusterRetention(v *config.Values, img *metadata.Image) config.Retention {
	all, known := img.ClusterRetention()
	if own := metadata.Retention(v.FileRetention()); !known {
		all = own
	} else if v.HasRole("broker") {
		all = all.And(own)
	}
	v.SetClusterRetention(config.Retention(all))
	return config.Retention(all)
}

func logRetention(v *config.Values, applied config.Retention, log zerolog.Logger) {
	switch {
	case !v.HasRole("broker"):
	case applied == v.FileRetention():
		log.Info().Int64(config.RetentionKey, applied.Ms).Str(config.CleanupPolicyKey, applied.Policy()).
			Msg("the default retention of this broker's file applies again")
	default:
		log.Warn().Int64(config.RetentionKey, applied.Ms).Str(config.CleanupPolicyKey, applied.Policy()).
			Msg("another broker's file keeps records longer, so its default retention applies here too; gregor doctor names that broker")
	}
}

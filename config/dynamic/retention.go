package dynamic

import (
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

// ApplyClusterRetention gives v the default retention that follows from the files of all brokers. A broker's own file always counts,
// because the image may still have the registration of its previous start.
func ApplyClusterRetention(v *config.Values, img *metadata.Image) {
	all, known := img.ClusterRetention()
	if own := metadata.Retention(v.FileRetention()); !known {
		all = own
	} else if v.HasRole("broker") {
		all = all.And(own)
	}
	v.SetClusterRetention(config.Retention(all))
}

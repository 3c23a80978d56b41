package backup

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
)

// OfferWithoutBucket is for a broker without remote.storage.url. If the cluster backs up records, the line was lost from the broker's
// file: the broker then warns, and reports the age of the newest restore point, so that the backup does not end silently.
func OfferWithoutBucket(v *config.Values, image func() *metadata.Image, now func() time.Time) service.Offer {
	if v.HasBucket() || v.EndsBackup() {
		return service.Offer{}
	}
	expected := func() (metadata.BackupState, bool) {
		s := image().Backup()
		return s, s.Records && !s.Drill
	}
	return service.Offer{
		Metrics: []prometheus.Collector{service.Collector(func(ch chan<- prometheus.Metric) {
			if s, backsUp := expected(); backsUp {
				ch <- prometheus.MustNewConstMetric(backupAge, prometheus.GaugeValue, max(now().Sub(time.UnixMilli(s.TakenMs)).Seconds(), 0))
			}
		})},
		Checks: []service.Check{{Name: "metadata", OK: func() error {
			if _, backsUp := expected(); backsUp {
				return service.Warning("the cluster backs up records, but this broker has no remote.storage.url; set it, or set remote.backup.enable=false")
			}
			return nil
		}}},
	}
}

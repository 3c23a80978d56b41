package s3

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
)

// Signing a URL sends no request.
func TestRequestsGoToTheHostOfTheURL(t *testing.T) {
	useStaticKeys(t)
	for url, want := range map[string]string{
		"s3://backups":                                                    "backups.s3.us-east-1.amazonaws.com/id",
		"s3://backups?region=eu-west-1":                                   "backups.s3.eu-west-1.amazonaws.com/id",
		"s3://back.ups?region=eu-west-1":                                  "s3.eu-west-1.amazonaws.com/back.ups/id",
		"s3://backups?region=cn-north-1":                                  "backups.s3.cn-north-1.amazonaws.com.cn/id",
		"s3://backups?region=xx-new-1":                                    "backups.s3.xx-new-1.amazonaws.com/id",
		"s3://backups?region=eu-west-1&endpoint=https://s3.amazonaws.com": "backups.s3.eu-west-1.amazonaws.com/id",
		"s3://backups?region=eu-west-1&endpoint=https://s3.dualstack.eu-west-1.amazonaws.com": "backups.s3.dualstack.eu-west-1.amazonaws.com/id",
		"s3://backups?region=xx-new-1&endpoint=https://s3.dualstack.xx-new-1.amazonaws.com":   "backups.s3.dualstack.xx-new-1.amazonaws.com/id",
		"s3://backups?region=us-east-2&endpoint=https://s3-fips.us-east-2.amazonaws.com":      "backups.s3-fips.us-east-2.amazonaws.com/id",
		"s3://backups?region=eu-west-1&addressing=path":                                       "s3.eu-west-1.amazonaws.com/backups/id",
		"s3://backups?endpoint=https://s3.example.com":                                        "s3.example.com/backups/id",
		"s3://backups?endpoint=https://s3.example.com&addressing=virtual":                     "backups.s3.example.com/id",
	} {
		s := openDriver(t, url).(*store)
		signed, err := s.client.PresignedGetObject(t.Context(), s.bucket, "id", time.Minute, nil)
		if err != nil || signed.Host+signed.Path != want {
			t.Errorf("%s: %v, %v; want %s", url, signed, err, want)
		}
	}
	if _, err := remote.Open("s3://back.ups?region=xx-new-1", nil); err == nil {
		t.Error("a bucket that cannot be reached was accepted")
	}
}

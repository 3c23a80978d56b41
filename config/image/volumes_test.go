package image

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/internal/textfile"
)

func TestDataGoesToTheVolumeThatLasts(t *testing.T) {
	const own = "/var/lib/kafka/data"
	mount := func(volume, point, mode string) string {
		return fmt.Sprintf("531 522 254:1 /var/lib/docker/volumes/%s/_data %s %s,relatime - ext4 /dev/vda1 rw\n", volume, point, mode)
	}
	anonymous := mount(strings.Repeat("0a", 32), own, "rw")
	for mounts, want := range map[string]string{
		"":        own,
		anonymous: own,
		anonymous + mount("mine", "/bitnami/kafka", "rw"):           "/bitnami/kafka/data",
		anonymous + mount("scripts", "/kafka", "ro"):                own,
		mount("mine", own, "rw") + mount("scripts", "/kafka", "rw"): own,
	} {
		if got := lastingLogDir(own, mounts); got != want {
			t.Errorf("%s, want %s, with\n%s", got, want, mounts)
		}
	}
	script, err := textfile.Read("../../release/image/folders.sh")
	for _, v := range usualVolumes {
		if !strings.Contains(script, " "+v.logDir[1:]) {
			t.Errorf("the images have no %s: %v", v.logDir, err)
		}
	}
}

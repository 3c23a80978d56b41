package chart

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestReleasedChartNamesTheReleasedImage(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.CopyFS(dir+"/charts", os.DirFS("../../../charts")), os.CopyFS(dir+"/release", os.DirFS("../../../release"))); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("sh", dir+"/release/chart.sh", "1.2.3", "registry.example.org:5000/team/broker").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for values, want := range map[string]string{
		"":                                     "registry.example.org:5000/team/broker:1.2.3",
		"image.tag=1.2.4":                      "registry.example.org:5000/team/broker:1.2.4",
		"image.registry=own.example.org":       "own.example.org/gregor:1.2.3",
		"global.imageRegistry=own.example.org": "own.example.org/gregor:1.2.3",
		"image.repository=own.example.org/a":   "own.example.org/a:1.2.3",
	} {
		out, err := exec.Command("helm", "template", "kafka", dir+"/dist/gregor-1.2.3.tgz", "--kube-version=1.28.0", passwords, "--set="+values).CombinedOutput()
		if all := strings.Count(string(out), " image: "); err != nil || all == 0 || strings.Count(string(out), ` image: "`+want+`"`) != all {
			t.Errorf("%s: not all containers have %s: %v", values, want, err)
		}
	}
}

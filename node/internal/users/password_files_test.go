package users

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/internal/text"
)

func writePasswords(t *testing.T, dir string, files map[string]string) string {
	t.Helper()
	for name, text := range files {
		next := filepath.Join(dir, ".next")
		if err := errors.Join(os.WriteFile(next, []byte(text), 0o600), os.Rename(next, filepath.Join(dir, name))); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestPasswordFiles(t *testing.T) {
	t.Parallel()
	dir := writePasswords(t, t.TempDir(), map[string]string{
		"saved": "\ufeffsesame ä\" \r\n", ".hidden": "sesame",
		"empty": "\n", "wide": "\xff\xfes\x00", "unmarked": "s\x00", "lines": "sesame\nsesame", "long": strings.Repeat("sesame", 200),
	})
	if err := errors.Join(os.Symlink(".hidden", dir+"/linked"), os.Symlink("nowhere", dir+"/dangling"), os.Mkdir(dir+"/folder", 0o700)); err != nil {
		t.Fatal(err)
	}
	files, err := readPasswordFiles(dir)
	if err != nil {
		t.Fatal(err)
	}
	if !maps.Equal(files.passwords, map[string]string{"saved": `sesame ä"`, "linked": "sesame", "wide": "s"}) {
		t.Errorf("%q", files.passwords)
	}
	if said := fmt.Sprint(files.rejected); len(files.rejected) != 6 || strings.Contains(said, "sesame") || !strings.Contains(said, "UTF-16") {
		t.Error(said)
	}
	for i := range maxPasswordFiles {
		writePasswords(t, dir, map[string]string{fmt.Sprint(i): ""})
	}
	if _, err := readPasswordFiles(dir); err == nil {
		t.Error("too many users were taken")
	}
}

func FuzzParsePassword(f *testing.F) {
	f.Add([]byte("\ufeffsecret \r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		password, err := parsePassword(data)
		if (err != nil) != (password == "") || !bytes.Contains(text.Convert(data), []byte(password)) || strings.ContainsAny(password, "\r\n\x00") {
			t.Errorf("%q gives %q, %v", data, password, err)
		}
	})
}

package remote

import (
	"strings"
	"testing"
)

var validURLs = map[string]URL{
	"file:///mnt/backup/":             {Scheme: "file", Path: "/mnt/backup"},
	"file:///mnt/my%20backup%3F":      {Scheme: "file", Path: "/mnt/my backup?"},
	"s3://backups":                    {Scheme: "s3", Bucket: "backups"},
	"S3://backups/kafka/prod/":        {Scheme: "s3", Bucket: "backups", Path: "kafka/prod"},
	"gs://a_b?credentials=machine":    {Scheme: "gs", Bucket: "a_b", MachineCredentials: true},
	"s3://backups?addressing=virtual": {Scheme: "s3", Bucket: "backups", Addressing: "virtual"},
	"memory://test":                   {Scheme: "memory", Bucket: "test"},
	"s3://backups/k?region=eu-west-1&endpoint=http://[::1]:9000/&sse=aws:kms&sse-kms-key-id=alias/kafka": {
		Scheme: "s3", Bucket: "backups", Path: "k", Region: "eu-west-1", Endpoint: "http://[::1]:9000", Encryption: "aws:kms", KMSKey: "alias/kafka",
	},
	"azblob://backups/k?endpoint=https://a.blob.example/": {Scheme: "azblob", Bucket: "backups", Path: "k", Endpoint: "https://a.blob.example"},
}

// invalidURLs maps a URL to a part of its error.
var invalidURLs = map[string]string{
	"":                                       "expected file://",
	"/mnt/backup":                            "expected file://",
	"azure://container":                      "expected file://",
	"s3:backups":                             "expected file://",
	"s3://key:hunter2/more@backups":          "expected file://",
	"s3://key:hunter2@backups":               "must not contain credentials",
	"s3://abc?endpoint=https://k:hunter2@h":  "must not contain credentials",
	"s3://backups?secret_access_key=hunter2": "unknown parameter",
	"s3://backups?hunter2":                   "unknown parameter",
	"s3://backups?credentials=hunter2":       "the only value",
	"s3://backups?region=hunter2%zz":         "must have the form",
	"file://mnt/backup":                      "three slashes",
	"file:///mnt?region=x":                   "three slashes",
	"s3://localhost:9000/backups":            "?endpoint=",
	"s3://backups/../other":                  "the prefix",
	"s3://backups?endpoint=localhost:9000":   "endpoint must be",
	"s3://backups?endpoint=https://h/path":   "endpoint must be",
	"s3://backups?region=a&region=b":         "twice",
	"s3://backups?region=":                   "region must be",
	"s3://backups?sse=yes":                   "sse must be",
	"s3://backups?sse-kms-key-id=alias/a":    "needs sse=aws:kms",
	"gs://backups?sse=AES256":                "only to s3://",
	"memory://test/prefix":                   "no prefix",
	"file:///" + strings.Repeat("a", 3000):   "longer than",

	"azblob://backups":                             "?endpoint=https://ACCOUNT",
	"azblob://a.blob.example?endpoint=https://h":   "azblob://container",
	"azblob://backups?endpoint=https://h&region=a": "the only parameters",
}

func TestParseURL(t *testing.T) {
	for text, want := range validURLs {
		if got, err := ParseURL(text); err != nil || got != want {
			t.Errorf("ParseURL(%q) = %#v, %v", text, got, err)
		}
	}
	for text, want := range invalidURLs {
		if _, err := ParseURL(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("ParseURL(%.80q): %v, want %q and no secret", text, err, want)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	for text := range validURLs {
		f.Add(text)
	}
	for text := range invalidURLs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		u, err := ParseURL(text)
		if err != nil || len(u.String()) > maxURL { // escaping can make a path longer
			return
		}
		if again, err := ParseURL(u.String()); err != nil || again != u {
			t.Fatalf("%q parses as %#v, but its text %q as %#v, %v", text, u, u.String(), again, err)
		}
		if strings.ContainsFunc(u.String(), isControl) {
			t.Fatalf("%q has a control character", u.String())
		}
	})
}

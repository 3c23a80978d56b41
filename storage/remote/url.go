package remote

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// URL is a parsed value of remote.storage.url. It cannot hold a secret, so it may be logged and shown.
type URL struct {
	// Scheme is "file", "s3", "gs", "azblob" or "memory".
	Scheme string
	// Bucket is the bucket's name, or the name that a store was published under. It is empty for "file".
	Bucket string
	// Path is the absolute directory for "file". Otherwise it is the prefix of all names, without slashes at its ends, or empty.
	Path string
	// Endpoint is the http or https address of a service other than AWS or Google, without a path.
	Endpoint string
	Region   string
	// Addressing is "virtual" if the bucket's name is part of the host, "path" if it is part of the path, or empty for the default.
	Addressing string
	// Encryption is the server-side encryption to ask for: "AES256" or "aws:kms". KMSKey is the id of the key for "aws:kms".
	Encryption, KMSKey string
	// MachineCredentials allows asking the cloud's metadata address for the credentials of the machine.
	MachineCredentials bool
}

const maxURL = 2048

// pattern compiles at the first use, so that a node without a bucket does not pay for it.
func pattern(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}

var (
	bucketPattern = pattern(`^[a-z0-9][a-z0-9._-]{1,220}[a-z0-9]$`)
	regionPattern = pattern(`^[A-Za-z0-9_-]{1,64}$`)
	kmsKeyPattern = pattern(`^[A-Za-z0-9:/_-]{1,512}$`)
	hostPattern   = pattern(`^([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?$`)
)

var (
	errURLForm = errors.New("expected file:///directory, s3://bucket/prefix, gs://bucket/prefix or azblob://container/prefix?endpoint=https://ACCOUNT.blob.core.windows.net")
	errURLKeys = errors.New("the URL must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AZURE_STORAGE_KEY, instead")
)

// ParseURL parses a value of remote.storage.url. An error never repeats a part of the text, because somebody may have put a secret
// there.
func ParseURL(text string) (URL, error) {
	if len(text) > maxURL {
		return URL{}, fmt.Errorf("the URL is longer than %d bytes", maxURL)
	}
	parsed, err := url.Parse(text)
	switch {
	case err != nil || parsed.Opaque != "" || parsed.Fragment != "":
		return URL{}, errURLForm
	case parsed.User != nil:
		return URL{}, errURLKeys
	}
	u := URL{Scheme: parsed.Scheme}
	switch u.Scheme {
	case "file":
		if parsed.Host != "" || !path.IsAbs(parsed.Path) || parsed.RawQuery != "" || strings.ContainsFunc(parsed.Path, isControl) {
			return URL{}, errors.New("a file URL has three slashes, an absolute path and no parameters, as in file:///mnt/backup")
		}
		u.Path = path.Clean(parsed.Path)
		return u, nil
	case "s3", "gs", "azblob", "memory":
	default:
		return URL{}, errURLForm
	}
	u.Bucket, u.Path = parsed.Host, strings.Trim(parsed.Path, "/")
	if !bucketPattern().MatchString(u.Bucket) {
		return URL{}, errors.New("a bucket's name has at least 3 lower-case letters, digits, dots or hyphens; give a server's address as ?endpoint=https://host:port")
	}
	if u.Path != "" && CheckName(u.Path) != nil {
		return URL{}, errors.New("the prefix may have letters, digits and the characters -_.= between single slashes, and no part may begin with a dot")
	}
	if u.Scheme == "memory" && (u.Path != "" || parsed.RawQuery != "") {
		return URL{}, errors.New("a memory URL has no prefix and no parameters")
	}
	if err := u.setParameters(parsed.RawQuery); err != nil {
		return URL{}, err
	}
	return u, nil
}

func isControl(r rune) bool { return r < ' ' || r == 0x7f }

func (u *URL) setParameters(query string) error {
	parameters, err := url.ParseQuery(query)
	if err != nil {
		return errors.New("the parameters must have the form ?name=value&name=value")
	}
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		if len(parameters[name]) > 1 {
			return errors.New("a parameter is given twice")
		}
		if err := u.setParameter(name, parameters.Get(name)); err != nil {
			return err
		}
	}
	switch {
	case u.Scheme == "azblob" && (u.Endpoint == "" || strings.ContainsAny(u.Bucket, "._")):
		return errors.New("expected azblob://container/prefix?endpoint=https://ACCOUNT.blob.core.windows.net")
	case u.Scheme == "azblob" && u.Region+u.Addressing+u.Encryption+u.KMSKey != "":
		return errors.New("the only parameters of an azblob:// URL are endpoint and credentials")
	case u.KMSKey != "" && u.Encryption != "aws:kms":
		return errors.New("sse-kms-key-id needs sse=aws:kms")
	case u.Scheme == "gs" && u.Encryption != "":
		return errors.New("sse applies only to s3:// URLs; set the default key of the bucket in Google Cloud instead")
	}
	return nil
}

func (u *URL) setParameter(name, value string) error {
	switch name {
	case "endpoint":
		scheme, host, _ := strings.Cut(strings.TrimSuffix(value, "/"), "://")
		if strings.Contains(host, "@") {
			return errURLKeys
		}
		if scheme != "http" && scheme != "https" || !hostPattern().MatchString(host) {
			return errors.New("endpoint must be https://host:port or http://host:port, without a path")
		}
		u.Endpoint = scheme + "://" + host
	case "region":
		if !regionPattern().MatchString(value) {
			return errors.New("region must be a name such as eu-west-1")
		}
		u.Region = value
	case "addressing":
		if value != "virtual" && value != "path" {
			return errors.New("addressing must be virtual or path")
		}
		u.Addressing = value
	case "sse":
		if value != "AES256" && value != "aws:kms" {
			return errors.New("sse must be AES256 or aws:kms")
		}
		u.Encryption = value
	case "sse-kms-key-id":
		if !kmsKeyPattern().MatchString(value) {
			return errors.New("sse-kms-key-id must be the id, the alias or the ARN of a key")
		}
		u.KMSKey = value
	case "credentials":
		if value != "machine" {
			return errors.New("the only value of credentials is machine; keys belong in the environment")
		}
		u.MachineCredentials = true
	default:
		return errors.New("unknown parameter: the parameters are endpoint, region, addressing, sse, sse-kms-key-id and credentials; keys belong in the environment")
	}
	return nil
}

// String returns the URL in the form that ParseURL reads.
func (u URL) String() string {
	if u.Scheme == "file" {
		return "file://" + (&url.URL{Path: u.Path}).EscapedPath()
	}
	text := u.Scheme + "://" + path.Join(u.Bucket, u.Path)
	separator := "?"
	add := func(name, value string) {
		if value != "" {
			text += separator + name + "=" + value
			separator = "&"
		}
	}
	add("endpoint", u.Endpoint)
	add("region", u.Region)
	add("addressing", u.Addressing)
	add("sse", u.Encryption)
	add("sse-kms-key-id", u.KMSKey)
	if u.MachineCredentials {
		add("credentials", "machine")
	}
	return text
}

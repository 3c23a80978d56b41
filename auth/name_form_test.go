package auth

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
)

func TestMisspeltName(t *testing.T) {
	for name, want := range map[string]bool{
		"alice": false, "a=b, c": false, "CN=a": false, "cn=a,ou=b c": false, `CN=*.a,O=b \, c`: false, "1.2.840.113549.1.9.1=#160161,CN=a": false,
		"CN=a, O=b": true, "CN = a": true, "/O=b/CN=a": true, `CN=a,O="b , c"`: true, "CN=a,O=b , c": true, "EMAILADDRESS=a@b,CN=a": true, "CN=a,emailAddress=a@b": true,
	} {
		if MisspeltName(name) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}

func FuzzWrittenNameIsNotMisspelt(f *testing.F) {
	f.Add("*.example.com", "abc , com", "1")
	f.Add(` "a"+b\ `, "\n\x00", "")
	f.Fuzz(func(t *testing.T, common, organization, serial string) {
		subject, err := asn1.Marshal(pkix.Name{CommonName: common, Organization: []string{organization, common}, SerialNumber: serial}.ToRDNSequence())
		if err != nil {
			return // not UTF-8
		}
		if name, err := DistinguishedName(subject); err != nil || MisspeltName(name) {
			t.Errorf("%q, %v", name, err)
		}
	})
}

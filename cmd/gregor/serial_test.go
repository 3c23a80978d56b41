package main

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestCertificateWithANegativeSerialNumber(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	block, _ := pem.Decode(a.PEM)
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	serial, err := asn1.Marshal(certificate.SerialNumber)
	if err != nil {
		t.Fatal(err)
	}
	// Go writes no such certificate. The first byte behind tag and length has the sign.
	block.Bytes[bytes.Index(block.Bytes, serial)+2] = 0x80
	if certificate, err = x509.ParseCertificate(block.Bytes); err != nil || certificate.SerialNumber.Sign() >= 0 {
		t.Fatalf("not read as negative: %v", err)
	}
}

package rest

import "testing"

func TestEncryptionKeys(t *testing.T) {
	const (
		keks   = " /dek-registry/v1/keks"
		kek    = keks + "/k"
		dek    = kek + "/deks/s"
		newKEK = `{"name":"k","kmsType":"local-kms","kmsKeyId":"id"}`
	)
	s := newSession(t)
	s.want("POST"+dek, `{"encryptedKeyMaterial":"first"}`, 404, "40470")
	s.want("POST"+keks, `{"name":"k"}`, 422, "42271")
	s.want("POST"+keks, newKEK, 200)
	s.want("POST"+keks, newKEK, 409, "40971")
	s.want("PUT"+kek, `{"shared":true}`, 422, "shared")
	s.want("PUT"+kek, `{"doc":"mine","kmsKeyId":"other"}`, 200)
	s.want("GET"+kek, "", 200, "mine", "!other")

	s.want("POST"+dek, `{}`, 422, "42271")
	s.want("POST"+dek, `{"encryptedKeyMaterial":"first","keyMaterial":"clear"}`, 200)
	s.want("POST"+dek, `{"encryptedKeyMaterial":"rival"}`, 409)
	s.want("POST"+kek+"/deks", `{"subject":"s","version":2,"encryptedKeyMaterial":"second"}`, 200)
	s.want("GET"+dek, "", 200, "first", "!clear")
	s.want("GET"+dek+"?algorithm=AES256_SIV", "", 404)
	s.want("GET"+dek+"/versions/-1", "", 200, "second")
	s.want("GET"+kek+"/deks", "", 200, `["s"]`)

	s.want("DELETE"+kek, "", 422, "42272")
	s.want("DELETE"+dek+"/versions/1", "", 204)
	s.want("DELETE"+dek+"?permanent=true", "", 404, "40471")
	s.want("GET"+dek+"/versions", "", 200, "[2]")
	s.want("GET"+dek+"?deleted=true", "", 200, "first")
	s.want("POST"+dek, `{"encryptedKeyMaterial":"rival"}`, 409)
	s.want("POST"+dek+"/undelete", "", 204)
	s.want("GET"+dek+"/versions", "", 200, "[1,2]")
	s.want("DELETE"+dek, "", 204)
	s.want("DELETE"+kek, "", 204)
	s.want("POST"+dek+"/undelete", "", 404, "40472")
	s.want("DELETE"+kek+"?permanent=true", "", 422, "42272")
	s.want("DELETE"+dek+"?permanent=true", "", 204)
	s.want("DELETE"+kek+"?permanent=true", "", 204)
	s.want("GET"+keks+"?deleted=true", "", 200, "[]")
}

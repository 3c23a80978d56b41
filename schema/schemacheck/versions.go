package schemacheck

// Query asks the registry for the versions of some subjects.
type Query struct {
	// Subjects are names, or prefixes that end in *.
	Subjects []string `json:"subjects"`
	// Digest is that of the Listing which the broker has, or 0.
	Digest uint64 `json:"digest"`
}

// Listing is the response to a Query. It has no versions if its digest is that of the query.
type Listing struct {
	Digest   uint64    `json:"digest"`
	Versions []Version `json:"versions"`
}

// Version describes a version of a subject, without the schema's text.
type Version struct {
	Subject string `json:"subject"`
	Number  int32  `json:"number"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid"`
	Type    string `json:"type"`
	// RegisteredMs tells a version from a permanently deleted one with the same text, whose references may have differed.
	RegisteredMs int64 `json:"registeredMs"`
	SoftDeleted  bool  `json:"softDeleted"`
	// EncodesPayload and EncryptsFields say what the schema's rules make serializers do.
	EncodesPayload bool `json:"encodesPayload"`
	EncryptsFields bool `json:"encryptsFields"`
}

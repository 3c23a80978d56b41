package rest

import (
	"net/http"
	"strings"
)

// clientTraits are the differences between client libraries that the body of a request does not show.
// The zero value has to be safe for every client, because traitsOf recognizes only some.
type clientTraits struct {
	// These are as in registry.Draft.
	CountsMapEntries     bool `json:"CountsMapEntries,omitempty"`
	SkipsMapEntries      bool `json:"SkipsMapEntries,omitempty"`
	IgnoresReturnedRules bool `json:"IgnoresReturnedRules,omitempty"`
}

// traitsOf recognizes a client by its own header or by its HTTP library.
func traitsOf(h http.Header) clientTraits {
	language, _, _ := strings.Cut(h.Get("Confluent-Client-Version"), "/")
	library, _, _ := strings.Cut(h.Get("User-Agent"), "/")
	switch {
	case language == "javascript" || library == "axios":
		return clientTraits{SkipsMapEntries: true, IgnoresReturnedRules: true}
	case language == "go":
		return clientTraits{CountsMapEntries: true, IgnoresReturnedRules: true}
	case language == "python" || library == "python-httpx" || library == "@kafkajs":
		return clientTraits{IgnoresReturnedRules: true}
	}
	return clientTraits{}
}

package rest

import (
	"net/http"
	"strings"
)

// clientTraits are the differences between client libraries that the body of a request does not show.
type clientTraits struct {
	// SkipsMapEntries and AppliesReturnedRules are as in registry.Draft.
	SkipsMapEntries      bool `json:",omitempty"`
	AppliesReturnedRules bool `json:",omitempty"`
	// NeedsMaps says that the client would read a Protobuf map as a list if its entry is written out.
	NeedsMaps bool `json:",omitempty"`
}

// traitsOf recognizes a client by its own header or by its HTTP library.
func traitsOf(h http.Header) clientTraits {
	version, agent := h.Get("Confluent-Client-Version"), h.Get("User-Agent")
	return clientTraits{
		SkipsMapEntries:      strings.HasPrefix(version, "javascript/") || strings.HasPrefix(agent, "axios/"),
		AppliesReturnedRules: strings.HasPrefix(version, "java/") || strings.Contains(agent, "Java/"),
		NeedsMaps:            strings.HasPrefix(agent, "@kafkajs/"),
	}
}

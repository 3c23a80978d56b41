package failures

import (
	"github.com/gregor-broker/gregor/metadata"
)

// Resource is what an entry of Failure.About names. Type is 0 if the response does not tell it.
type Resource struct {
	Type metadata.ACLResourceType
	Name string
}

// Redacted returns the failure without the names that a user may not describe. If there is such a name, the message is left out too,
// because it may repeat the name.
func (f Failure) Redacted(mayDescribe func(Resource) bool) Failure {
	about, resources := f.About, f.Resources
	f.About, f.Resources = nil, nil
	for i, text := range about {
		if i < mostAbout && (i >= len(resources) || !resources[i].describable(mayDescribe)) {
			f.Text = "You may not describe some of the resources that this error is about."
			continue
		}
		f.About = append(f.About, text)
	}
	return f
}

// describable requires the permission for each type that the resource may have.
func (r Resource) describable(may func(Resource) bool) bool {
	if r.Type != 0 {
		return may(r)
	}
	return may(Resource{metadata.ACLTopic, r.Name}) && may(Resource{metadata.ACLGroup, r.Name}) && may(Resource{metadata.ACLTransactionalID, r.Name})
}

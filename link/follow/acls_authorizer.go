package follow

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// A broker on which authorizer.class.name is not set would serve the source's protected records to all clients, and would not start again
// once the cluster has ACLs. So a link copies from a source with an authorizer only if each broker has the setting, which may be empty.

// checkAuthorizerSettings fails unless this cluster may get the ACLs of a source that has an authorizer.
func checkAuthorizerSettings(img *metadata.Image) error {
	id, lacks := img.NodeWithoutAuthorizer()
	if !lacks {
		return nil
	}
	return fmt.Errorf("The source has an authorizer, but node %d has no authorizer.class.name, so every client could read the source's records here. "+
		"Add authorizer.class.name=%s on all nodes, or authorizer.class.name= with an empty value to allow all requests.", id, standardAuthorizer)
}

func (s *Service) lacksAuthorizerSetting() bool {
	_, lacks := s.o.Cluster.Image().NodeWithoutAuthorizer()
	return lacks
}

const standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// hasAuthorizer is also false if the source has not responded.
func (in *inspection) hasAuthorizer() bool { return in.aclsErr == nil || lacksRight(in.aclsErr) }

// checkAuthorizer rejects a new link that could not copy the source's ACLs. A dry run gets a warning instead.
func (s *Service) checkAuthorizer(link *metadata.Link, in *inspection, dryRun bool, inspected *Survey) error {
	problem := in.authorizerErr
	if link.Access && s.lacksAuthorizerSetting() && !in.hasAuthorizer() && !errors.Is(in.aclsErr, source.ErrNoAuthorizer) {
		problem = fmt.Errorf("This cluster has no authorizer.class.name, and the source does not say whether it has an authorizer: %w. Try again.", in.aclsErr)
	}
	if problem == nil {
		return nil
	}
	explanation := problem.Error() + " To copy the records without their ACLs, add --no-access."
	if dryRun {
		inspected.Warnings = append(inspected.Warnings, "The link would be rejected. "+explanation)
		return nil
	}
	return reject(kerr.PolicyViolation, "%s Nothing was changed.", explanation)
}

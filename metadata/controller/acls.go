package controller

import (
	"context"

	"github.com/gregor-broker/gregor/metadata"
)

// CreateACLs stores ACLs. See metadata.CreateACLs.
func (c *Controller) CreateACLs(ctx context.Context, acls []metadata.ACL) ([]metadata.Outcome, error) {
	return do(ctx, c, c.createACLs(acls))
}

func (c *Controller) createACLs(acls []metadata.ACL) operation[metadata.Outcome] {
	return operation[metadata.Outcome]{
		name: opCreateACLs, args: acls, fault: func(o *metadata.Outcome) *error { return &o.Err },
		decide: func(img *metadata.Image, _ bool) ([]metadata.Outcome, []metadata.Plan) {
			return metadata.CreateACLs(img, acls)
		},
	}
}

// DeleteACLs deletes the ACLs that the filters match, and returns the deleted ACLs
// for each filter. See metadata.DeleteACLs.
func (c *Controller) DeleteACLs(ctx context.Context, filters []metadata.ACLFilter) ([]metadata.ACLDeletion, error) {
	return do(ctx, c, c.deleteACLs(filters))
}

func (c *Controller) deleteACLs(filters []metadata.ACLFilter) operation[metadata.ACLDeletion] {
	return operation[metadata.ACLDeletion]{
		name: opDeleteACLs, args: filters, fault: func(d *metadata.ACLDeletion) *error { return &d.Err },
		decide: func(img *metadata.Image, _ bool) ([]metadata.ACLDeletion, []metadata.Plan) {
			return metadata.DeleteACLs(img, filters)
		},
		// The results also name the ACLs that an earlier attempt may have deleted.
		recognize: func(first, _ *metadata.Image, results []metadata.ACLDeletion) {
			matched, _ := metadata.DeleteACLs(first, filters)
			for i := range min(len(results), len(matched)) {
				if results[i].Err == nil {
					results[i].Include(matched[i].Deleted)
				}
			}
		},
	}
}

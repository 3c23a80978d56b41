package controller

import (
	"context"

	"github.com/gregor-broker/gregor/metadata"
)

type undeleteArgs struct {
	Undeletion metadata.Undeletion `json:"Undeletion"`
	Asking     Settings            `json:"Asking"`
}

// Undelete creates a topic whose logs the brokers have built. See metadata.Undelete.
func (c *Controller) Undelete(ctx context.Context, u metadata.Undeletion) (metadata.TopicResult, error) {
	return one(opUndelete.do(ctx, c, undeleteArgs{u, c.opts.Settings}))
}

var opUndelete = define("Undelete", func(s state, a undeleteArgs) ([]metadata.TopicResult, []metadata.Plan) {
	d := metadata.Undelete(s.img, s.envOf(a.Asking), a.Undeletion)
	return single(d.Result, d.Plan)
}, same)

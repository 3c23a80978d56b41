package controller

import (
	"context"

	"github.com/gregor-broker/gregor/metadata"
)

const opUndelete = "Undelete"

type undeleteArgs struct {
	Undeletion metadata.Undeletion
	Asking     Settings
}

// Undelete creates a topic whose logs the brokers have built. See metadata.Undelete.
func (c *Controller) Undelete(ctx context.Context, u metadata.Undeletion) (metadata.TopicResult, error) {
	results, err := do(ctx, c, c.undelete(undeleteArgs{u, c.opts.Settings}))
	if err != nil {
		return metadata.TopicResult{}, err
	}
	return results[0], nil
}

func (c *Controller) undelete(a undeleteArgs) operation[metadata.TopicResult] {
	return topicOperation(opUndelete, a, false, func(img *metadata.Image, _ bool) []metadata.TopicDecision {
		return []metadata.TopicDecision{metadata.Undelete(img, c.envOf(a.Asking), a.Undeletion)}
	})
}

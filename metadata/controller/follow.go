package controller

import (
	"context"

	"github.com/gregor-broker/gregor/metadata"
)

// AddLink makes the cluster follow a source, and gives the link its id. See metadata.AddLink.
func (c *Controller) AddLink(ctx context.Context, l metadata.Link) (metadata.Outcome, error) {
	l.ID = metadata.FormatID(newID())
	return one(opAddLink.do(ctx, c, l))
}

var opAddLink = define("AddLink", func(s state, l metadata.Link) ([]metadata.Outcome, []metadata.Plan) {
	return single(metadata.AddLink(s.img, &s.env, l))
}, same)

type changeLinkArgs struct {
	Link metadata.Link  `json:"Link"`
	Cuts []metadata.Cut `json:"Cuts"`
}

// ChangeLink replaces the link. See metadata.ChangeLink.
func (c *Controller) ChangeLink(ctx context.Context, next metadata.Link, cutoverOffsets []metadata.Cut) (metadata.Outcome, error) {
	return one(opChangeLink.do(ctx, c, changeLinkArgs{next, cutoverOffsets}))
}

var opChangeLink = define("ChangeLink", func(s state, a changeLinkArgs) ([]metadata.Outcome, []metadata.Plan) {
	return single(metadata.ChangeLink(s.img, a.Link, a.Cuts))
}, same)

type removeLinkArgs struct {
	ID    string             `json:"ID"`
	State metadata.LinkState `json:"State"`
}

// RemoveLink ends the link. See metadata.RemoveLink.
func (c *Controller) RemoveLink(ctx context.Context, id string, state metadata.LinkState) (metadata.Outcome, error) {
	return one(opRemoveLink.do(ctx, c, removeLinkArgs{id, state}))
}

var opRemoveLink = define("RemoveLink", func(s state, a removeLinkArgs) ([]metadata.Outcome, []metadata.Plan) {
	return outcomeOf(metadata.RemoveLink(s.img, a.ID, a.State))
}, same)

type syncMirrorsArgs struct {
	Link   string                 `json:"Link"`
	Topics []metadata.SourceTopic `json:"Topics"`
	Asking Settings               `json:"Asking"`
}

// SyncShadows makes shadows what the source's topics are. See metadata.SyncShadows.
func (c *Controller) SyncShadows(ctx context.Context, link string, topics []metadata.SourceTopic) ([]metadata.TopicResult, error) {
	return opSyncMirrors.do(ctx, c, syncMirrorsArgs{link, topics, c.opts.Settings})
}

var opSyncMirrors = define("SyncShadows", func(s state, a syncMirrorsArgs) ([]metadata.TopicResult, []metadata.Plan) {
	return perTopic(metadata.SyncShadows(s.img, s.envOf(a.Asking), a.Link, a.Topics), false)
}, same).electing(always) // by min.insync.replicas and unclean.leader.election.enable

// RaiseEpochs raises the leader epochs of shadows. See metadata.RaiseEpochs.
func (c *Controller) RaiseEpochs(ctx context.Context, raises []metadata.EpochRaise) error {
	_, err := opRaiseEpochs.do(ctx, c, raises)
	return err
}

var opRaiseEpochs = define("RaiseEpochs", func(s state, raises []metadata.EpochRaise) ([]metadata.Outcome, []metadata.Plan) {
	return outcomeOf(metadata.Outcome{}, metadata.RaiseEpochs(s.img, raises))
}, same)

type syncAccessArgs struct {
	Link   string                `json:"Link"`
	Source metadata.SourceAccess `json:"Source"`
}

// SyncAccess copies the source's ACLs and quotas. See metadata.SyncAccess.
func (c *Controller) SyncAccess(ctx context.Context, link string, source metadata.SourceAccess) (metadata.Outcome, error) {
	return one(opSyncAccess.do(ctx, c, syncAccessArgs{link, source}))
}

var opSyncAccess = define("SyncAccess", func(s state, a syncAccessArgs) ([]metadata.Outcome, []metadata.Plan) {
	return outcomeOf(metadata.SyncAccess(s.img, a.Link, a.Source))
}, same)

package follow

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

// beginWriting makes this broker the one that writes strays. It returns an image with the cuts of all earlier writers.
func (s *Service) beginWriting(ctx context.Context, link string) (*metadata.Image, error) {
	return s.amend(ctx, link, nil, func(img *metadata.Image, l *metadata.Link) error {
		for _, b := range img.Brokers() {
			switch writer := (metadata.StrayWriter{Broker: b.ID, Epoch: b.Epoch}); {
			case b.ID != s.o.NodeID && !b.Fenced && writer == img.Link().StrayWriter:
				return reject(kerr.PolicyViolation, "Broker %d is writing strays. Try again later, or at that broker.", b.ID)
			case b.ID == s.o.NodeID:
				l.StrayWriter = writer
			}
		}
		return nil
	})
}

// endWriting lets other brokers write strays. If it fails, they can after this one's next call or start.
func (s *Service) endWriting(ctx context.Context, link string) {
	_, err := s.amend(ctx, link, nil, func(_ *metadata.Image, l *metadata.Link) error {
		if l.StrayWriter.Broker == s.o.NodeID {
			l.StrayWriter = metadata.StrayWriter{}
		}
		return nil
	})
	if err != nil {
		s.o.Log.Warn().Err(err).Msg("only this broker can write strays for now")
	}
}

// amend changes the newest link, and returns an image that shows it. It goes on if the asker has gone: what
// was written has to be noted.
func (s *Service) amend(ctx context.Context, link string, cutoverOffsets []metadata.Cut, change func(*metadata.Image, *metadata.Link) error) (*metadata.Image, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*askTimeout)
	defer cancel()
	for done := false; ; {
		if err := s.o.Cluster.CatchUp(ctx); err != nil {
			return nil, decided(metadata.Outcome{}, err)
		}
		img := s.o.Cluster.Image()
		switch l := img.Link(); {
		case l == nil || l.ID != link:
			return nil, reject(kerr.ResourceNotFound, "The link was removed meanwhile.")
		case done:
			return img, nil
		}
		next := *img.Link()
		if err := change(img, &next); err != nil {
			return nil, err
		}
		err := decided(s.o.Cluster.ChangeLink(ctx, next, cutoverOffsets))
		if done = err == nil; !done && !errors.Is(err, kerr.InvalidUpdateVersion) {
			return nil, err
		}
	}
}

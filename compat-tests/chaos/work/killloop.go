package work

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kadm"
)

// groupType is a group of franz-go's members that read the topic of their protocol.
type groupType struct {
	name, protocol string
	// ranges chooses the range assignor, which is eager in the classic protocol.
	ranges bool
	// static members come back under their group.instance.id.
	static bool
}

// groupTypes are the groups whose members only read: one for each protocol, and in a kill loop also the other assignor
// and static members.
func (r *Run) groupTypes() []groupType {
	var types []groupType
	for _, p := range protocols {
		types = append(types, groupType{name: "members-" + p, protocol: p})
		if r.KillLoop {
			types = append(types,
				groupType{name: "range-" + p, protocol: p, ranges: true},
				groupType{name: "static-" + p, protocol: p, static: true})
		}
	}
	return types
}

// auditor fetches the committed offsets of a group again and again, so that P24 notices an acknowledged commit that a
// restart has lost before the members' next commit hides the loss.
func (r *Run) auditor(g groupType) func(context.Context, *life) error {
	partitions := make([]int32, pipeParts)
	for p := range partitions {
		partitions[p] = int32(p)
	}
	return func(ctx context.Context, l *life) error {
		x := &registrar{life: l}
		defer x.close()
		for l.pace(ctx) {
			if err := x.fetch(r.named(g.name), r.named(groupTopic(g.protocol)), partitions...); err != nil {
				return err
			}
		}
		return nil
	}
}

// awaitStable returns when the coordinator has described each group as stable.
func (l *life) awaitStable(ctx context.Context, adm *kadm.Client) error {
	for _, g := range l.groupTypes() {
		name := l.named(g.name)
		err := l.every(ctx, drainGap, func() (bool, error) {
			state, err := groupState(ctx, adm, name, l.spoken(g.protocol))
			if err != nil {
				return false, err
			}
			return state == "Stable", fmt.Errorf("its state is %s", state)
		})
		if err != nil {
			return fmt.Errorf("group %s does not resume: %w", name, err)
		}
	}
	return nil
}

func groupState(ctx context.Context, adm *kadm.Client, name, protocol string) (string, error) {
	if protocol == "consumer" {
		described, err := adm.DescribeConsumerGroups(ctx, name)
		if err != nil {
			return "", err
		}
		return described[name].State, described[name].Err
	}
	described, err := adm.DescribeGroups(ctx, name)
	if err != nil {
		return "", err
	}
	return described[name].State, described[name].Err
}

// maxPadding makes a kill loop fill a segment every few seconds, so that kills hit rolls.
const maxPadding = 32 << 10

// padding follows from a record's number, so that whoever reads the record can compare every byte.
func padding(number int64) []byte {
	rng := rand.New(rand.NewPCG(uint64(number), 0x70))
	b := make([]byte, 1+rng.IntN(maxPadding))
	for i := range b {
		b[i] = 'a' + byte(rng.Uint32()%16)
	}
	return b
}

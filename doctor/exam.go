package doctor

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/metadata"
)

// exam collects the results of one goroutine.
type exam struct {
	*Doctor
	img *metadata.Image
	// who is not known to a node that examines itself.
	who auth.Requester
	// only has the groups to examine. If it is empty, the exam is about the whole cluster.
	only  map[string]bool
	found results
	// topicConfigs has the results of topicConfig.
	topicConfigs map[string]*config.TopicConfig
}

type results struct {
	Findings  []*finding `json:"Findings"`
	Unchecked []string   `json:"Unchecked"`
}

func (r *results) add(more results) {
	r.Findings, r.Unchecked = append(r.Findings, more.Findings...), append(r.Unchecked, more.Unchecked...)
}

type finding struct {
	diagnosis.Finding
	// About has all that a user must be allowed to describe in order to see the finding.
	About []resource `json:"About"`
	// clients got the error that the finding sums up, each with its address. Only the broker that is asked makes such findings.
	clients []string
}

type resource struct {
	Type metadata.ACLResourceType `json:"Type"`
	Name string                   `json:"Name"`
}

var theCluster = resource{metadata.ACLCluster, metadata.ACLClusterName}

func (e *exam) sees(all ...resource) bool {
	return !slices.ContainsFunc(all, func(r resource) bool { return !e.MayDescribe(e.who, r.Type, r.Name) })
}

func (e *exam) seesTopic(name string) bool { return e.sees(resource{metadata.ACLTopic, name}) }

// topicConfig resolves a topic's settings only once, although thousands of groups may read the topic.
func (e *exam) topicConfig(name string) *config.TopicConfig {
	if e.topicConfigs == nil {
		e.topicConfigs = map[string]*config.TopicConfig{}
	}
	if e.topicConfigs[name] == nil {
		e.topicConfigs[name] = new(e.Config.Topic(e.img.Topic(name).Configs))
	}
	return e.topicConfigs[name]
}

// run runs checks side by side, and leaves behind those that hang.
func (e *exam) run(ctx context.Context, limit time.Duration, checks []step) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	done := make([]chan results, len(checks))
	for i, c := range checks {
		done[i] = make(chan results, 1)
		own := &exam{Doctor: e.Doctor, img: e.img, who: e.who, only: e.only}
		go func() {
			defer func() {
				if bug := recover(); bug != nil { // as in a request handler, a bug must not end the broker
					e.Log.Error().Interface("panic", bug).Bytes("stack", debug.Stack()).Msg("a check of gregor doctor failed")
					own.found = results{}
					own.unchecked("%s: the check failed on node %d, whose log has the error.", c.subject, e.NodeID)
				}
				done[i] <- own.found
			}()
			c.run(own, ctx)
		}()
	}
	for i, c := range checks {
		select {
		case found := <-done[i]:
			e.found.add(found)
		case <-ctx.Done():
			if len(done[i]) > 0 {
				e.found.add(<-done[i])
			} else {
				e.unchecked("%s: node %d did not finish the check within %v.", c.subject, e.NodeID, limit)
			}
		}
	}
}

// unchecked is shown to every user, so it must name no topic and no group.
func (e *exam) unchecked(format string, args ...any) {
	e.found.Unchecked = append(e.found.Unchecked, fmt.Sprintf(format, args...))
}

// report adds a finding. It needs DESCRIBE on the cluster, unless about says otherwise.
func (e *exam) report(severity diagnosis.Severity, check, summary string, args ...any) *finding {
	f := &finding{About: []resource{theCluster}}
	f.Check, f.Kind, f.Severity, f.Summary = check, check, severity, fmt.Sprintf(summary, args...)
	f.Scope = diagnosis.CheckNamed(check).Scope // The broker that is asked may run the previous release, and lack the check.
	e.found.Findings = append(e.found.Findings, f)
	return f
}

func (f *finding) detail(format string, args ...any) *finding {
	f.Detail = fmt.Sprintf(format, args...)
	return f
}

func (f *finding) ofKind(kind string) *finding {
	f.Kind = kind
	return f
}

func (f *finding) cure(format string, args ...any) *finding {
	f.Cure = fmt.Sprintf(format, args...)
	return f
}

// cureBy adds a step to a cure that consists of commands, each with the text that leads to it.
func (f *finding) cureBy(text string, c diagnosis.Command) *finding {
	f.SetCure(append(f.CureSteps, diagnosis.Step{Text: text, Command: &c})...)
	return f
}

func (f *finding) about(kind metadata.ACLResourceType, name string, topics ...string) *finding {
	f.About = []resource{{kind, name}}
	switch f.Topics = topics; kind {
	case metadata.ACLGroup:
		f.Group = name
	case metadata.ACLTransactionalID:
		f.TransactionalID = name
	case metadata.ACLTopic:
		f.Topics = []string{name}
	}
	for _, topic := range topics {
		f.About = append(f.About, resource{metadata.ACLTopic, topic})
	}
	return f
}

// of names the application that causes a finding, or suffers from it.
func (f *finding) of(application string) *finding {
	f.Application = application
	return f
}

// filtered marks a finding that was made only of what the user may describe.
func (f *finding) filtered() *finding {
	f.About = nil
	return f
}

// warningIf makes a note of what may still be intended, or may pass by itself.
func warningIf(certain bool) diagnosis.Severity {
	if certain {
		return diagnosis.Warning
	}
	return diagnosis.Note
}

package kubelet

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// pod runs the init containers and then the first container of a Pod.
type pod struct {
	*core.Pod
	k              *Kubelet
	container      *core.Container
	ip, netns, dir string
	// deleted ends when the pod is to stop, and killed when its grace period is over.
	deleted, killed   context.Context
	markDeleted, kill context.CancelFunc
	restarts          int32
}

// newPod gives each pod an address that none had before.
func (k *Kubelet) newPod(object *core.Pod, serial int) *pod {
	p := &pod{
		Pod: object, k: k, container: &object.Spec.Containers[0], dir: filepath.Join(k.Dir, "pods", string(object.UID)),
		ip: fmt.Sprintf("10.244.%d.%d", 1+serial/250, 1+serial%250), netns: fmt.Sprint("pod", serial),
	}
	p.deleted, p.markDeleted = context.WithCancel(context.Background())
	p.killed, p.kill = context.WithCancel(context.Background())
	return p
}

func (p *pod) path() string { return "/api/v1/namespaces/" + p.Namespace + "/pods/" + p.Name }

func (p *pod) logf(format string, args ...any) {
	log.Printf("%s/%s: %s", p.Namespace, p.Name, fmt.Sprintf(format, args...))
}

func (p *pod) run() {
	logError(joinBridge(p.netns, p.ip))
	for i := range p.Spec.InitContainers {
		p.runInitContainer(&p.Spec.InitContainers[i])
	}
	for p.deleted.Err() == nil {
		code, err := p.runContainer()
		p.logf("ended with %d, %v", code, err)
		switch {
		case err != nil:
		case p.Spec.RestartPolicy == core.RestartPolicyAlways && p.deleted.Err() == nil:
			p.restarts++
			p.report(core.PodRunning, false)
		case code == 0:
			p.report(core.PodSucceeded, false)
			<-p.deleted.Done()
		default:
			p.report(core.PodFailed, false)
			<-p.deleted.Done()
		}
		sleep(p.deleted, 2)
	}
	logError(p.k.API.Call(http.MethodDelete, p.path(), meta.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: &meta.Preconditions{UID: &p.UID}}))
	// The network outlives the process, or its peers would not hear the end of their connections.
	time.Sleep(time.Second)
	logError(ip("netns del " + p.netns))
}

// runInitContainer repeats a container until it succeeds or the pod is deleted. The pod has its address meanwhile.
func (p *pod) runInitContainer(c *core.Container) {
	p.report(core.PodPending, false)
	for ; p.deleted.Err() == nil; sleep(p.deleted, 2) {
		cmd, err := p.startContainer(c)
		if err == nil {
			stop := context.AfterFunc(p.deleted, func() { logError(cmd.Process.Signal(syscall.SIGTERM)) })
			err = cmd.Wait()
			stop()
		}
		p.logf("%s ended: %v", c.Name, err)
		if err == nil {
			return
		}
	}
}

func (p *pod) runContainer() (exitCode int, _ error) {
	cmd, err := p.startContainer(p.container)
	if err != nil {
		return -1, err
	}
	p.report(core.PodRunning, false)
	ctx, cancel := context.WithCancel(context.Background())
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer cancel()
	defer context.AfterFunc(p.deleted, func() { p.terminate(cmd.Process) })()
	helpers.Go(func() {
		p.probe(ctx, p.container.ReadinessProbe, false, func(ready bool) { p.report(core.PodRunning, ready) })
	})
	helpers.Go(func() { p.probe(ctx, p.container.LivenessProbe, true, func(bool) { logError(cmd.Process.Kill()) }) })
	helpers.Go(func() {
		for sleep(ctx, 1) { // a real kubelet takes up to a minute
			for _, v := range p.Spec.Volumes {
				_, err := p.volume(v)
				logError(err)
			}
		}
	})
	_ = cmd.Wait() // the exit code says it
	return cmd.ProcessState.ExitCode(), nil
}

func (p *pod) terminate(process *os.Process) {
	if l := p.container.Lifecycle; l != nil && l.PreStop != nil {
		began := time.Now()
		err := p.get(p.killed, l.PreStop.HTTPGet)
		p.logf("preStop took %v: %v", time.Since(began).Round(time.Millisecond), err)
	}
	logError(process.Signal(syscall.SIGTERM))
}

// probe calls changed whenever the probe's verdict does.
func (p *pod) probe(ctx context.Context, probe *core.Probe, verdict bool, changed func(bool)) {
	for failures := int32(0); probe != nil && sleep(ctx, probe.PeriodSeconds); {
		short, cancel := context.WithTimeout(ctx, time.Duration(probe.TimeoutSeconds)*time.Second)
		err := p.get(short, probe.HTTPGet)
		cancel()
		if failures++; err == nil {
			failures = 0
		} else {
			p.logf("%s: %v", probe.HTTPGet.Path, err)
		}
		if verdict && failures >= probe.FailureThreshold || !verdict && err == nil {
			verdict = !verdict
			changed(verdict)
		}
	}
}

func (p *pod) get(ctx context.Context, action *core.HTTPGetAction) error {
	port := action.Port.IntVal
	for _, named := range p.container.Ports {
		if named.Name == action.Port.StrVal {
			port = named.ContainerPort
		}
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://%s:%d%s", p.ip, port, action.Path), nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); resp.StatusCode >= 400 {
		return fmt.Errorf("%d %q", resp.StatusCode, text)
	}
	return nil
}

func (p *pod) report(phase core.PodPhase, ready bool) {
	p.logf("%s, ready: %v", phase, ready)
	condition := core.PodCondition{Type: core.PodReady, Status: core.ConditionFalse, LastTransitionTime: meta.Now()}
	if ready {
		condition.Status = core.ConditionTrue
	}
	logError(p.k.API.Call(http.MethodPatch, p.path()+"/status", map[string]any{
		"metadata": map[string]any{"uid": p.UID},
		"status": core.PodStatus{
			Phase: phase, PodIP: p.ip, PodIPs: []core.PodIP{{IP: p.ip}}, Conditions: []core.PodCondition{condition},
			ContainerStatuses: []core.ContainerStatus{{Name: p.container.Name, Image: p.container.Image, Ready: ready, RestartCount: p.restarts}},
		},
	}))
}

// sleep reports whether the time passed before ctx ended.
func sleep(ctx context.Context, seconds int32) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(time.Duration(seconds) * time.Second):
		return true
	}
}

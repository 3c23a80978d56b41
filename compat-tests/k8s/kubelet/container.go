package kubelet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	core "k8s.io/api/core/v1"
)

// imageEnv is what the Dockerfile sets.
var imageEnv = []string{
	"GREGOR_DEFAULT_LOG_DIR=/var/lib/kafka/data", "GREGOR_DEFAULT_LISTENERS_DEFAULT_HOST=0.0.0.0",
	"GREGOR_DEFAULT_HTTP_ADDRESS=0.0.0.0:9644", "GREGOR_DEFAULT_SCHEMA_REGISTRY_ADDRESS=0.0.0.0:8081",
}

// specVariable carries a containerSpec to the first process of a container.
const specVariable = "KUBELET_CONTAINER"

type containerSpec struct {
	Root, Hostname, Netns string
	Etc                   map[string]string
	Mounts                []mount
	UID, GID, FSGroup     int
	Env                   []string
}

type mount struct {
	From, To string
	ReadOnly bool
}

// LogFile has the output of all pods that had this name.
func (k *Kubelet) LogFile(namespace, pod string) string {
	return filepath.Join(k.Dir, namespace+"."+pod+".log")
}

// Exec stands in for kubectl exec. It returns gregor with the files, network and user of a pod that runs.
func (k *Kubelet) Exec(ctx context.Context, pod *core.Pod, args ...string) (*exec.Cmd, error) {
	spec, err := os.ReadFile(filepath.Join(k.Dir, "pods", string(pod.UID), "spec.json"))
	return containerCommand(ctx, spec, args), err
}

func containerCommand(ctx context.Context, spec []byte, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Env = []string{specVariable + "=" + string(spec)}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS}
	return cmd
}

func (p *pod) startContainer(c *core.Container) (*exec.Cmd, error) {
	s, err := p.spec(c)
	if err != nil {
		return nil, err
	}
	spec, err := json.Marshal(s)
	if err = errors.Join(err, os.MkdirAll(s.Root, 0o755), os.WriteFile(p.dir+"/spec.json", spec, 0o600)); err != nil {
		return nil, err
	}
	out, err := os.OpenFile(p.k.LogFile(p.Namespace, p.Name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	if info, err := out.Stat(); err == nil {
		p.k.logStarts.Store(containerID{p.UID, c.Name}, info.Size())
	}
	cmd := containerCommand(p.killed, spec, c.Args)
	cmd.Stdout, cmd.Stderr = out, out
	return cmd, cmd.Start()
}

func (p *pod) spec(c *core.Container) (*containerSpec, error) {
	binary, ok := p.k.Images[c.Image]
	if !ok {
		return nil, fmt.Errorf("there is no image %s", c.Image)
	}
	user, domain := p.Spec.SecurityContext, p.Namespace+".svc.cluster.local"
	s := &containerSpec{
		Root: p.dir + "/root", Hostname: p.Name, Netns: p.netns, Env: p.env(c),
		UID: int(*user.RunAsUser), GID: int(*user.RunAsGroup), FSGroup: int(*user.FSGroup),
		Mounts: []mount{{binary, "/gregor", true}, {"/dev/null", "/dev/null", false}},
		Etc: map[string]string{
			"hosts":       fmt.Sprintf("127.0.0.1 localhost\n%s %s.%s.%s %[2]s\n", p.ip, p.Name, p.Spec.Subdomain, domain),
			"resolv.conf": "nameserver " + HostIP + "\nsearch " + domain + " svc.cluster.local cluster.local\noptions ndots:5\n",
		},
	}
	for _, m := range c.VolumeMounts {
		dir, err := p.volume(p.Spec.Volumes[slices.IndexFunc(p.Spec.Volumes, func(v core.Volume) bool { return v.Name == m.Name })])
		if err != nil {
			return nil, err
		}
		s.Mounts = append(s.Mounts, mount{dir, m.MountPath, m.ReadOnly})
	}
	return s, nil
}

// env knows plain values, references to earlier variables, and the pod's labels.
func (p *pod) env(c *core.Container) []string {
	env := slices.Clone(imageEnv)
	var references []string
	for _, e := range c.Env {
		value := strings.NewReplacer(references...).Replace(e.Value)
		if e.ValueFrom != nil {
			value = p.Labels[strings.Split(e.ValueFrom.FieldRef.FieldPath, "'")[1]]
		}
		env, references = append(env, e.Name+"="+value), append(references, "$("+e.Name+")", value)
	}
	return env
}

// BecomeContainer must be the first call of the program. It does not return in a process that was
// started as a container.
func BecomeContainer() {
	text := os.Getenv(specVariable)
	if text == "" {
		return
	}
	var s containerSpec
	must(json.Unmarshal([]byte(text), &s))
	runtime.LockOSThread() // the network namespace is a thread's
	netns, err := os.Open("/run/netns/" + s.Netns)
	must(err)
	must(unix.Setns(int(netns.Fd()), unix.CLONE_NEWNET))
	must(syscall.Sethostname([]byte(s.Hostname)))
	s.enterRoot()
	if info, err := os.Stdin.Stat(); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		must(os.Stdin.Chown(s.UID, s.GID)) // as runc does, so that /dev/stdin can be opened
	}
	must(errors.Join(syscall.Setgroups([]int{s.FSGroup}), syscall.Setgid(s.GID), syscall.Setuid(s.UID)))
	must(syscall.Exec("/gregor", append([]string{"/gregor"}, os.Args[1:]...), s.Env))
}

func (s *containerSpec) enterRoot() {
	const readOnly = syscall.MS_BIND | syscall.MS_REMOUNT | syscall.MS_RDONLY
	must(syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""))
	must(syscall.Mount("root", s.Root, "tmpfs", 0, "mode=755"))
	must(os.Chdir(s.Root))
	must(errors.Join(os.Mkdir("etc", 0o755), os.Mkdir("dev", 0o755), os.Mkdir("proc", 0o755), os.Symlink("/proc/self/fd/0", "dev/stdin")))
	must(syscall.Mount("proc", "proc", "proc", 0, ""))
	for name, text := range s.Etc {
		must(os.WriteFile("etc/"+name, []byte(text), 0o644))
	}
	for _, m := range s.Mounts {
		if info, err := os.Stat(m.From); err == nil && info.IsDir() {
			must(os.MkdirAll("."+m.To, 0o755))
		} else {
			must(os.WriteFile("."+m.To, nil, 0o644))
		}
		must(syscall.Mount(m.From, "."+m.To, "", syscall.MS_BIND, ""))
		if m.ReadOnly {
			must(syscall.Mount("", "."+m.To, "", readOnly, ""))
		}
	}
	must(syscall.Mount("", s.Root, "", readOnly, ""))
	must(syscall.Chroot("."))
}

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}

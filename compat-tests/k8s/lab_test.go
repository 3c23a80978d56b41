// Package k8s plays the Helm chart against Kubernetes' own control plane. See README.md.
package k8s

import (
	"cmp"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/k8s/kubelet"
)

var (
	gregorFlag = flag.String("gregor", "../../bin/gregor", "the binary of the image")
	nextFlag   = flag.String("next", "", "the binary that rolls lead to; by default the same")
	keepFlag   = flag.Bool("keep", false, "keep the logs also if all tests pass")

	lab = &kubelet.Kubelet{Nodes: []string{"a", "b", "c"}}
)

// labVariable tells the process in the namespaces its folder.
const labVariable = "GREGOR_K8S_LAB"

func TestMain(m *testing.M) {
	kubelet.BecomeContainer()
	flag.Parse()
	var err error
	if lab.Dir = os.Getenv(labVariable); lab.Dir == "" || os.Getpid() != 1 {
		err = runInNamespaces()
	} else if err = startLab(); err == nil {
		m.Run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runInNamespaces runs the tests as the first process of a PID namespace. However they end, the
// kernel then ends all processes of the lab and removes its mounts and its network.
func runInNamespaces() error {
	if os.Geteuid() != 0 {
		return errors.New("the lab needs root, to make namespaces")
	}
	for _, tool := range []string{"ip", "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "helm"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%w; compat-tests/k8s/README.md says where to get it", err)
		}
	}
	dir, err := os.MkdirTemp("", "gregor-k8s-")
	if err != nil {
		return err
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// Nothing else of the environment is passed on, so no tool learns of another cluster.
	cmd.Env = []string{labVariable + "=" + dir, "HOME=" + dir, "KUBECONFIG=" + dir + "/kubeconfig", "PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // Pdeathsig follows the thread
	if err := cmd.Run(); err != nil || *keepFlag {
		fmt.Println("The logs are in", dir)
		return err
	}
	return os.RemoveAll(dir)
}

func startLab() error {
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return err
	}
	first, err1 := filepath.Abs(*gregorFlag)
	next, err2 := filepath.Abs(cmp.Or(*nextFlag, first))
	events, err3 := os.Create(lab.Dir + "/kubelet.log")
	if err := errors.Join(err1, err2, err3,
		syscall.Mount("proc", "/proc", "proc", 0, ""), syscall.Mount("run", "/run", "tmpfs", 0, ""), kubelet.MakeBridge()); err != nil {
		return err
	}
	// The balancer moves no replica to a full disk, so the volumes must not share the free space of the machine's.
	volumes := lab.VolumeDir("", "")
	if err := errors.Join(os.Mkdir(volumes, 0o755), syscall.Mount("volumes", volumes, "tmpfs", 0, "size=64g")); err != nil {
		return err
	}
	log.SetOutput(events)
	log.SetFlags(log.Lmicroseconds | log.LUTC)
	lab.Images = map[string]string{"gregor:latest": first, "gregor:next": next}
	lab.Certificate = lab.Dir + "/server.pem"
	lab.API = &kubelet.API{
		URL: "https://" + kubelet.HostIP + ":6443", Token: rand.Text(),
		Client: &http.Client{Transport: &http.Transport{TLSClientConfig: authority().clientConfig()}},
	}
	if err := errors.Join(writeCredentials(), startControlPlane()); err != nil {
		return err
	}
	return lab.Start()
}

func writeCredentials() (err error) {
	for name, text := range map[string]string{
		"ca.crt":     authority().pem,
		"server.pem": authority().issue(1, "kubernetes", kubelet.HostIP),
		"tokens.csv": lab.API.Token + ",admin,1,system:masters\n",
		"kubeconfig": fmt.Sprintf(`
apiVersion: v1
kind: Config
current-context: lab
contexts: [{name: lab, context: {cluster: lab, user: admin}}]
clusters: [{name: lab, cluster: {server: %q, certificate-authority: ca.crt}}]
users: [{name: admin, user: {token: %q}}]`, lab.API.URL, lab.API.Token),
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(lab.Dir, name), []byte(text), 0o600))
	}
	return err
}

func startControlPlane() error {
	if err := errors.Join(
		daemon("etcd --data-dir /run/etcd"),
		daemon(`kube-apiserver --etcd-servers http://127.0.0.1:2379 --service-cluster-ip-range 10.96.0.0/16 --token-auth-file tokens.csv
			--tls-cert-file server.pem --tls-private-key-file server.pem --service-account-issuer https://lab
			--service-account-key-file server.pem --service-account-signing-key-file server.pem
			--disable-admission-plugins TaintNodesByCondition,ServiceAccount --enable-priority-and-fairness=false
			--feature-gates PodTopologyLabelsAdmission=true --advertise-address `+kubelet.HostIP),
	); err != nil {
		return err
	}
	if !poll(func() bool { return lab.API.Call(http.MethodGet, "/readyz", nil) == nil }) {
		return errors.New("the API server did not become ready")
	}
	const common = " --kubeconfig kubeconfig --leader-elect=false --secure-port 0"
	return errors.Join(daemon("kube-scheduler"+common), daemon("kube-controller-manager"+common+" --pvclaimbinder-sync-period 2s"+
		" --controllers statefulset,job,disruption,endpointslice,garbagecollector,persistentvolume-binder,pvc-protection"))
}

func daemon(line string) error {
	args := strings.Fields(line)
	out, err := os.Create(filepath.Join(lab.Dir, args[0]+".log"))
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = lab.Dir, out, out
	return cmd.Start()
}

// patience is how long anything may take on a loaded machine.
const patience = 3 * time.Minute

func poll(done func() bool) bool {
	for began := time.Now(); time.Since(began) < patience; time.Sleep(100 * time.Millisecond) {
		if done() {
			return true
		}
	}
	return false
}
